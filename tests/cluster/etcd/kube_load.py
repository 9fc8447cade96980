# SPDX-License-Identifier: Apache-2.0
"""Kubernetes workloads that detect lost writes, stale reads, and lost, repeated or reordered watch events."""
import concurrent.futures
import contextlib
import json
import threading
import time
from typing import Any

from cluster import wait
from etcd_client import DEADLINE
from kube_programs import BROKEN, ApiServer

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
PODS = "/api/v1/namespaces/default/pods"


class Counters:
    """Increments ConfigMaps by compare-and-swap. One watch, which may resume but never list again, must see every value once."""

    def __init__(self, server: ApiServer, label: str) -> None:
        self.server, self.label = server, label
        self.acknowledged = {f"{letter}-{label}": 0 for letter in "ajs"}
        self.seen = dict.fromkeys(self.acknowledged, -1)
        self.version = server.call("GET", CONFIG_MAPS)["metadata"]["resourceVersion"]
        self._stop_writing, self._stop_watching = threading.Event(), threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(len(self.seen) + 1)

    def __enter__(self) -> "Counters":
        self._watcher = self._pool.submit(self._watch)
        self._writers = [self._pool.submit(self._write, name) for name in self.acknowledged]
        return self

    def __exit__(self, kind: object, *exception: object) -> None:
        self._stop_writing.set()
        try:
            if kind is None:
                for writer in self._writers:
                    writer.result()
                self._wait_for(self.acknowledged)
                print(f"{sum(self.seen.values())} events", end=" ")
        finally:
            self._stop_watching.set()
            self._pool.shutdown()
        self._watcher.result()

    def _write(self, name: str) -> None:
        self.server.call("POST", CONFIG_MAPS, {"metadata": {"name": name, "labels": {"load": self.label}}, "data": {"n": "0"}})
        sent = 0
        while not self._stop_writing.wait(0.15):
            listed = self.server.call("GET", f"{CONFIG_MAPS}?labelSelector=load%3D{self.label}")["items"]
            current, = (item for item in listed if item["metadata"]["name"] == name)
            value = int(current["data"]["n"])
            assert self.acknowledged[name] <= value <= sent, f"{name} is {value}, but {self.acknowledged[name]} was acknowledged"
            sent = value + 1
            if self.server.attempt("PUT", f"{CONFIG_MAPS}/{name}", {**current, "data": {"n": str(sent)}})[0] == 200:
                self.acknowledged[name] = sent

    def _watch(self) -> None:
        while not self._stop_watching.wait(0.1):
            query = f"watch=1&allowWatchBookmarks=1&timeoutSeconds=4&labelSelector=load%3D{self.label}&resourceVersion={self.version}"
            with contextlib.suppress(*BROKEN), self.server.open("GET", f"{CONFIG_MAPS}?{query}") as response:
                for line in response if response.status == 200 else ():
                    self._check(json.loads(line))

    def _check(self, event: Any) -> None:
        if event["type"] == "ERROR":
            assert event["object"]["code"] != 410, f"the watch cannot resume at {self.version}: {event}"
            return
        metadata = event["object"]["metadata"]
        if event["type"] != "BOOKMARK":
            expected = self.seen[metadata["name"]] + 1
            assert (event["type"], event["object"]["data"]["n"]) == ("MODIFIED" if expected else "ADDED", str(expected)), (expected, event)
            assert int(metadata["resourceVersion"]) > int(self.version), (self.version, event)
            self.seen[metadata["name"]] = expected
        self.version = metadata["resourceVersion"]

    def _wait_for(self, values: dict[str, int]) -> None:
        def are_seen() -> bool:
            for task in (self._watcher, *self._writers):
                if task.done():
                    task.result()
            return all(self.seen[name] >= value for name, value in values.items())
        wait(are_seen, 2 * DEADLINE, f"watch events up to {values}")

    def progress(self) -> None:
        """Waits until the watch has seen new writes of every counter."""
        self._wait_for({name: value + 3 for name, value in self.acknowledged.items()})


def wait_for_pods(server: ApiServer, count: int) -> None:
    def are_there() -> bool:
        time.sleep(0.3)
        return len(server.items(PODS, limit=3)) == count
    wait(are_there, 2 * DEADLINE, f"{count} pods")


def deploy(server: ApiServer, count: int) -> None:
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "never-pulled"}]}}
    server.call("POST", DEPLOYMENTS, {"metadata": {"name": "web"},
                                      "spec": {"replicas": count, "selector": {"matchLabels": {"app": "web"}}, "template": template}})
    wait_for_pods(server, count)


def scale(server: ApiServer, count: int) -> None:
    server.call("PATCH", f"{DEPLOYMENTS}/web", {"spec": {"replicas": count}})
    wait_for_pods(server, count)


def wait_until_gone(server: ApiServer, version: str) -> None:
    """Waits until a client that resumes a watch at this version is told to list again."""
    def is_gone() -> bool:
        event = server.first_event(CONFIG_MAPS, version)
        assert event is None or event["type"] == "ERROR", event
        return event is not None and event["object"]["code"] == 410
    wait(is_gone, DEADLINE, f"410 Gone for version {version}")
