# SPDX-License-Identifier: Apache-2.0
"""Reads the HTTP port of a node: pages, and the series of /metrics."""
import http.client

from cluster import Node


def page(node: Node, path: str, method: str = "GET") -> tuple[int, str]:
    """Returns status and body; status 0 when the port does not answer."""
    connection = http.client.HTTPConnection(node.http, timeout=20)
    try:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error)
    finally:
        connection.close()


def is_ready(node: Node) -> bool:
    return page(node, "/readyz")[0] == 200


def series(node: Node) -> dict[str, float]:
    """Returns each series under its name and labels, without the prefix."""
    status, text = page(node, "/metrics")
    assert status == 200, text
    lines = (line.removeprefix("lightcone_").rsplit(" ", 1) for line in text.splitlines() if line[0] != "#")
    return {name: float(value) for name, value in lines}


def total(nodes: list[Node], name: str) -> float:
    return sum(series(node).get(name, 0) for node in nodes)
