# SPDX-License-Identifier: Apache-2.0
"""Loads a recipe of the manual, and calls its functions: one JSON line [name, arguments...] in, one result out."""
import json
import runpy
import sys

recipe = runpy.run_path(sys.argv[1])
print("{}", flush=True)
for line in sys.stdin:
    name, *arguments = json.loads(line)
    print(json.dumps({"result": recipe[name](*arguments)}), flush=True)
recipe["db"].close()
