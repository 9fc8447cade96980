# SPDX-License-Identifier: Apache-2.0
"""The growth of bulk work and client calls on encrypted nodes. ../encrypted.py compares such a node with a plain one."""
import argparse
import base64
import functools
import os
import tempfile
from collections.abc import Callable, Iterator

from goals import collection_calls, collection_commands, growth
from goals.growth import Site
from goals.ratio import Ratio
from measure import Result


def on_encrypted_nodes(arguments: argparse.Namespace) -> Iterator[Ratio]:
    jobs: list[Callable[[Site], dict[str, Result]]] = [functools.partial(collection_calls.run_language, language="C", arguments=arguments),
                                                       collection_commands.whole_collections]
    with tempfile.NamedTemporaryFile(buffering=0) as key:
        key.write(base64.b64encode(os.urandom(32)) + b"\n")
        with growth.two_sites(arguments, Site.create_users, f"encryption.key_file: {key.name}") as sites:
            for job in jobs:
                for ratio in growth.compare_steps(job, sites, arguments):
                    ratio.load = f"Encrypted, {ratio.load}"
                    yield ratio
