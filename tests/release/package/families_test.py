# SPDX-License-Identifier: Apache-2.0
"""Nodes with the StatefulSet's arguments form a cluster and answer its probes, whichever IP versions their hosts have."""
import os
import pathlib
import subprocess
import tempfile
import unittest

import yaml

from network import SUBNET, Namespace, Network
from packages import OBSTACLE
from programs import CHECKOUT, LIGHTCONE, LIGHTCONED, run, until

(CONTAINER,) = list(yaml.safe_load_all((CHECKOUT / "deploy/kubernetes/cluster.yaml").read_text()))[-1]["spec"]["template"]["spec"]["containers"]
SERVICE = "lightcone-peers.db.svc"
# What a kernel does that was booted with ipv6.disable=1.
NO_IPV6 = """
#include <errno.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>
int socket(int family, int type, int protocol) {
    return family == AF_INET6 ? (errno = EAFNOSUPPORT, -1) : syscall(SYS_socket, family, type, protocol);
}
"""


@unittest.skipIf(OBSTACLE, OBSTACLE)
class Families(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.network = Network(self.folder)
        self.addCleanup(self.network.close)
        self.network.hub.ip("address add fd74::1/64 dev pods nodad")
        self.options = {"cwd": self.folder}
        for line in "ca test", "node *", "client root":
            run(LIGHTCONE, "cert", *line.split(), **self.options)

    def host(self, versions, sysctl):
        """Returns a new host's addresses, and the words that run a command on it."""
        space = Namespace()
        self.addCleanup(space.close)
        addresses = {4: self.network.attach(space), 6: f"fd74::{self.network.count}"}
        if 6 in versions:
            space.ip(f"address add {addresses[6]}/64 dev eth0 nodad")
        if 4 not in versions:
            space.ip(f"address delete {addresses[4]}/24 dev eth0")
        if sysctl:
            run(*space.enter, "sysctl", sysctl)
        return [addresses[it] for it in versions], [*space.enter, "unshare", "--mount", "sh", "-c",
                                                    'mount --bind resolv.conf /etc/resolv.conf && exec "$@"', "sh"]

    def check(self, versions, sysctl=None):
        (self.folder / "resolv.conf").write_text(f"nameserver {'fd74::' if 6 in versions else SUBNET + '.'}1\n")
        pods = {f"lightcone-{number}": self.host(versions, sysctl) for number in range(3)}
        self.network.publish([(it, name) for pod, (addresses, _) in pods.items() for it in addresses for name in (SERVICE, f"{pod}.{SERVICE}")])
        for pod, (_, enter) in pods.items():
            line = " ".join(CONTAINER["args"])
            for old, new in (("$(POD)", pod), ("$(HOST)", f"host-of-{pod}"), ("$(NAMESPACE)", "db"), ("/var/lib/lightcone", pod),
                             ("/etc/lightcone/tls", "certs/any")):
                line = line.replace(old, new)
            line += " --set=log.level=warn --set=allow_vulnerable_grpc=true"  # unlike the image, this build may have Debian's gRPC
            self.addCleanup(self.enterContext(subprocess.Popen([*enter, LIGHTCONED, *line.split()], **self.options)).kill)
        admin = [*self.host(versions, sysctl)[1], LIGHTCONE, "--certs=certs/root", "--timeout=1m", "--address"]
        run(*admin, f"lightcone-0.{SERVICE}:7401", *"cluster init --replicas 3".split(), **self.options)
        for line in "cluster status --wait-healthy", "keyspace create shop --replicas 3", "kv put shop key value":
            run(*admin, f"{SERVICE}:7401", *line.split(), **self.options)
        for address in (it for addresses, _ in pods.values() for it in addresses):
            for probe in "livenessProbe", "readinessProbe":
                until(f"{probe} at {address}", lambda: self.network.get(address, 7399, CONTAINER[probe]["httpGet"]["path"])[0] == 200)
            target = f"[{address}]:7401" if ":" in address else f"{address}:7401"
            self.assertEqual(run(*admin, target, *"kv get shop key".split(), **self.options).strip(), "value")

    # Regression: the peer and probe ports listened on 0.0.0.0.
    def test_ipv6_only(self):
        self.check([6])

    def test_dual_stack_whose_sockets_default_to_ipv6_only(self):
        self.check([4, 6], "net.ipv6.bindv6only=1")

    def test_ipv4_only(self):
        self.check([4], "net.ipv6.conf.all.disable_ipv6=1")

    def test_a_kernel_without_ipv6(self):
        run(*"gcc -shared -fPIC -o no_ipv6.so -x c -".split(), input=NO_IPV6, **self.options)
        self.options["env"] = {**os.environ, "LD_PRELOAD": str(self.folder / "no_ipv6.so")}
        self.check([4])
