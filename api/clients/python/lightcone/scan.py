# SPDX-License-Identifier: Apache-2.0
"""Range scans at a single snapshot, with failover."""
import contextlib
from collections.abc import Iterator

from . import lightcone_pb2 as pb
from .call import Call
from .errors import LightconeError
from .row import Row, row_of


def rows(call: Call, request: pb.ScanRequest) -> Iterator[Row]:
    call.renew()
    while True:
        try:
            with contextlib.closing(call.open("Scan", request)) as stream:
                while True:
                    page: pb.ScanResponse = stream.receive(call.patience())
                    request.start, request.at = page.resume, request.at or page.header.certificate.timestamp
                    call.nodes.observe(request.at)
                    yield from (row_of(row.key, row) for row in page.rows)
                    if not page.more:
                        return
                    call.renew()
        except LightconeError as error:
            call.recover(error)
