# SPDX-License-Identifier: Apache-2.0
"""What the client trusts and shows: a folder of certificates, whose files may change, and a token."""
import contextlib
import os
import pathlib
import re
import ssl
import time

from .errors import InvalidArgument

HOST = "node.lightcone"  # Every node's certificate has this name, whatever its address.
_LOOK_EVERY = 1.0  # seconds


def _read(folder: pathlib.Path) -> dict[str, bytes]:
    """Returns ca.crt, and after it the certificate and its key if the folder has them."""
    names = ["ca.crt"]
    try:
        for stem in "client", "node":
            if (folder / f"{stem}.crt").exists() or (folder / f"{stem}.key").exists():
                names += [f"{stem}.crt", f"{stem}.key"]
                break
        return {name: (folder / name).read_bytes() for name in names}
    except OSError as error:
        raise InvalidArgument(f"{error.filename}: {error.strerror}") from None


class Files:
    """The files of the folder at one moment, checked."""

    def __init__(self, folder: pathlib.Path, contents: dict[str, bytes]) -> None:
        self.folder, self.contents = folder, contents
        self.ca, *self.pair = contents.values()
        self.anonymous, self.context = self._trusting(), self._trusting()
        if self.pair:
            _, certificate, key = contents
            try:
                self.context.load_cert_chain(folder / certificate, folder / key, password="")
            except OSError:
                raise InvalidArgument(f"{folder / certificate} and {key} are not a certificate and its unencrypted key in PEM format") from None
            if _read(folder) != contents:  # The check above has read the files by itself.
                raise InvalidArgument(f"{folder} changed while it was being read")

    def _trusting(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.set_alpn_protocols(["h2"])
        try:
            context.load_verify_locations(cadata=self.ca.decode("ascii", "ignore"))
        except (ssl.SSLError, ValueError):
            raise InvalidArgument(f"{self.folder / 'ca.crt'} does not contain a valid PEM certificate") from None
        return context


class Credentials:
    def __init__(self, certs: str, token: str) -> None:
        self.allows_plain = certs.startswith("prefer:")
        if certs == "prefer:":
            raise InvalidArgument("expected a directory after prefer:")
        if not re.fullmatch(r"[!-~]*", token):
            raise InvalidArgument("the token contains a space, newline or other invalid character")
        self.token = token
        folder = pathlib.Path(certs.removeprefix("prefer:")).absolute()  # Links stay: swapping one exchanges all files at once.
        self._files = Files(folder, _read(folder))
        self._looked = time.monotonic()

    def files(self, at_once: bool) -> Files:
        """Returns the latest good files. Others, and a certificate that has vanished, are taken for an exchange under way."""
        if at_once or time.monotonic() - self._looked >= _LOOK_EVERY:
            self._looked, old = time.monotonic(), self._files
            with contextlib.suppress(InvalidArgument):
                contents = _read(old.folder)
                if contents != old.contents and len(contents) >= len(old.contents):
                    self._files = Files(old.folder, contents)
        return self._files


def choose(certs: str, token: str | None) -> Credentials | None:
    """Takes from the environment what the caller has not given. None stands for plain connections."""
    certs = certs or os.environ.get("LIGHTCONE_CERTS", "")
    if token and not certs:
        raise InvalidArgument("a token requires TLS: specify a directory that contains ca.crt")
    return Credentials(certs, token or os.environ.get("LIGHTCONE_TOKEN") or "") if certs else None
