#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# An application made of the command, run inside a root. apps.py says what it reads and prints.
set -uo pipefail
export LIGHTCONE_ADDRESS=$1
[[ -z $2 ]] || export LIGHTCONE_CERTS=$2

ask() {
    lightcone --timeout 60000 --format json "$@"
}

member() { # name
    sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p"
}

# Only one application counts a key, so the number may be read before the transaction.
call() { # verb, keyspace, keys
    local text number
    case $1 in
    get) ask kv get "$2" "$3" | member value ;;
    scan) text=$(ask kv scan "$2" --prefix "$3") && { grep -o '"key"' <<<"$text" || true; } | wc -l ;;
    put) ask kv put "$2" "$3" 0 >/dev/null ;;
    delete) ask kv delete "$2" "$3" >/dev/null ;;
    count)
        number=$(call get "$2" "$3") &&
            { echo "assert $3 $number" && printf "put %s $((number + 1))\n" "${@:3}"; } | ask txn run "$2" - >/dev/null
        ;;
    esac
}

while read -ra words; do
    if answer=$(call "${words[@]}" 2>&1 </dev/null); then
        echo "OK $answer"
    else
        echo "$(member status <<<"$answer") ${answer//$'\n'/ }"
    fi
done
