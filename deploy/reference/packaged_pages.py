# SPDX-License-Identifier: Apache-2.0
"""Writes the full CLI and gRPC reference, which the packages add to the manual."""
import argparse
import pathlib

import cli_pages
import grpc_pages


def write(cli: pathlib.Path, folder: pathlib.Path) -> None:
    for name, text in (cli_pages.full(cli) | grpc_pages.full()).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cli", type=pathlib.Path, help="the program to describe")
    parser.add_argument("folder", type=pathlib.Path, help="where to create cli/ and grpc/")
    write(**vars(parser.parse_args()))
