# SPDX-License-Identifier: Apache-2.0
"""Fills collections through plain gRPC, and runs `lightcone query` on them."""
import json
import re
import subprocess
from collections.abc import Mapping
from typing import Any, NamedTuple

from cluster import LIGHTCONE
from command_case import CommandCase
from lightcone import pack
from stubs import generated_id, pb

STATISTICS = r"\d+ rows? from (\d+) documents?, with (\d+) requests? in (\d+) round trips?, at snapshot (\d+)"


class Result(NamedTuple):
    rows: list[list[Any]]
    documents: int
    requests: int
    round_trips: int
    snapshot: int


def put(collection: str, key: Any, document: object) -> Any:
    form = {"tuple": pack(key)} if isinstance(key, tuple) else {"text" if isinstance(key, str) else "integer": key}
    return pb.DocMutation(collection=collection, key=pb.DocKey(**form), put=json.dumps(document))


class QueryCase(CommandCase):
    def index(self, collection: str, name: str, fields: Mapping[str, str], unique: bool = False) -> None:
        definition = pb.IndexDefinition(name=name, unique=unique, fields=[pb.IndexField(path=path, type=kind) for path, kind in fields.items()])
        request = pb.IndexChangeRequest(keyspace=self.keyspace, collection=collection, create=definition)
        while not (response := self.node.data_service.IndexChange(request, timeout=60)).done:
            request.index_id = response.index_id

    def write(self, *writes: Any) -> int:
        """Returns the commit's timestamp."""
        response = self.node.data_service.DocWrite(pb.DocWriteRequest(keyspace=self.keyspace, txn_id=generated_id(), writes=writes), timeout=60)
        self.assertFalse(response.HasField("rejection"), response.rejection)
        return int(response.timestamp)

    def fill(self, collection: str, documents: Mapping[Any, object], batch: int = 200) -> None:
        writes = [put(collection, key, document) for key, document in documents.items()]
        for at in range(0, len(writes), batch):
            self.write(*writes[at:at + batch])

    def command(self, sql: str, *options: object) -> list[str]:
        return [LIGHTCONE, "--address", self.node.rpc, "query", self.keyspace, sql, *map(str, options)]

    def query(self, sql: str, *options: object) -> Result:
        done = subprocess.run(self.command(sql, "--format", "json", "--stats", *options), capture_output=True, text=True, timeout=300, check=False)
        found = re.search(STATISTICS, done.stderr)
        assert done.returncode == 0 and found, (sql, done.stderr)
        return Result([list(row.values()) for row in json.loads(done.stdout)], *map(int, found.groups()))
