#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A configuration service on PBFT. It tolerates f crashed or lying replicas out of 3f + 1."""
import argparse
import asyncio
import contextlib
import fcntl
import os
import pathlib
import signal
import sys
import time

from group_files import StateFile, create_group, load_group, load_key, write_durably
from kv_clients import PbftClient
from kv_machine import KEYS_MAX, Request
from liars import Forger
from pbft_messages import REQUEST_SIZE_MAX
from pbft_replica import PbftReplica
from tcp_driver import HOST, Driver

EXIT_OK, EXIT_NO_MATCH, EXIT_ERROR, EXIT_UNKNOWN = range(4)


async def serve(directory: pathlib.Path, node: int, lie: bool) -> None:
    group, ports = load_group(directory)
    if node not in range(group.size):
        raise ValueError(f"the replica must be between 0 and {group.size - 1}")
    key = load_key(directory, group, node)
    with open(directory / f"{node}.key") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ValueError(f"replica {node} is already running") from None
        state = StateFile(directory, key)
        replica = PbftReplica(key, group, state.load())
        driver = Driver(Forger(replica, seed=node) if lie else replica, ports, lambda: state.store(replica.save()))
        with contextlib.closing(await driver.listen()):
            print(f"replica {node} is listening on {HOST}:{ports[node]}", file=sys.stderr)
            await driver.run()


def next_request_number(path: pathlib.Path) -> int:
    """The number increases even if either the file is lost or the clock steps back."""
    number = max(time.time_ns(), int(path.read_text()) + 1 if path.exists() else 0)
    write_durably(path, str(number))
    return number


def call(options: argparse.Namespace) -> str | None:
    group, ports = load_group(options.directory)
    client = PbftClient(load_key(options.directory, group, group.size), group)
    with open(options.directory / f"{client.id}.key") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Commands that share a key take turns.
        number = next_request_number(options.directory / f"{client.id}.number")
        request = Request(number, options.command, options.key, options.value, options.expected)
        if not group.is_valid(client.identity.sign(request)):
            raise ValueError(f"the encoded request exceeds {REQUEST_SIZE_MAX} bytes")
        client.submit(request)
        deadline = time.monotonic() + options.timeout
        asyncio.run(Driver(client, ports).run(until=lambda: client.result is not None or time.monotonic() > deadline))
    return client.result


def report(command: str, result: str | None) -> int:
    match command, result:
        case "get", None:
            return fail(EXIT_UNKNOWN, "timed out waiting for f + 1 matching replies")
        case _, None:
            return fail(EXIT_UNKNOWN, "timed out waiting for f + 1 matching replies; a write may still take effect")
        case "get", "":
            return fail(EXIT_NO_MATCH, "key not found")
        case "cas", "mismatch":
            return fail(EXIT_NO_MATCH, "the key does not have the expected value")
        case "set" | "cas", "full":
            return fail(EXIT_ERROR, f"the store is full ({KEYS_MAX} keys)")
    sys.stdout.buffer.write(os.fsencode(f"{result}\n"))  # Arguments need not be UTF-8.
    return EXIT_OK


def fail(code: int, reason: object) -> int:
    print(f"bft_config: {reason}", file=sys.stderr)
    return code


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=pathlib.Path, help="holds the group's keys and state")
    commands = parser.add_subparsers(dest="command", required=True)
    command = commands.add_parser("init", help="create a group in a new directory")
    command.add_argument("-f", type=int, choices=(1, 2, 3), default=1, help="faulty replicas to tolerate (default: 1)")
    command.add_argument("--port", type=int, default=8040, help="first of 3f + 1 ports (default: %(default)s)")
    command = commands.add_parser("serve", help="run one replica")
    command.add_argument("replica", type=int, help="from 0 to 3f")
    command.add_argument("--lie", action="store_true", help="send wrong replies and forged evidence")
    for name, arguments, summary in [("get", ["key"], "print a value"),
                                     ("set", ["key", "value"], "write a value; an empty one deletes the key"),
                                     ("cas", ["key", "expected", "value"], "write if the key has the expected value")]:
        command = commands.add_parser(name, help=summary)
        command.set_defaults(value="", expected="")
        for argument in arguments:
            command.add_argument(argument)
        command.add_argument("--timeout", type=int, default=30, help="in seconds (default: %(default)s)")
    return parser.parse_args()


def main() -> int:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # It is safe to die at any point.
    options = parse_options()
    try:
        if options.command == "init":
            create_group(options.directory, options.f, options.port)
        elif options.command == "serve":
            asyncio.run(serve(options.directory, options.replica, options.lie))
        else:
            return report(options.command, call(options))
    except (OSError, ValueError) as error:
        return fail(EXIT_ERROR, error)
    return EXIT_OK


if __name__ == "__main__":
    sys.exit(main())
