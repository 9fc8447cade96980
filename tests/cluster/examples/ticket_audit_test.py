# SPDX-License-Identifier: Apache-2.0
"""The ticket shop's audit names each seller, and reports whatever could hide a second sale."""
import os
import re
import sys

from cluster import ROOT
from command_case import CommandCase
from secure import SecureCluster

EXAMPLES = ROOT / "docs/examples"
FOLLOW = "lightcone ledger follow $KS --to book --signing-key book.key --once"


class TicketAuditTest(CommandCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(1)).found()
        cls.node, cls.kiosk = cls.cluster.nodes[0], cls.cluster.pki.client("kiosk")

    def setUp(self):
        super().setUp()
        self.environment.update(LIGHTCONE_CERTS=str(self.cluster.root), PYTHONPATH=os.environ["PYTHONPATH"])
        self.seal(f"""lightcone keyspace alter $KS --provenance on; lightcone ledger keygen example.com/shop --out book; {FOLLOW}
                      cp -r book early; lightcone kv put $KS seat/1 'sold ann' --note desk""")

    def seal(self, script, options=""):
        self.sh(f"{script}; {FOLLOW} {options}", says=".*")

    def audit(self, words="book book.pub early/checkpoint", problem=None):
        """Runs without certificates, and so without access to the cluster."""
        script = f"env -u LIGHTCONE_CERTS {sys.executable} {EXAMPLES}/ticket_audit.py {words}"
        report = self.sh(script, code=1 if problem else 0, says=f"FAILED: {problem}" if problem else ".*").decode()
        self.assertEqual("No seat was sold twice.\n" in report, not problem)
        return re.findall("'seat/.*", report)

    def test_it_names_each_seller(self):
        shop = f"LIGHTCONE_CERTS={self.kiosk} {sys.executable} -B {EXAMPLES}/ticket_shop.py {self.node.rpc} $KS"
        self.seal(f"""lightcone grant add kiosk writer $KS; lightcone kv incr $KS tickets 9
                      lightcone outbox topics create $KS mail; lightcone outbox topics create $KS lapse
                      lightcone kv put $KS seat/2 'held eve'; lightcone kv delete $KS seat/2
                      {shop} reserve bob 2; {shop} pay bob 2 $'kim\\n'; {shop} pay bob 2 lee""")
        self.sh(f"LIGHTCONE_CERTS={self.kiosk} {FOLLOW}", code=1, says="requires the admin role")
        self.sh(f"LIGHTCONE_CERTS={self.kiosk} lightcone ledger verify book --public-key book.pub --live $KS")
        sales = ["'seat/1' 'sold ann' by user 'root' (note 'desk')", r"'seat/2' 'sold bob' by user 'kiosk' (note 'kim\n')"]
        self.assertEqual(self.audit(), sales)
        self.sh("grep -h 'sold ann' book/records/* > unsigned; mv unsigned book/records/$(printf %020d $(sed -n 2p book/checkpoint)).jsonl")
        self.assertEqual(self.audit(), sales)

    def test_a_double_sale_cannot_be_hidden(self):
        self.seal("lightcone kv put $KS seat/1 $'sold \\xff'")
        self.assertEqual(len(self.audit(problem="'seat/1' was sold twice")), 2)
        self.sh("cp -r book edited; sed -i 's/sold ann/held ann/' edited/records/*")
        self.assertEqual(self.audit("edited book.pub", "the ledger does not verify"), [])
        self.audit("early book.pub book/checkpoint", "the ledger does not verify")
        self.seal("lightcone kv delete $KS seat/1")
        self.audit(problem="the sale of 'seat/1' was undone by user 'root'")
        self.seal("lightcone ledger erase book seat/1 --signing-key book.key --reason tidying")
        self.audit(problem="erased records may hide a sale.*tidying")
        self.seal("lightcone kv put $KS seat/1 'sold eve'; rm -r book*; lightcone ledger keygen example.com/shop --out book")
        self.audit("book book.pub", "'seat/1' is older than the ledger")

    def test_a_gap_and_an_unknown_seller(self):
        self.renew()
        self.environment["LIGHTCONE_CERTS"] = str(self.cluster.root)
        self.seal("true", "--accept-gap")
        self.audit(problem="the ledger has a gap")
        self.seal("lightcone kv put $KS seat/2 'sold bob'")
        self.audit(problem="the seller of 'seat/2' was not recorded")
