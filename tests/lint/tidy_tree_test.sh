#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Runs the lint over the real working tree: the directory that WORKSPACE is a link into.
set -euo pipefail
exec /usr/bin/python3 -B "$1" "$(dirname "$(realpath "$2")")"
