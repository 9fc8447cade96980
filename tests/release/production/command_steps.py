# SPDX-License-Identifier: Apache-2.0
"""The CLI commands that no procedure of the other steps needs, each with a check of its effect."""
import json
import os
import subprocess
import tarfile
from typing import Any

from deployment import BACKUPS, FOLLOWER, NEW_HOME_REPORT, Deployment
from programs import PATIENCE_S, run, until

# These contact no node, or only those of a development cluster.
EXEMPT = {"completion bash", "completion zsh", "completion fish", "man", "help", "version",
          *(f"dev {verb}" for verb in ("up", "down", "status", "kill", "start", "partition", "heal", "skew", "relay"))}


def keys(site: Deployment) -> None:
    site.cli("keyspace create notes --split-at m")
    for write, read, value in (("put notes a 1", "get notes a", "1"), ("incr notes count 5", "get notes count", "5"),
                               ("register notes state on", "get notes state", "on"), ("add notes set x", "members notes set", "x"),
                               ("add notes set y", "members notes set", "x y"), ("remove notes set x", "members notes set", "y"),
                               ("delete notes state", "scan notes --keys-only", "a count set"), ("put notes z 1", "count notes", "4")):
        site.cli(f"kv {write}")
        assert site.cli(f"kv {read}").split() == value.split(), write
    site.cli("keyspace create copy")
    site.shell("lightcone kv export notes notes.jsonl.gz; lightcone kv import copy notes.jsonl.gz")
    assert site.cli("kv export copy") == site.cli("kv export notes")
    checksum = site.json("kv checksum notes")["checksum"]
    assert site.json("kv checksum copy")["checksum"] == checksum
    site.cli("kv put copy a 2")
    assert site.json("kv checksum copy")["checksum"] != checksum
    site.cli("bench --keyspace copy --seconds 1 --unique --journal acknowledged")
    site.cli("kv verify copy acknowledged")
    assert int(site.cli("kv count copy")) > int(site.shell("wc -l <acknowledged")) > 0
    site.cli("kv verify notes acknowledged", code=1)


def transactions(site: Deployment) -> None:
    txn = os.urandom(16).hex()
    timestamp = int(site.json(f"txn run notes - --txn-id {txn}", "assert a 1\nput a 2\nput z 2\n")["timestamp"])
    assert len({it["node"] for it in site.json(f"trace {txn}")["events"]}) > 1
    assert "committed" in site.cli(f"txn status notes a {txn}")
    assert "committed" in site.cli(f"txn why {txn}")
    changes = site.cli(f"watch notes --after {timestamp - 1} --until {timestamp}")
    assert sorted(line.split()[1:] for line in changes.splitlines()) == [["put", "a", "2"], ["put", "z", "2"]], changes
    site.cli("shell notes", "begin\nget z\nput a 3\ncommit\n")
    assert [it["value"] for it in site.json("history notes a")["versions"]] == ["3", "2", "1"]
    site.shows("--format json txn list", '"shop"')
    site.cli("lock notes job -- lightcone lock notes job --no-wait -- true", code=75)
    assert int(site.cli("lock notes job --no-wait -- printenv LIGHTCONE_FENCE")) > 0
    assert site.cli("elect notes chief --text ada -- lightcone elect notes chief --leader").endswith("\tada\n")


def documents(site: Deployment) -> None:
    site.cli("keyspace create people")
    site.cli("doc index create people users by_email email:string --unique")
    site.cli("doc insert people users 1 -", '{"email": "ada@example.com", "cents": 5}')
    site.cli("doc put people users 2 -", '{"email": "bob@example.com", "cents": 7}')
    assert "by_email" in site.cli("doc insert people users 3 -", '{"email": "ada@example.com"}', code=1)
    site.cli("doc update people users 1 --add cents=10")
    assert site.json("doc get people users 1")["document"] == {"email": "ada@example.com", "cents": 15}
    assert [it["key"] for it in site.json("doc find people users by_email bob@example.com")["documents"]] == [2]
    assert site.cli("query people - --format csv", "SELECT sum(doc->>'cents') AS cents FROM users").split() == ["cents", "22"]
    site.cli("doc delete people users 2")
    assert site.cli("doc count people users by_email").split() == ["1"]
    site.cli("doc index verify people users")
    assert [it["name"] for it in site.json("doc index list people users")["indexes"]] == ["by_email"]
    assert [it["name"] for it in site.json("doc collections people")["collections"]] == ["users"]
    site.cli("doc index drop people users by_email")
    assert site.json("doc index list people users")["indexes"] == []


def keyspaces(site: Deployment) -> None:
    site.cli("keyspace delete copy")
    site.shows("keyspace list --deleted", r"\bcopy\b")
    site.cli("keyspace restore copy")
    assert site.cli("kv get copy a") == "2"
    secret = os.urandom(16).hex()

    def search() -> int:
        return subprocess.run(["grep", "-rqsF", secret, *(it.data for it in site.nodes)], check=False).returncode

    site.cli(f"kv put copy secret {secret}")
    assert search() == 0
    # The continuous backup may not get to the last changes before they are erased.
    site.expected_errors.append("(keyspace copy is not being saved|last changes of deleted keyspace copy): .*no such keyspace")
    site.shell(f"lightcone keyspace delete copy; lightcone keyspace erase copy; lightcone cluster purge --erased --wait-seconds {PATIENCE_S}")
    code = until("a search that no deleted file interrupts", lambda: {search()} - {2})
    assert code == {1}, "the purge has left a copy"
    site.expected_errors.append(NEW_HOME_REPORT)
    site.cli("keyspace create carts --everywhere")
    site.cli("kv add carts@eu ada book")
    site.shows("kv count carts@ap", "^1$")


def shards(site: Deployment) -> None:
    """Reshapes the shard that takes the application's orders."""
    def listed() -> Any:
        return site.json("shard list shop")["shards"]

    def voters() -> set[int]:
        return {it["node"] for it in site.json(f"shard show {shard}")["shard"]["replicas"]}

    site.cli("cluster settings balance=off leaders=off")
    site.shows("cluster settings", "^leaders +off")
    shard = listed()[1]["id"]
    site.shows("shard hot shop", rf"^ *{shard} +shop ")
    site.shows(f"shard why {shard}", "0 excess voters in a single region")
    before = voters()
    source = site.node(min(before))
    (target,) = (it for it in source.host.nodes if it is not source)
    site.cli(f"shard move {shard} --from {source.id} --to {target.id} --wait")
    until("the move", lambda: voters() == before - {source.id} | {target.id})
    for line, leader in (f"transfer {shard} --to", target.id), (f"transfer-leader {shard}", max(before)):
        site.cli(f"shard {line} {leader}")
        until("the transfer", lambda: site.json(f"shard show {shard}")["shard"]["leader"] == leader)
    site.cli(f"shard place {shard} --voters {','.join(map(str, before))} --wait")
    until("the placement", lambda: voters() == before)
    site.cli(f"shard split {shard} order/000010")
    until("the split", lambda: listed()[1]["end"] == "order/000010")
    site.cli(f"shard merge {shard}")
    until("the merge", lambda: listed()[1]["end"] == "seat/")
    site.cli("cluster settings balance=default leaders=default")


def nodes(site: Deployment) -> None:
    for undo in ("node undrain 3", "op cancel node 3"):
        site.cli("node drain 3")
        site.shows("op list", "^node 3, drained")
        site.cli(undo)
        site.shows("node list", "^ *3 +live ")
        until("the end of the drain", lambda: "node 3, drained" not in site.cli("op list"))
    version = site.json("cluster upgrade")["cluster_version"]
    assert [it["cluster_version"] for it in site.json("cluster status")["spoken_versions"]] == [version] * 6


def access(site: Deployment) -> None:
    site.shell("lightcone cert client ann; install -D -t anonymous certs/ca.crt; lightcone grant add ann reader shop")
    token = site.json("token create ann")
    assert [it["id"] for it in site.json("token list ann")["tokens"]] == [token["id"]]
    read = "lightcone kv get shop tickets --certs"
    with_token, with_certificate = f"LIGHTCONE_TOKEN={token['token']} {read} anonymous", f"{read} certs/ann"
    site.shell(f"{with_token}; {with_certificate}")
    site.cli(f"token revoke {token['id']}")
    assert "token" in site.shell(with_token, code=1)
    site.cli("cert revoke certs/ann/client.crt")
    assert "revoked" in site.shell(with_certificate, code=1)
    site.cli("cert revoked --remove " + site.shows("cert revoked", r"^ *(\d+) .*ann")[1])
    site.shell(with_certificate)
    site.cli("grant remove ann")
    assert "'ann'" in site.shell(with_certificate, code=1)
    site.shell("rm -r certs/ann")


def outbox(site: Deployment) -> None:
    def listed(verb: str) -> dict[str, str]:
        return {it["key"]: it["position"] for it in site.json(f"outbox {verb} notes jobs")["effects"]}

    site.shell("lightcone outbox topics create notes jobs; lightcone outbox topics alter notes jobs --refusals-max 1")
    site.cli("outbox pause notes jobs")
    site.shows("outbox topics list notes", "jobs .*paused")
    site.cli("txn run notes -", "".join(f"emit jobs {key} work\n" for key in "abcd"))
    site.cli(f"outbox skip notes jobs a {listed('show')['a']}")
    site.cli("outbox cancel notes jobs b")
    assert list(listed("show")) == ["c", "d"]
    site.cli("outbox resume notes jobs")
    until("the resumption", lambda: "paused" not in site.cli("outbox topics list notes"))
    with site.app.connect("notes") as db:
        consumer = db.consume("jobs")
        for _ in "cd":
            next(consumer).refuse("malformed")
        until("the dead letters", lambda: list(listed("dead list")) == ["c", "d"])
        consumer.close()
    site.shell("lightcone outbox dead back notes jobs c; lightcone outbox dead drop notes jobs d")
    assert (list(listed("show")), listed("dead list")) == (["c"], {})
    site.cli("outbox topics delete notes jobs --force")
    until("the topic's deletion", lambda: "jobs" not in site.cli("outbox topics list notes"))


def ledger(site: Deployment) -> None:
    def pins() -> set[str]:
        return {it["id"] for it in site.json("pin list shop")["pins"] if "ledger" in it["owner"]}

    seal = "ledger follow shop --to book --signing-key book.key --once"
    for line in ("ledger keygen example.com/shop --out book", "kv put shop customer Lovelace", seal, "ledger prove book customer >proof"):
        site.cli(line)
    assert "Lovelace" in site.cli("ledger verify proof --public-key book.pub")
    site.shell("grep -r Lovelace book")
    for line in ("kv delete shop customer", seal, "ledger erase book customer --signing-key book.key --reason request"):
        site.cli(line)
    site.shell("grep -r Lovelace book", code=1)
    site.cli("ledger verify book --public-key book.pub --live shop")
    site.cli("ledger verify book --public-key book.pub --live notes", code=1)
    (pin,) = pins()
    site.cli(f"pin release shop {pin}")
    assert not pins()


def scheduled_backups(site: Deployment) -> None:
    def scheduled() -> list[str]:
        return [it["id"] for it in site.json("backup status shop")["backups"] if it["kind"] == "scheduled"]

    def stored() -> list[str]:
        return [it["id"] for it in site.json("backup list nightly")["backups"]]

    for _ in range(2):
        site.cli("backup create shop --to nightly --alert-after 26h")
    _, newest = stored()
    site.cli("backup prune nightly --keep 1")
    assert stored() == [newest]
    site.cli("backup verify nightly --live")
    (job,) = scheduled()
    site.cli(f"backup stop shop {job}")
    assert not scheduled()


def etcd_import(site: Deployment) -> None:
    # An import hides the keyspace meanwhile and discards its history, which ends its backup log.
    site.expected_errors += ["keyspace etcd is not being saved: .*; its log ends at", "keyspace etcd: starting a new chain"]
    site.start("etcd")
    run("etcdctl", "--endpoints=127.0.0.1:2379", f"--command-timeout={PATIENCE_S}s", "put", "color", "green")
    site.shell("lightcone keyspace create etcd --etcd; lightcone etcd import etcd --from http://127.0.0.1:2379")
    site.stop("etcd")
    assert run("etcdctl", f"--endpoints=https://{site.nodes[1].etcd}", f"--command-timeout={PATIENCE_S}s", "--cacert=ca.crt",
               "--cert=client.crt", "--key=client.key", "get", "color", cwd=site.folder / "certs/root").endswith("color\ngreen\n")
    until("a backup of the import", lambda: any(it["keyspace"] == "etcd" and it["rows"] for it in site.json(f"backup list {BACKUPS}")["backups"]))


def diagnostics(site: Deployment) -> None:
    site.cli("debug bundle --certs certs/oncall --output bundle.tar.gz")
    with tarfile.open(site.folder / "bundle.tar.gz") as archive:
        manifest = archive.extractfile(next(it for it in archive if it.name.endswith("/manifest.json")))
        assert manifest and json.load(manifest)["missing"] == []
    files = site.save_journals(site.nodes)
    assert site.cli(f"logs merge {files}").count("event=node.core.started") == site.shell(f"cat {files}").count("event=node.core.started") >= 6


def every_command_has_run(site: Deployment) -> None:
    assert "lightcone backup follow " in site.state(FOLLOWER, "ExecStart")
    missing = site.unused_commands - EXEMPT - {"backup follow", "job run", "feed send"}  # the units run these
    assert not missing, f"no step runs {sorted(missing)}"
