# SPDX-License-Identifier: Apache-2.0
"""Encryption at rest, with the manual's commands. The shop keeps selling, and all later steps run on encrypted nodes."""
from deployment import Deployment
from encryption import key_id
from file_search import files_with
from hosts import Node
from programs import documented, until
from routine_steps import replace

KEY, VALUE = "vault/planted-key-5c41e9", "planted-value-b70a23"
WRITABLE = ("var/lib/lightcone", "var/lib/lightcone-nodes", "var/log/lightcone", "var/tmp", "tmp")


def follow_guide(site: Deployment, on_operator: str) -> None:
    """Runs a block on the operator's machine, and installs the resulting key file on every host."""
    site.shell(documented(on_operator, "encryption"))
    for host in site.hosts:
        (host.path / "srv/master.key").write_bytes((site.folder / "master.key").read_bytes())
        host.run("sh", "-ec", documented("install the key file", "encryption").replace("sudo ", "") + "rm master.key")


def wait_for_first_key(site: Deployment) -> None:
    first = key_id((site.folder / "master.key").read_text().split()[0])
    site.shows("cluster status", rf"^encrypted +6 of 6: node [\d, ]+ \(key {first}\)$")


def has_plaintext(node: Node) -> bool:
    return bool(files_with(node.data, KEY, VALUE))


def no_plaintext(site: Deployment) -> None:
    """Logs may quote keys, but no values."""
    assert site.cli(f"kv get shop {KEY}") == VALUE
    site.cli(f"kv put shop {KEY} {VALUE}")  # so that the Raft log has it too
    wait_for_first_key(site)
    for node in site.nodes:
        assert not has_plaintext(node), files_with(node.data, KEY, VALUE)
        assert VALUE not in site.journal(node.unit)
    # The units can write nowhere else.
    assert not (found := [file for host in site.hosts for name in WRITABLE for file in files_with(host.path / name, VALUE)]), found


def conversion(site: Deployment) -> None:
    site.cli(f"kv put shop {KEY} {VALUE}")
    until("the planted value on three plain nodes", lambda: sum(map(has_plaintext, site.nodes)) >= 3)
    follow_guide(site, "create the first key")
    for host in site.hosts:
        with (host.path / "etc/lightcone/node.yaml").open("a") as config:
            config.write(documented("/etc/lightcone/node.yaml", "encryption"))
        for node in host.nodes:
            replace(site, node)
            site.shows("cluster status", rf"^encrypted +{site.nodes.index(node) + 1} of 6")
            if node is not site.nodes[-1]:
                site.shows("cluster status", "only some nodes are encrypted")
            site.app.advance()
    no_plaintext(site)


def key_rotation(site: Deployment) -> None:
    """No node restarts here. Those of later steps have only the new key."""
    old = (site.folder / "master.key").read_text()
    follow_guide(site, "add a new key")
    site.app.advance()
    wait_for_first_key(site)
    follow_guide(site, "remove the old keys")
    assert old not in (site.folder / "master.key").read_text()
    assert all(site.journal(it.unit).count("event=encryption.rotated") == 1 for it in site.nodes)
    no_plaintext(site)
