# SPDX-License-Identifier: Apache-2.0
"""The rows of a range at one snapshot, whichever nodes fail."""
import contextlib
from collections.abc import Iterator

from . import lightcone_pb2 as pb
from .call import Call
from .errors import LightconeError


def rows(call: Call, request: pb.ScanRequest) -> Iterator[tuple[bytes, bytes]]:
    call.renew()
    while True:
        try:
            with contextlib.closing(call.open("Scan", request)) as stream:
                while True:
                    page: pb.ScanResponse = stream.receive(call.patience())
                    request.start, request.at = page.resume, request.at or page.header.certificate.timestamp
                    call.nodes.observe(request.at)
                    yield from ((row.key, row.value) for row in page.rows)
                    if not page.more:
                        return
                    call.renew()
        except LightconeError as error:
            call.recover(error)
