# SPDX-License-Identifier: Apache-2.0
"""Tuple keys in the CLI, checked against the vectors of the client libraries and against the Python client's encoder."""
import base64
import json
import random
import shlex
import unittest
import uuid

from cluster import ROOT
from command_case import CommandCase
from lightcone import pack

VECTORS = json.loads((ROOT / "tests/clients/libraries/tuples.json").read_text())
ASCENDING = VECTORS["ascending"][1:]  # the empty tuple is not a key


class TuplesTest(CommandCase):
    def load(self, keys: list[bytes]) -> dict[bytes, bytes]:
        """Writes the keys without the tuple codec. Every other value is binary."""
        rows = {key: b"\xff" * (number % 2) + b"%d" % number for number, key in enumerate(keys)}
        lines = [json.dumps({"key_base64": base64.b64encode(key).decode(), "value_base64": base64.b64encode(value).decode()})
                 for key, value in rows.items()]
        self.sh("lightcone kv import $KS -", "\n".join(lines).encode())
        return rows

    def awkward_keys(self) -> list[bytes]:
        dice = random.Random(1)
        alphabet = b"\x00\x00\x01\x02\x05\x0b\x13\x14\x15\x1d\x20\x21\x26\x30\xff[(\"\\a"
        return [bytes.fromhex(key) for key in [key for _, key in ASCENDING + VECTORS["unpack_only"]] + VECTORS["invalid"]] + [
            b'["a"]', b'("a",)', b" [1]", b"[", b"&", b"\x15\x00", b"\x13\xff", b"\x21" + b"\xff" * 8, b"\x05" * 2000 + b"\x00" * 2000,
            pack((256 ** 255 - 1, 1 - 256 ** 255, 2 ** 53, -2 ** 53, 0.1, 1e300, 5e-324, float("nan"))),
            pack(('=1;=2,"\t\n\\\x1b\x7f\u202e\'',)), pack(("x" * 4094,)),
        ] + [bytes(dice.choices(alphabet, k=dice.randint(1, 10))) for _ in range(2000)]

    def test_the_vectors_are_encoded_and_decoded(self) -> None:
        self.sh("lightcone kv import $KS -", "".join(json.dumps({"key": items, "value": key}) + "\n" for items, key in ASCENDING).encode())
        self.assertEqual(self.rows(), {bytes.fromhex(key): key.encode() for _, key in ASCENDING})
        rows = json.loads(self.sh("lightcone kv scan $KS --tuples --format json"))["rows"]

        def plain(item: object) -> object:
            if isinstance(item, dict) and "int" in item and abs(int(item["int"])) < 2 ** 53:
                return int(item["int"])
            return [plain(inner) for inner in item] if isinstance(item, list) else item
        self.assertEqual([row.pop("key_tuple") for row in rows], [plain(items) for items, _ in ASCENDING])
        self.assertEqual(rows, json.loads(self.sh("lightcone kv scan $KS --format json"))["rows"])

    def test_what_python_and_node_print_is_accepted(self) -> None:
        items = ("it's", "\x00é\u200e\U000e0001", b"\x00\xff'\"", None, True, -7, 2 ** 70, 10.0, 1e-9, float("inf"), (1,), (), uuid.UUID(int=5))
        self.sh(f"lightcone kv put $KS --tuples {shlex.quote(repr(items))} python")
        self.sh("lightcone kv put $KS --tuples \"[ 'a', 5n, { double: 2 } ]\" node")
        self.assertEqual(self.rows(), {pack(items): b"python", pack(("a", 5, 2.0)): b"node"})

    def test_a_malformed_tuple_is_refused(self) -> None:
        for text, message in [("(a,)", "quoted string"), ("[1", "closing bracket"), ("[1)", "closing bracket"), ("[1,,2]", "quoted string"),
                              ('["a]', "closing quote"), ("[007]", "leading zero"), ("[0x10]", "a number"), ("[1e999]", "a number"), ("()", "empty"),
                              ("[1] x", "unexpected"), (r'["\ud800"]', "UTF-8"), (r'["\q"]', "escape"), ('[{"uuid":"00"}]', "UUID"),
                              ('[{"bytes":"0"}]', "hexadecimal"), ('[{"a":1}]', "one field"), (f"[{256 ** 255}]", "255"), ("[" * 5000, "deeply")]:
            self.sh(f"lightcone kv put $KS --tuples {shlex.quote(text)} v", code=2, says=message)
        self.sh("lightcone kv import $KS -", b'{"key": [{"a": 1}], "value": 1}', code=1, says="line 1: invalid tuple")
        self.assertEqual(self.rows(), {})

    def test_every_export_imports_to_the_same_bytes(self) -> None:
        rows = self.load(self.awkward_keys())
        for name in ("a.jsonl", "a.json", "a.csv", "a.tsv"):
            self.sh(f"lightcone kv export $KS {name} --tuples")
            self.assertIn('["a",1]', (self.folder / name).read_text().replace('""', '"'))
            self.renew()
            self.sh(f"lightcone kv import $KS {name}")
            self.assertEqual(self.rows(), rows, name)
        self.sh("lightcone kv export $KS plain.csv")
        self.renew()
        self.sh("lightcone kv import $KS plain.csv --tuples")
        self.assertEqual(self.rows(), rows)

    def test_every_printed_key_can_be_typed(self) -> None:
        rows = self.load(self.awkward_keys()[:80])
        printed = self.sh("lightcone kv scan $KS --tuples --keys-only")
        self.assertNotRegex(printed.decode(), "[\x00-\t\x0b-\x1f\x7f\u202e]")
        script = "".join(f"lightcone kv get $KS --tuples --quiet -- {shlex.quote(line)}\n" for line in printed.decode().split("\n")[:-1])
        self.assertEqual(self.sh(script), b"".join(rows[key] for key in sorted(rows)))

    def test_a_prefix_matches_whole_elements(self) -> None:
        self.load([pack(items) for items in [("a",), ("a", 9), ("a", 10), ("a\0b",), ("ab",)]])
        scan = "lightcone kv scan $KS --tuples --keys-only"
        self.assertEqual(self.sh(f"{scan} --prefix '(\"a\",)'"), b'["a"]\n["a",9]\n["a",10]\n')
        self.assertEqual(self.sh(f"{scan} --start '[\"a\",9]' --end '[\"a\",10]'"), b'["a",9]\n')
        self.sh("lightcone kv delete $KS --tuples --prefix '[\"a\"]'")
        self.assertEqual(list(self.rows()), [pack(("a\0b",)), pack(("ab",))])

    def test_a_key_that_looks_like_a_tuple_must_be_marked(self) -> None:
        self.sh("lightcone kv put $KS '[1]' a", code=2, says="add --tuples")
        self.sh("lightcone kv delete $KS '[1]'", code=2, says="add --tuples")
        self.sh("lightcone shell $KS", b"put [4] e\n", 2, "use --tuples")
        self.sh("lightcone kv import $KS -", b"key,value\n[6],g\n", 1, "add --tuples")
        self.assertEqual(self.rows(), {})
        self.sh(r"lightcone kv put $KS '\x5b1]' a")
        self.sh("lightcone kv put $KS '[2]' b --literal; lightcone kv put $KS '[3]' c --literal --tuples; lightcone kv put $KS '(x)' d")
        self.sh("lightcone shell $KS", b"put '[4]' e\n")
        self.sh("lightcone shell $KS --tuples", b"put '[5]' f\n")
        self.sh("lightcone kv import $KS - --key '{key}'", b"key,value\n[6],g\n")
        self.sh("lightcone kv import $KS - --replace --tuples", b'{"key": "[7]", "value": "h"}')
        self.assertEqual(list(self.rows()), [b"(x)", b"[1]", b"[2]", b"[3]", b"[4]", b"[5]", b"[6]", b"[7]"])
        self.sh("lightcone kv scan $KS --prefix '(\"link\",)'", code=2, says="add --tuples")
        for command in ("kv delete $KS --start '[1]' --end z", "kv get $KS '[1]'", "lock $KS '[8]' -- true", "history $KS '[1]'",
                        f"txn status $KS '[1]' {'1' * 32} --settle", "outbox skip $KS mail '[1]' 1", "shard split 1 '[1]'"):
            self.sh(f"lightcone {command}", code=2, says="add --tuples")
        self.assertEqual(self.sh("lightcone kv get $KS '[1]' --literal"), b"a")

    def test_files_from_other_programs(self) -> None:
        self.sh("lightcone kv import $KS - --replace --tuples", b'key,value\n"(\'a\', 1)",x\nplain,y\n')
        self.sh("lightcone kv import $KS - --replace", b'{"id": ["b", 2], "n": 1}')
        self.assertEqual(self.rows(), {pack(("a", 1)): b"x", b"plain": b"y", pack(("b", 2)): b'{"id": ["b", 2], "n": 1}'})

    def test_statements(self) -> None:
        script = b'put ("a", 1) [1, 2]\nincr ["n"] 5\nassert ["a",1] [1, 2]\nscan ["a"] ["b"]\n'
        self.assertRegex(self.sh("lightcone txn run $KS - --tuples", script), rb'\A\["a",1\]\t\[1, 2\]\ncommitted')
        script = b'delete ["n"]\nscan\nkv count %s --prefix ("a",)\n' % self.keyspace.encode()
        self.assertEqual(self.sh("lightcone shell $KS --tuples", script), b'["a",1]\t[1, 2]\n1\n')
        self.sh("lightcone shell $KS --tuples", b"put (a) 1\n", code=2, says="single quotes")
        self.assertEqual(self.rows(), {pack(("a", 1)): b"[1, 2]"})

    def test_watches_locks_messages_and_split_keys(self) -> None:
        self.sh("lightcone outbox topics create $KS mail; lightcone txn run $KS - --tuples", b'emit mail ["o",1] hi\nput ["o",1] a\nput ["o",1,2] b')
        self.assertRegex(self.sh("lightcone watch $KS '[\"o\",1]' --tuples --after 0 --until now", says="resume"), rb'\A\S+\tput\t\["o",1\]\ta\n\Z')
        self.assertRegex(self.sh("lightcone outbox show $KS mail '[\"o\",1]' --tuples"), rb'\n\["o",1\] ')
        self.assertIn(b'["l"]\n', self.sh("lightcone lock $KS '[\"l\"]' --tuples -- lightcone kv scan $KS --tuples --keys-only"))
        self.sh("lightcone keyspace create $KS-split --replicas 1 --quiet --tuples --split-at '[\"m\",5]'")
        self.assertIn(b' ["m",5] ', self.sh("lightcone shard list $KS-split --tuples"))


if __name__ == "__main__":
    unittest.main()
