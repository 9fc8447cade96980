#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Runs node_client.js against a cluster, with the gRPC library that the lock file names. Start it with tests/harness/run.
set -euo pipefail
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")"
work=$(mktemp -d)
cp package.json package-lock.json node_client.js ../../docs/examples/*.js "$work/"
(cd "$work" && npm ci --no-audit --no-fund --ignore-scripts --prefer-offline)
cp -r ../../api/clients/javascript "$work/node_modules/lightcone-db" # for the examples
/usr/bin/python3 with_cluster.py n node --test --test-reporter=tap "$work/node_client.js" |
    awk '{ print } /^# pass / { good = $3 } /^# fail / { bad = $3 } END { print good + 0 " passed, " bad + 0 " failed"; exit !good }'
