# SPDX-License-Identifier: Apache-2.0
"""docs/examples/client.rb, which follows docs/how-to/write-a-client.md, behind the relay; and the standard error details as Ruby reads them."""
import json
import tempfile
import unittest

from cluster import ROOT
from job_case import JobCase
from library_case import EXAMPLES, run
from stubs import pb

DETAILS = """
require 'json'
require 'google/protobuf/well_known_types'
require 'lightcone_services_pb'
begin
  Lightcone::V1::Data::Stub.new(ARGV[0], :this_channel_is_insecure).read(Lightcone::V1::ReadRequest.new(keyspace: ARGV[1], keys: ['k' * 4097]))
rescue GRPC::BadStatus => e
  status = e.to_rpc_status
  details = status.details.map { |any| any.unpack(Lightcone::V1::ErrorDetail).to_h.slice(:status, :field, :limit) }
  puts JSON.generate([[e.code, e.details], [status.code, status.message], details])
end
"""


class RubyTest(JobCase):
    @classmethod
    def setUpClass(cls):
        cls.stubs = cls.enterClassContext(tempfile.TemporaryDirectory())
        run("grpc_tools_ruby_protoc", "-I", ROOT / "api/proto", f"--ruby_out={cls.stubs}", f"--grpc_out={cls.stubs}", "lightcone.proto")

    def ruby(self, first, *words):
        return run("ruby", "-I", self.stubs, EXAMPLES / "client.rb", f"{first},{self.cluster.nodes[1].rpc}", self.name, *words)

    def test_errors_carry_the_standard_details(self):
        plain, standard, details = json.loads(run("ruby", "-I", self.stubs, "-e", DETAILS, self.cluster.nodes[0].rpc, self.name))
        self.assertEqual(standard, plain)
        self.assertEqual(details, [{"status": "INVALID_ARGUMENT", "field": "keys[0]", "limit": 4096}])
        self.assertRaisesRegex(AssertionError, "INVALID_ARGUMENT: .*4097 bytes", self.ruby, self.cluster.nodes[0].rpc, "add", "k" * 4097, 1)

    def test_a_commit_is_applied_once(self):
        relay = self.relay()
        relay.rules["Commit"] = iter([relay.overloaded(400), relay.after_the_answer(relay.dies)])
        timestamp = int(self.ruby(relay.address, "add", "n", 5))
        self.assertEqual((relay.harms, self.db.get("n"), self.db.get("n", at=timestamp - 1)), (1, b"5", None))
        self.assertGreater(relay.steps[1].time - relay.steps[0].time, 0.39)

    def test_a_transaction_is_applied_once(self):
        lost, late = self.relay(), self.relay()
        lost.rules["Transact.commit"] = iter([lost.after_the_answer(lost.dies)])
        late.rules["Transact.commit"] = iter([late.freezes])
        self.ruby(lost.address, "append", "k", "a")
        self.ruby(late.address, "append", "k", "b")
        self.assertEqual(pb.TransactResponse.FromString(late.held[0]()).error.status, "CANCELLED")
        self.assertEqual((lost.harms, self.db.get("k")), (1, b"ab"))

    def test_a_conflict_is_tried_again(self):
        def overtake(forward, context):
            self.db.put("k", "theirs ")
            return forward()
        relay = self.relay()
        relay.rules["Transact.commit"] = iter([overtake])
        self.ruby(relay.address, "append", "k", "mine")
        self.assertEqual(self.db.get("k"), b"theirs mine")


if __name__ == "__main__":
    unittest.main()
