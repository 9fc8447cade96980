# SPDX-License-Identifier: Apache-2.0
"""Diagnoses a failed connection with short test connections, since gRPC gives no cause. They carry no call and no token."""
import contextlib
import socket
import ssl
from typing import NamedTuple

from . import clock
from .credentials import HOST, Files

_HINT_TIMEOUT = 1.0  # Seconds that a client without TLS waits for a node that may be dead.
_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])  # with an empty SETTINGS frame
_SETTINGS = bytes([4, 0, 0, 0, 0, 0])  # the head of that frame, after its length


class Finding(NamedTuple):
    cause: str = ""  # empty: TLS is not at fault
    is_plain: bool = False  # the node uses HTTP/2 without TLS


def _is_greeted(address: str, context: ssl.SSLContext | None, deadline: float) -> bool:
    """Returns whether the node begins HTTP/2. With TLS 1.3 only this shows that it has accepted the client."""
    def left() -> float:
        return max(0.001, deadline - clock.now())
    host, _, port = address.rpartition(":")
    try:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.create_connection((host.strip("[]"), int(port)), left()))
            if context is not None:
                connection.settimeout(left())
                connection = stack.enter_context(context.wrap_socket(connection, server_hostname=HOST))
            connection.settimeout(left())
            connection.sendall(_PREFACE)
            head = stack.enter_context(connection.makefile("rb")).read(9)
        return head[3:] == _SETTINGS
    except ssl.SSLCertVerificationError:
        raise
    except (OSError, UnicodeError):  # The second stands for a name that DNS cannot have.
        return False


def examine(address: str, files: Files | None, timeout: float) -> Finding:
    deadline = clock.now() + timeout
    if files is None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(["h2"])
        if _is_greeted(address, context, min(deadline, clock.now() + _HINT_TIMEOUT)):
            return Finding("the node requires TLS: specify a certificate directory with ?tls=DIR or LIGHTCONE_CERTS")
        return Finding()
    try:
        if _is_greeted(address, files.context, deadline):
            return Finding()
        if files.pair and _is_greeted(address, files.anonymous, deadline):
            # The node may have come up between the two, so the certificate gets a second chance.
            if _is_greeted(address, files.context, deadline) or clock.now() >= deadline:
                return Finding()
            return Finding(f"the node rejected the certificate in {files.folder}: it has expired, or the node does not trust its CA; "
                           "see `lightcone cert show`")
    except ssl.SSLCertVerificationError as error:
        return Finding(f"the node's certificate failed verification against {files.folder / 'ca.crt'}: {error.verify_message}")
    if _is_greeted(address, None, deadline):
        return Finding("the node does not use TLS; use prefer:DIR while migrating a cluster to TLS", is_plain=True)
    return Finding()
