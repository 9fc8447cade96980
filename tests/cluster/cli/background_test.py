# SPDX-License-Identifier: Apache-2.0
"""Bulk jobs mark their calls as background work, and a node asks them to pause only for other clients."""
import json
import time

from cluster import get, put, wait
from command_case import CommandCase
from stubs import pb

BACKGROUND = [("lightcone-background", "1")]
ROWS = "".join(f"{letter}{i},x\n" for letter in "az" for i in range(500)).encode()
DOCUMENTS = "".join(json.dumps({"id": f"d{i}", "n": i}) + "\n" for i in range(1000)).encode()


class BackgroundTest(CommandCase):
    def pause_us(self, metadata: list[tuple[str, str]]) -> int:
        """Returns the pause after a large commit."""
        request = pb.CommitRequest(keyspace=self.keyspace, mutations=[pb.Mutation(put=pb.Put(key=b"probe", value=bytes(100_000)))])
        return self.node.data_service.Commit(request, timeout=30, metadata=metadata).pause_us

    def pause_us_after_a_read(self, metadata: list[tuple[str, str]]) -> int:
        get(self.node, self.keyspace, b"key")
        return self.pause_us(metadata)

    def wait_until_alone(self) -> None:
        wait(lambda: self.pause_us(BACKGROUND) == 0, what="the end of the pauses")

    def test_only_background_commits_get_a_pause(self) -> None:
        put(self.node, self.keyspace, b"key", b"value")
        wait(lambda: self.pause_us_after_a_read(BACKGROUND) > 0, what="a pause")
        self.assertEqual(self.pause_us_after_a_read([]), 0)

    def test_a_job_is_not_taken_for_another_client(self) -> None:
        for script, stdin in [("lightcone kv import $KS - --no-header", ROWS),
                              ("lightcone kv import $KS - --no-header", ROWS),
                              ("lightcone kv count $KS", b""),
                              ("lightcone kv checksum $KS", b""),
                              ("lightcone kv export $KS", b""),
                              ("lightcone kv verify $KS -", b"6130\t78\n"),
                              ("lightcone backup create $KS --to saved", b""),
                              ("lightcone kv delete $KS --prefix a", b""),
                              ("lightcone kv import $KS - --collection things", DOCUMENTS),
                              ("lightcone doc index create $KS things by_n n:integer", b""),
                              ("lightcone kv import $KS - --collection things --replace", DOCUMENTS)]:
            with self.subTest(script):
                self.wait_until_alone()
                self.sh(script, stdin, says="^")
                self.assertEqual(self.pause_us(BACKGROUND), 0)

    def test_a_restore_is_not_taken_for_another_client(self) -> None:
        self.sh("lightcone kv import $KS - --no-header; lightcone backup create $KS --to saved", ROWS, says="^")
        for name, source in [("restored", "saved"), ("copied", "$KS --from live --at now")]:
            with self.subTest(source):
                time.sleep(1.1)  # Until then, the commits to other keyspaces count.
                self.sh(f"lightcone backup restore {source} --into {name}", says="^")
                self.keyspace = name
                self.assertEqual(self.pause_us(BACKGROUND), 0)
