# SPDX-License-Identifier: Apache-2.0
"""Both packages pass a trace context on."""
import lightcone
from job_case import JobCase

TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


class Traces:
    def test_the_traceparent_goes_with_each_call(self):
        relay = self.relay()
        self.db.commit(lightcone.emit("mails", "stop"))
        for words in (["consume"], ["add"], ["increment"], ["scan"], ["watch", ""]):
            job = self.start(self.url(relay.address), *words, TRACEPARENT=TRACEPARENT)
            if words[0] == "watch":
                job.wait_for(1)
            job.finish()
        sent = {(step.name.partition(".")[0], step.metadata.get("traceparent")) for step in relay.steps if step.name not in ("Check", "Hello")}
        self.assertEqual(sent, {(name, TRACEPARENT) for name in ("Subscribe", "Commit", "Transact", "Scan", "Watch")})
        self.assertIn("rows", self.result(self.url(relay.address), "scan", TRACEPARENT=TRACEPARENT + "\n"))
        self.assertNotIn("traceparent", relay.steps[-1].metadata)


class PythonTest(Traces, JobCase):
    language = "python"


class JavaScriptTest(Traces, JobCase):
    language = "javascript"
