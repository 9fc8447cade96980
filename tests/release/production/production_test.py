# SPDX-License-Identifier: Apache-2.0
"""The life of one production cluster. Each step is a test case, and builds on those before it."""
import os
import pathlib
import sys
import unittest

sys.path += [str(pathlib.Path(__file__).resolve().parents[3] / name)
             for name in ("tests/release/package", "tests/cluster/console", "tests/cluster/incidents", "docs/examples")]

import command_steps as command  # noqa: E402
import encryption_steps as encryption  # noqa: E402
import failure_steps as failure  # noqa: E402
import job_steps as job  # noqa: E402
import routine_steps as routine  # noqa: E402
from deployment import Deployment  # noqa: E402
from packages import OBSTACLE  # noqa: E402
from root import Root  # noqa: E402

STEPS = (
    routine.deploy, routine.sandbox, routine.checklist, routine.console,
    command.keys, command.transactions, command.documents, command.keyspaces, command.shards, command.nodes, command.access, command.outbox,
    command.ledger, command.scheduled_backups, command.etcd_import, command.diagnostics,
    encryption.conversion, encryption.key_rotation,
    job.start, routine.certificate_rotation, routine.signing_key_rotation, routine.rolling_restart,
    failure.crash, failure.host_loss, failure.region_outage, failure.point_in_time_restore, failure.tenant_restore,
    job.takeover, failure.cluster_restore, job.restored,
    routine.node_replacement, failure.shard_recovery, failure.cluster_recovery, failure.restore_after_recovery,
    encryption.no_plaintext, command.every_command_has_run,
)


@unittest.skipIf(OBSTACLE, OBSTACLE)
class Production(unittest.TestCase):
    unfinished = None

    @classmethod
    def setUpClass(cls):
        root = Root()
        cls.addClassCleanup(root.close)
        cls.site = Deployment(root)
        for host in cls.site.hosts:
            cls.addClassCleanup(host.close)
        cls.enterClassContext(cls.site.sign_on)
        cls.addClassCleanup(cls.site.app.stop)
        cls.enterClassContext(cls.site.receiver)
        cls.enterClassContext(cls.site.minio)

    def follow(self, step):
        if self.unfinished:
            self.skipTest(f"{self.unfinished} has failed")
        Production.unfinished = step.__name__
        self.site.begin_step()
        try:
            step(self.site)
            self.site.check()
        except Exception:
            journal = pathlib.Path(os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR", "/tmp"), f"production-{os.getpid()}.log")
            journal.write_text("".join(it.run("journalctl", "--all", "--output=with-unit") for it in self.site.roots()))
            print(f"the journal is in {journal}")
            self.site.check_units()  # A dead node is the likelier cause.
            raise
        Production.unfinished = None


for number, step in enumerate(STEPS, 1):
    setattr(Production, f"test_{number:02}_{step.__name__}", lambda self, step=step: self.follow(step))
