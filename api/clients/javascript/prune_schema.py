# SPDX-License-Identifier: Apache-2.0
"""Reduces the schema, from stdin to stdout and without comments, to what the JavaScript client uses.

The client parses it whenever it loads, and most of the schema serves Admin methods that it never calls.
"""
import re
import sys

ADMIN_METHODS = "KeyspaceCreate KeyspaceList TopicCreate TopicAlter TopicDelete TopicList KeyHistory ClusterStatus".split()
DEFINITION = re.compile(r"^(?:service|message|enum) (\w+) \{(?:\}|.*?^\})\n", re.MULTILINE | re.DOTALL)
METHOD = re.compile(r"^ +rpc (\w+)\([^;]*;\n", re.MULTILINE)


def main() -> None:
    schema = sys.stdin.read()
    definitions = {it[1]: it[0] for it in DEFINITION.finditer(schema)}
    definitions["Admin"] = METHOD.sub(lambda it: it[0] if it[1] in ADMIN_METHODS else "", definitions["Admin"])
    used = {}
    pending = ["Data", "Outbox", "Admin", "ErrorDetail"]
    while pending:
        name = pending.pop()
        if name in definitions:
            used[name] = definitions.pop(name)
            pending += re.findall(r"\w+", used[name])
    sys.stdout.write(DEFINITION.sub(lambda it: used.get(it[1], ""), schema))


if __name__ == "__main__":
    main()
