# SPDX-License-Identifier: Apache-2.0
"""Reads `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]`."""
import re
import urllib.parse

from .errors import InvalidArgument

_PORT = 7401
_ADDRESS = re.compile(r"([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\])(?::([0-9]{1,5}))?")


def _wrong(reason: str) -> InvalidArgument:
    return InvalidArgument(f"{reason}; the form is lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]")


def _address(text: str) -> str:
    parts = _ADDRESS.fullmatch(text)
    if not parts or not 0 < int(parts[2] or _PORT) < 65536:
        raise _wrong(f'"{text}" in the URL is not a valid HOST[:PORT]')
    return f"{parts[1]}:{int(parts[2] or _PORT)}"


def parse(url: str) -> tuple[list[str], str, str]:
    """Returns the addresses, the keyspace and the value of `tls`. Errors never quote the whole URL, which may hold a secret."""
    if not url:
        raise _wrong("no URL was given, and LIGHTCONE_URL is not set")
    if not url.startswith("lightcone://"):
        raise _wrong("the URL does not begin with lightcone://")
    place, _, query = url.removeprefix("lightcone://").partition("?")
    options = [option.partition("=") for option in query.split("&") if option]
    unknown = [name for name, _, _ in options if name != "tls"]
    hosts, _, keyspace = place.partition("/")
    is_home = re.fullmatch(r"[a-z0-9_-]{1,63}@[A-Za-z0-9._~-]+", keyspace) and all(map(_ADDRESS.fullmatch, hosts.split(",")))
    if ("@" in place and not is_home) or (unknown and "@" in query):
        raise _wrong("the URL must not contain a user; use a certificate or a token")
    if unknown:
        raise _wrong(f'the URL has an unknown option "{unknown[0]}"')
    certs = urllib.parse.unquote(options[0][2]) if options else ""
    if options and (len(options) > 1 or not certs or "\0" in certs):
        raise _wrong("tls in the URL must specify one directory")
    if not keyspace:
        raise _wrong("the URL has no keyspace")
    if not is_home and not re.fullmatch(r"[a-z0-9_-]{1,63}", keyspace):
        raise _wrong(f'"{keyspace}" in the URL is not a valid keyspace name (1 to 63 characters: a-z, 0-9, _ and -)')
    return [_address(host) for host in hosts.split(",")], keyspace, certs
