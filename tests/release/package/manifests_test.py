# SPDX-License-Identifier: Apache-2.0
"""The manifests' selectors, ports and names fit together. rollout_test.py gives them to a real API server."""
import re
import unittest

import yaml

from kubelet import selects
from packages import VERSION
from programs import CHECKOUT

MANIFESTS = {(each["kind"], each["metadata"]["name"]): each
             for file in (CHECKOUT / "deploy/kubernetes").glob("*.yaml") for each in yaml.safe_load_all(file.read_text())}
SET = MANIFESTS["StatefulSet", "lightcone"]["spec"]
NODE, ADMIN = SET["template"], MANIFESTS["Pod", "lightcone-admin"]
JOBS = MANIFESTS["Deployment", "lightcone-jobs"]
PODS = NODE, ADMIN, JOBS["spec"]["template"]
(CONTAINER,) = NODE["spec"]["containers"]


def secrets(pod):
    names = {it["name"]: it["secret"]["secretName"] for it in pod["volumes"] if "secret" in it}
    return {it["mountPath"]: names[it["name"]] for it in pod["containers"][0]["volumeMounts"] if it["name"] in names}


class Manifests(unittest.TestCase):
    def test_each_selector_takes_the_nodes_and_not_the_administrators_pod(self):
        selectors = [each["spec"]["selector"] for each in MANIFESTS.values() if each["kind"] in ("Service", "PodDisruptionBudget", "StatefulSet")]
        selectors += [each["labelSelector"] for each in NODE["spec"]["topologySpreadConstraints"]]
        for selector in (each.get("matchLabels", each) for each in selectors):
            self.assertEqual([selects(selector, pod["metadata"]["labels"]) for pod in PODS], [True, False, False], selector)

    def test_the_runners_select_only_their_own_pods(self):
        self.assertEqual([selects(JOBS["spec"]["selector"]["matchLabels"], pod["metadata"]["labels"]) for pod in PODS], [False, False, True])

    def test_the_services_name_the_ports_that_the_node_opens(self):
        ports = {each["name"]: each["containerPort"] for each in CONTAINER["ports"]}
        settings = dict(each.removeprefix("--set=").split("=") for each in CONTAINER["args"])
        self.assertEqual([settings[f"listen.{key}"] for key in ("peer", "rpc", "http")],
                         [f"[::]:{ports[name]}" for name in ("peer", "rpc", "metrics")])
        for name in ("lightcone", SET["serviceName"]):
            for port in MANIFESTS["Service", name]["spec"]["ports"]:
                self.assertEqual(port["port"], ports[port["targetPort"]])

    def test_the_policy_admits_each_kind_of_pod_to_its_own_ports(self):
        policy = MANIFESTS["NetworkPolicy", "lightcone"]["spec"]
        names = {each["containerPort"]: each["name"] for each in CONTAINER["ports"]}

        def admitted(pod=None, namespace=None):
            """`pod` has the labels of a pod in this namespace, and `namespace` those of another namespace."""
            labels = {"podSelector": pod or {}, "namespaceSelector": namespace or {}}
            return [names[port["port"]] for rule in policy["ingress"] for port in rule["ports"]
                    if any(all(selects(it["matchLabels"], labels[kind]) for kind, it in peer.items()) for peer in rule["from"])]
        self.assertTrue(all(selects(policy["podSelector"]["matchLabels"], pod["metadata"]["labels"]) for pod in PODS))
        self.assertEqual([admitted(pod["metadata"]["labels"]) for pod in PODS], [["peer", "rpc"], ["rpc"], ["rpc"]])
        self.assertEqual(admitted({"app": "shop", "lightcone-client": "true"}), [])
        documented = re.findall(r"kubectl label namespace \S+ (\S+)=(\S+)", (CHECKOUT / "docs/how-to/kubernetes.md").read_text())
        self.assertEqual([admitted(namespace={name: value}) for name, value in documented], [["rpc"], ["metrics"]])

    def test_only_the_runners_have_their_account_and_they_are_not_root(self):
        self.assertIn(("ServiceAccount", "lightcone-jobs"), MANIFESTS)
        self.assertEqual([pod["spec"].get("serviceAccountName") for pod in PODS], [None, None, "lightcone-jobs"])
        self.assertEqual(["lightcone-root" in secrets(pod["spec"]).values() for pod in PODS], [False, True, False])

    def test_the_budget_leaves_a_majority(self):
        self.assertLess(2 * MANIFESTS["PodDisruptionBudget", "lightcone"]["spec"]["maxUnavailable"], SET["replicas"])

    # Regression: the budget refused to evict either of two crashing pods, so no fix could reach them.
    def test_a_pod_that_is_not_ready_may_be_evicted(self):
        self.assertEqual(MANIFESTS["PodDisruptionBudget", "lightcone"]["spec"]["unhealthyPodEvictionPolicy"], "AlwaysAllow")

    # Regression: commands that need temporary files failed on the read-only root.
    def test_the_administrators_pod_can_write_temporary_files(self):
        (container,) = ADMIN["spec"]["containers"]
        scratch = {volume["name"] for volume in ADMIN["spec"]["volumes"] if "emptyDir" in volume}
        writable = {mount["mountPath"] for mount in container["volumeMounts"] if mount["name"] in scratch and not mount.get("readOnly")}
        self.assertLessEqual({next(it["value"] for it in container["env"] if it["name"] == "TMPDIR"), container["workingDir"]}, writable)

    def test_the_administrators_pod_has_the_files_of_the_jobs(self):
        self.assertEqual(secrets(ADMIN["spec"]), secrets(JOBS["spec"]["template"]["spec"]) | {"/certs": "lightcone-root"})

    # Regression: a rolling update deleted one pod while another was down.
    def test_kubernetes_restarts_no_pod_for_an_update(self):
        self.assertEqual(SET["updateStrategy"], {"type": "OnDelete", "rollingUpdate": None})

    # Regression: a tainted control plane host kept the fourth pod from being scheduled.
    def test_a_hard_spread_leaves_out_tainted_hosts(self):
        spreads = NODE["spec"]["topologySpreadConstraints"]
        self.assertEqual({each.get("nodeTaintsPolicy") for each in spreads if each["whenUnsatisfiable"] == "DoNotSchedule"}, {"Honor"})

    def test_all_files_name_this_release(self):
        for name in (*CHECKOUT.glob("deploy/kubernetes/*.yaml"), "docs/how-to/kubernetes.md"):
            self.assertEqual(set(re.findall(r"lightcone[:-](\d+\.[\d.]*\d)", (CHECKOUT / name).read_text())), {VERSION}, name)
