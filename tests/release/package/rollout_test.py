# SPDX-License-Identifier: Apache-2.0
"""A real control plane accepts the manifests, and deploy/kubernetes/rollout takes down no second node, whatever happens to the pods."""
import os
import signal
import unittest

from control_plane import ControlPlane, is_terminating
from programs import CHECKOUT, documented, run

FILES = {file.stem: file.read_text() for file in (CHECKOUT / "deploy/kubernetes").glob("*.yaml")}
RELEASE = "ae4b5e5"
plane = None


def setUpModule():
    global plane
    plane = ControlPlane()
    unittest.addModuleCleanup(plane.close)


def released(name):
    return run("git", "-C", os.environ["LIGHTCONE_CHECKOUT"], "show", f"{RELEASE}:deploy/kubernetes/{name}.yaml")


def replacing(*ordinals):
    return "".join(f"check {ordinal} wait wait " for ordinal in ordinals) + "check"


class Case(unittest.TestCase):
    """Each time the script sleeps, terminating pods end, and the others become ready unless they are crashing."""

    def start(self, manifests):
        plane.use_new_namespace()
        plane.apply(manifests)
        plane.settle()
        self.events, self.crashing, self.ending = [], set(), set()
        self.during_check = lambda: True
        self.sleep()

    def note(self, event):
        """First notes the ordinals of the pods that were evicted since the last event."""
        for name, pod in sorted(plane.objects("pods").items(), key=lambda item: int(item[1]["metadata"]["resourceVersion"])):
            if is_terminating(pod) and name not in self.ending:
                self.ending.add(name)
                self.events.append(name[-1])
        self.events += event.split()

    def sleep(self):
        self.note("wait")
        plane.controllers.process.send_signal(signal.SIGCONT)
        for name in plane.objects("pods").keys() - self.crashing - self.ending:
            plane.report(name, ready=True)
        # An eviction with an outdated UID counts against the budget for two minutes. Skip them.
        plane.call("PATCH", "poddisruptionbudgets/lightcone/status", {"status": {"disruptedPods": None}})
        self.crashing -= self.ending
        while self.ending:
            plane.remove(self.ending.pop())
        plane.settle()
        return self.events[-4:] != ["wait"] * 4  # ends a script that is stuck

    def execute(self, line):
        self.assertEqual(line, "kubectl exec lightcone-admin -- lightcone cluster status --wait-healthy")
        self.note("check")
        action, self.during_check = self.during_check, lambda: True
        return action() is not False

    def crash(self, *names):
        self.crashing.update(names)
        for name in names:
            plane.report(name, ready=False, running=False)
        plane.settle()

    def expect(self, events, says, code=0):
        self.events = []
        output = plane.roll_out(self.sleep, self.execute, code)
        self.note("")
        self.assertEqual(" ".join(self.events), events, output)
        self.assertIn(says, output)


class Manifests(Case):
    def test_each_object_is_valid_and_restricted(self):
        self.start("---\n".join(FILES.values()))
        self.assertEqual(list(plane.objects("pods")), ["lightcone-0", "lightcone-1", "lightcone-2", "lightcone-admin"])

    def test_the_check_finds_wrong_names_wrong_types_missing_fields_and_privileges(self):
        for name, right, wrong, says in (("cluster", "replicas: 3", "replica: 3", "unknown field"),
                                         ("cluster", "replicas: 3", 'replicas: "3"', "cannot unmarshal"),
                                         ("cluster", "accessModes:", "#", "Required value"),
                                         ("cluster", "containerPort: 7400", "containerPort: 7400, port: 1", "unknown field"),
                                         *((name, "runAsNonRoot: true", "", "restricted") for name in FILES)):
            plane.use_new_namespace()
            self.assertIn(says, plane.apply(FILES[name].replace(right, wrong), code=1))


class Upgrades(Case):
    # Regression: the budget refused to evict either of two crashing pods, so no fix could reach them.
    def test_a_fix_reaches_two_crashing_pods_only_with_the_new_budget(self):
        self.start(released("cluster").replace("  unhealthyPodEvictionPolicy: AlwaysAllow\n", ""))
        plane.shell("kubectl set image statefulset/lightcone node=lightcone:fixed")
        self.crash("lightcone-0", "lightcone-1")
        self.expect("wait wait wait wait", "disruption budget", code=1)
        plane.apply(FILES["cluster"])
        plane.settle()
        self.expect("1 0 wait wait " + replacing(2), "all 3 pods are up to date")

    def test_the_manifests_apply_over_those_of_the_previous_release_and_restart_no_node(self):
        self.start(released("cluster"))
        plane.apply("---\n".join(released(name) for name in ("cluster", "admin", "jobs")))
        plane.shell(documented("upgrade the manifests", "kubernetes").split("kubectl wait")[0])
        plane.apply(FILES["jobs"])
        plane.settle()
        self.expect(replacing(2, 1, 0), "all 3 pods are up to date")
        (image,) = {pod["spec"]["containers"][0]["image"] for pod in plane.objects("pods").values()}
        self.assertIn(f"image: {image}\n", FILES["cluster"])


class Rollout(Case):
    def setUp(self):
        self.start(FILES["cluster"])
        plane.shell("kubectl rollout restart statefulset/lightcone")
        plane.settle()

    def test_each_pod_is_replaced_once_after_a_health_check(self):
        controllers = plane.controllers.process
        controllers.send_signal(signal.SIGSTOP)
        self.addCleanup(controllers.send_signal, signal.SIGCONT)
        os.waitid(os.P_PID, controllers.pid, os.WSTOPPED)
        plane.shell("kubectl set image statefulset/lightcone node=lightcone:next")
        self.expect("wait " + replacing(2, 1, 0), "has not seen the change")
        self.expect("check", "all 3 pods are up to date")

    # Regression: a rollout deleted lightcone-2 while lightcone-0 was not ready.
    def test_it_waits_for_an_unready_pod(self):
        plane.report("lightcone-0", ready=False)
        self.expect("wait " + replacing(2, 1, 0), "not ready: lightcone-0")

    def test_it_yields_to_a_concurrent_drain(self):
        self.during_check = lambda: plane.call("POST", "pods/lightcone-0/eviction", {
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "lightcone-0"}})
        self.expect(replacing(0, 2, 1), "disruption budget")

    def test_it_spares_a_pod_that_was_replaced_meanwhile(self):
        def replace():
            plane.remove("lightcone-2")
            plane.settle()
            plane.report("lightcone-2", ready=True)
            plane.settle()
        self.during_check = replace
        self.expect("check wait " + replacing(1, 0), "Conflict")

    def test_a_crashed_pod_gets_the_update_first(self):
        self.crash("lightcone-0")
        self.expect("0 wait wait " + replacing(2, 1), "replacing lightcone-0")

    def test_it_stops_nothing_without_its_safeguards(self):
        self.during_check = lambda: False
        self.expect("check", "cannot check the cluster's health", code=1)
        # The partition keeps Kubernetes from replacing the pods itself.
        plane.call("PATCH", "statefulsets/lightcone", {"spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 3}}}})
        self.expect("", "OnDelete", code=1)
        plane.call("PATCH", "poddisruptionbudgets/lightcone", {"spec": {"maxUnavailable": 2}})
        self.expect("", "maxUnavailable: 1", code=1)
