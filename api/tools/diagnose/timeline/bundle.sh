#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Usage: bundle.sh BODY STYLE SCRIPT...
# Prints the viewer without its data. The policy allows only this style and this script, by their hashes.
set -euo pipefail

digest() {
    printf %s "$1" | sha256sum | cut -c 1-64 | tr a-f A-F | basenc --base16 --decode | base64
}

style=$(cat "$2")
script=$(cat "${@:3}")
policy="default-src 'none'; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'"
policy+="; style-src 'sha256-$(digest "$style")'; script-src 'sha256-$(digest "$script")'"

cat <<END
<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="$policy">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Lightcone timeline</title>
<style>$style</style>
<script type="module">$script</script>
END
cat "$1"
