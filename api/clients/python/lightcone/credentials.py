# SPDX-License-Identifier: Apache-2.0
"""What the client trusts and shows: a folder of certificates and a token, whose files may change."""
import base64
import contextlib
import os
import pathlib
import re
import ssl
import time

from . import clock
from .errors import InvalidArgument

HOST = "node.lightcone"  # Every node's certificate has this name, whatever its address.
_LOOK_EVERY = 1.0  # seconds
_TRUSTED_FOR_SERVERS = bytes.fromhex("300c300a06082b06010505070301")  # OpenSSL's trust settings in DER: serverAuth
_HANDSHAKE_ROUNDS = 3
_TOKEN_FILE_MAX = 15 << 10  # A node accepts 16 KiB of headers.
_WRONG_DATES = (9, 10)  # X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED


def _read(folder: pathlib.Path, has_token: bool) -> dict[str, bytes]:
    """Returns ca.crt, and after it the certificate and its key if the folder has them."""
    names = ["ca.crt"]
    try:
        # A token takes precedence over tls.crt, whose secret may be mounted only for its ca.crt.
        for stem in ["client", "node"] if has_token else ["client", "node", "tls"]:
            if (folder / f"{stem}.crt").exists() or (folder / f"{stem}.key").exists():
                names += [f"{stem}.crt", f"{stem}.key"]
                break
        return {name: (folder / name).read_bytes() for name in names}
    except OSError as error:
        raise InvalidArgument(f"{error.filename}: {error.strerror}") from None


def _anchors(context: ssl.SSLContext) -> bytes:
    """Returns the CAs whose issuers are missing, in the only form in which gRPC trusts them. It does not check their expiry."""
    cas = context.get_ca_certs()
    subjects = [ca["subject"] for ca in cas]
    return b"".join(b"-----BEGIN TRUSTED CERTIFICATE-----\n%b-----END TRUSTED CERTIFICATE-----\n" % base64.encodebytes(der + _TRUSTED_FOR_SERVERS)
                    for ca, der in zip(cas, context.get_ca_certs(binary_form=True))
                    if ca["issuer"] not in subjects and time.time() < ssl.cert_time_to_seconds(str(ca["notAfter"])))


def _try_handshake(certificate: pathlib.Path, key: pathlib.Path) -> bool:
    """Raises unless TLS 1.3 can sign with the key, and returns whether the certificate is within its validity period.

    The pair takes both roles: only a server fails if it cannot sign, and only a client's certificate has the right purpose to be verified.
    """
    client, server = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    server.verify_mode, server.verify_flags = ssl.CERT_OPTIONAL, ssl.VERIFY_X509_PARTIAL_CHAIN
    for context in client, server:
        context.load_cert_chain(certificate, key, password="")
    server.load_verify_locations(certificate)
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    for side in [client.wrap_bio(down, up), server.wrap_bio(up, down, server_side=True)] * _HANDSHAKE_ROUNDS:
        try:
            side.do_handshake()
        except ssl.SSLWantReadError:
            continue
        except ssl.SSLCertVerificationError as error:
            return error.verify_code not in _WRONG_DATES
        except ssl.SSLError as error:
            raise InvalidArgument(f"{certificate} cannot be used with TLS 1.3 ({error.reason}); use P-256, P-384, Ed25519 or RSA 2048") from None
    return True


class Files:
    """The files of the folder at one moment, checked."""

    def __init__(self, folder: pathlib.Path, contents: dict[str, bytes]) -> None:
        self.folder, self.contents = folder, contents
        self.ca, *self.pair = contents.values()
        self.anonymous, self.context = self._trusting(), self._trusting()
        self.ca = _anchors(self.context) + self.ca  # Of two duplicates, gRPC keeps the first.
        self.is_current = True
        if self.pair:
            _, certificate, key = contents
            try:
                self.context.load_cert_chain(folder / certificate, folder / key, password="")
                self.is_current = _try_handshake(folder / certificate, folder / key)
            except OSError as error:
                if weakness := re.search("(ee|ca) (key too small|md too weak)", str(error)):
                    raise InvalidArgument(f"the key or signature of {folder / certificate} is too weak ({weakness[0]})") from None
                raise InvalidArgument(f"{folder / certificate} and {key} are not a certificate and its unencrypted key in PEM format") from None
            if _read(folder, has_token=False) != contents:  # The check above has read the files by itself.
                raise InvalidArgument(f"{folder} changed while it was being read")

    def _trusting(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        context.set_alpn_protocols(["h2"])
        try:
            context.load_verify_locations(cadata=self.ca.decode("ascii", "ignore"))
        except (ssl.SSLError, ValueError):
            raise InvalidArgument(f"{self.folder / 'ca.crt'} does not contain a valid PEM certificate") from None
        return context


def _read_token(path: pathlib.Path) -> str:
    try:
        with open(path, "rb") as file:
            contents = file.read(_TOKEN_FILE_MAX + 1)
    except OSError as error:
        raise InvalidArgument(f"{path}: {error.strerror}") from None
    if len(contents) > _TOKEN_FILE_MAX or not re.fullmatch(rb"[!-~]+", contents.strip()):
        raise InvalidArgument(f"{path} must contain one token, in at most {_TOKEN_FILE_MAX} bytes")
    return contents.strip().decode()


class Credentials:
    def __init__(self, certs: str, token: str, token_file: str) -> None:
        self.allows_plain = certs.startswith("prefer:")
        if certs == "prefer:":
            raise InvalidArgument("expected a directory after prefer:")
        if not re.fullmatch(r"[!-~]*", token):
            raise InvalidArgument("the token contains a space, newline or other invalid character")
        if re.search("eyJ|lc_[0-9]", token_file) and not os.path.exists(token_file):
            raise InvalidArgument("token file: expected the path of a file, but got what looks like a token")
        self._token_file = pathlib.Path(token_file).absolute() if token_file else None
        self._token = _read_token(self._token_file) if self._token_file else token
        folder = pathlib.Path(certs.removeprefix("prefer:")).absolute()  # Links stay: swapping one exchanges all files at once.
        self._files = Files(folder, _read(folder, bool(self._token)))
        self._looked = self._token_read = clock.now()

    def token(self, files: Files | None, at_once: bool = False) -> str:
        """Returns the token for a connection that uses these files, or "". A token file that is unusable is being replaced."""
        if files is None or files.pair:
            return ""
        if self._token_file and (at_once or clock.now() - self._token_read >= _LOOK_EVERY):
            self._token_read = clock.now()
            with contextlib.suppress(InvalidArgument):
                self._token = _read_token(self._token_file)
        return self._token

    def files(self, at_once: bool) -> Files:
        """Returns the latest good files. Others, and a certificate that has vanished, are taken for an exchange under way."""
        if at_once or clock.now() - self._looked >= _LOOK_EVERY:
            self._looked, old = clock.now(), self._files
            with contextlib.suppress(InvalidArgument):
                contents = _read(old.folder, bool(self._token))
                if contents != old.contents and len(contents) >= len(old.contents):
                    new = Files(old.folder, contents)
                    if new.is_current or not old.is_current:  # If neither is, this machine's clock may be wrong.
                        self._files = new
        return self._files


def choose(certs: str, token: str | None, token_file: str) -> Credentials | None:
    """Takes from the environment what the caller has not given. None stands for plain connections."""
    certs = certs or os.environ.get("LIGHTCONE_CERTS", "")
    if certs == "off":
        certs = ""
    if token and token_file:
        raise InvalidArgument("expected either token or token_file, but got both")
    if (token or token_file) and not certs:
        raise InvalidArgument("a token requires TLS: specify a directory that contains ca.crt")
    if not token and not token_file:
        token = os.environ.get("LIGHTCONE_TOKEN")
        token_file = "" if token else os.environ.get("LIGHTCONE_TOKEN_FILE", "")
    return Credentials(certs, token or "", token_file) if certs else None
