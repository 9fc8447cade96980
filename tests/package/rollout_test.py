# SPDX-License-Identifier: Apache-2.0
"""deploy/kubernetes/rollout takes down no second node, whatever happens to the pods."""
import unittest

from rollout_api import PodStatus, RolloutApi


class Model(RolloutApi):
    """Three outdated pods. Each time the script sleeps, terminating pods are recreated and running ones become ready."""
    revision = 2

    def __init__(self):
        self.pods = {f"lightcone-{i}": PodStatus(f"uid{i}", 1) for i in range(3)}
        self.events = []
        self.during_check = lambda: True

    def statuses(self):
        return self.pods

    def replace(self, name):
        self.events.append(name[-1])
        self.pods[name].terminating = True

    def execute(self, line):
        assert line.endswith("cluster status --wait-healthy"), line
        self.events.append("check")
        action, self.during_check = self.during_check, lambda: True
        return action() is not False

    def sleep(self):
        self.events.append("wait")
        self.controller_lag = 0
        for name, pod in self.pods.items():
            pod.ready = pod.running
            if pod.terminating:
                self.pods[name] = PodStatus(pod.uid + "+", self.revision, ready=False)


def replacing(*ordinals):
    return "".join(f"check {ordinal} wait wait " for ordinal in ordinals) + "check"


class Rollout(unittest.TestCase):
    def setUp(self):
        self.model = Model()
        self.first = self.model.pods["lightcone-0"]

    def expect(self, events, says, code=0):
        self.model.events = []
        self.assertIn(says, self.model.roll_out(code))
        self.assertEqual(" ".join(self.model.events), events)

    def test_each_pod_is_replaced_once_after_a_health_check(self):
        self.model.controller_lag = 1
        self.expect("wait " + replacing(2, 1, 0), "all 3 pods are up to date")
        self.expect("check", "all 3 pods are up to date")

    # Regression: a rollout deleted lightcone-2 while lightcone-0 was not ready.
    def test_it_waits_for_an_unready_pod(self):
        self.first.ready = False
        self.expect("wait " + replacing(2, 1, 0), "not ready: lightcone-0")

    def test_it_yields_to_a_concurrent_drain(self):
        self.model.during_check = lambda: setattr(self.first, "terminating", True)
        self.expect("check wait wait " + replacing(2, 1), "disruption budget")

    def test_it_spares_a_pod_that_was_replaced_meanwhile(self):
        self.model.during_check = lambda: self.model.pods.update({"lightcone-2": PodStatus("new", 2)})
        self.expect("check wait " + replacing(1, 0), "Conflict")

    def test_a_crashed_pod_gets_the_update_first(self):
        self.first.ready = self.first.running = False
        self.expect("0 wait wait " + replacing(2, 1), "replacing lightcone-0")

    def test_two_crashed_pods_get_the_update(self):
        for pod in list(self.model.statuses().values())[:2]:
            pod.ready = pod.running = False
        self.expect("1 0 wait wait " + replacing(2), "replacing lightcone-0")

    def test_it_stops_nothing_without_its_safeguards(self):
        self.model.during_check = lambda: False
        self.expect("check", "cannot check the cluster's health", code=1)
        self.model.strategy = "RollingUpdate"
        self.expect("", "OnDelete", code=1)
        self.model.max_unavailable = 2
        self.expect("", "maxUnavailable: 1", code=1)
