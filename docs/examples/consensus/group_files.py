# SPDX-License-Identifier: Apache-2.0
"""The configuration service's directory: the public group.json, and each member's private key and state."""
import json
import os
import pathlib

from pbft_messages import Group
from pbft_replica import Saved
from wire_format import KeyPair, decode, encode, is_signed_by


def write_durably(path: pathlib.Path, text: str) -> None:
    """Replaces a file atomically. Only its owner can read it."""
    draft = path.with_name(path.name + ".new")
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    draft.replace(path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def create_group(directory: pathlib.Path, f: int, first_port: int) -> None:
    """Generates 3f + 1 replicas and one client."""
    ports = list(range(first_port, first_port + 3 * f + 1))
    if ports[0] < 1 or ports[-1] > 65535:
        raise ValueError("ports must be between 1 and 65535")
    directory.mkdir(parents=True)
    keys = []
    for node in range(len(ports) + 1):
        secret = os.urandom(32)
        keys.append(KeyPair(node, secret))
        write_durably(directory / f"{node}.key", secret.hex())
    for key in keys[:-1]:
        StateFile(directory, key).store(Saved())
    write_durably(directory / "group.json", json.dumps({"f": f, "ports": ports, "keys": [key.public for key in keys]}))


def load_group(directory: pathlib.Path) -> tuple[Group, list[int]]:
    """Returns the group and its replicas' ports."""
    if not (directory / "group.json").exists():
        raise ValueError(f"{directory}/group.json does not exist; run `init` first")
    match json.loads((directory / "group.json").read_text()):
        case {"f": int(f), "ports": list(ports), "keys": list(keys)} if 1 < 3 * f + 1 == len(ports) < len(keys):
            return Group(f, keys), ports
    raise ValueError(f"{directory}/group.json does not describe 3f + 1 replicas and a client")


def load_key(directory: pathlib.Path, group: Group, node: int) -> KeyPair:
    key = KeyPair(node, bytes.fromhex((directory / f"{node}.key").read_text()))
    if key.public != group.public_keys[node]:
        raise ValueError(f"{directory}/{node}.key does not match group.json")
    return key


class StateFile:
    """The replica signs its state, which exposes both corruption and another replica's file."""

    def __init__(self, directory: pathlib.Path, key: KeyPair) -> None:
        self.path = directory / f"{key.node}.state"
        self.key = key
        self.stored: Saved | None = None

    def load(self) -> Saved:
        try:
            saved = decode(self.path.read_bytes())
        except (FileNotFoundError, ValueError):
            saved = None
        if not isinstance(saved, Saved) or not is_signed_by(self.key.public, saved):
            raise ValueError(f"{self.path} is missing or corrupt; a replica that forgot its votes cannot safely rejoin")
        return saved

    def store(self, saved: Saved) -> None:
        if saved != self.stored:
            write_durably(self.path, encode(self.key.sign(saved)))
            self.stored = saved
