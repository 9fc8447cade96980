# SPDX-License-Identifier: Apache-2.0
"""Reads `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE`."""
import re

from .errors import InvalidArgument, NotSupported

_PORT = 7401


def _wrong(reason: str) -> InvalidArgument:
    return InvalidArgument(f"{reason}; the form is lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE")


def _address(text: str) -> str:
    parts = re.fullmatch(r"([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\])(?::([0-9]{1,5}))?", text)
    if not parts or not 0 < int(parts[2] or _PORT) < 65536:
        raise _wrong(f'"{text}" in the URL is no HOST[:PORT]')
    return f"{parts[1]}:{int(parts[2] or _PORT)}"


def parse(url: str) -> tuple[list[str], str]:
    """Returns the addresses and the keyspace. Errors never quote the whole URL, which may hold a secret."""
    if not url:
        raise _wrong("no URL was given, and LIGHTCONE_URL is not set")
    if not url.startswith("lightcone://"):
        raise _wrong("the URL does not begin with lightcone://")
    place, _, query = url.removeprefix("lightcone://").partition("?")
    options = [option.partition("=")[0] for option in query.split("&") if option]
    if "tls" in options:
        raise NotSupported("the URL asks for tls, and nodes have no TLS: without the option the connection is plain")
    if "@" in url:
        raise _wrong("the URL names a user, and nodes have none")
    if options:
        raise _wrong(f'the URL has the unknown option "{options[0]}"')
    hosts, _, keyspace = place.partition("/")
    if not keyspace:
        raise _wrong("the URL names no keyspace")
    if not re.fullmatch(r"[a-z0-9_-]{1,63}", keyspace):
        raise _wrong(f'"{keyspace}" in the URL is no keyspace: 1 to 63 of a-z, 0-9, _ and -')
    return [_address(host) for host in hosts.split(",")], keyspace
