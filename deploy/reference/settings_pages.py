# SPDX-License-Identifier: Apache-2.0
"""The references of node settings and cluster settings."""
from page_kit import Pages, c_table, page, sentence, table

COLUMNS = ("Setting", "Values", "Default", "Description")
NODE_INTRO = """
This page lists the settings of a single node. [Cluster settings](cluster-settings.md) apply to all nodes.

`lightconed --config FILE` reads one YAML file. Write a name with its dot, or as a nested key:

```yaml
data_dir: /var/lib/lightcone
limits:
  cache_mb: 2GiB
log:
  slow_ms: 250ms
```

An unknown or duplicate key, a wrong type or an out-of-range value is an error, reported with its line number.

- `null`, `~` and an empty value leave a setting or section at its default. Numbers and booleans may be quoted.
- Variables and `~/` are not expanded. A value such as `$HOME/data`, `off` or `stdout` is used literally, and the node
  logs `config.suspicious`. Quote a word to confirm it, as in `region: "no"`. A new node refuses to start with a
  variable or `~/` in `data_dir`, `region`, `zone` or `host`.

`lightconed --set KEY=VALUE` overrides the file and can be repeated. With `--set`, the file is optional. Separate the
addresses of `join` with commas.

## Units

| Type | Units | A bare number means |
|---|---|---|
| duration | `us`, `ms`, `s`, `m`, `h`, `d`, as in `1.5s` or `1h30m` | milliseconds |
| size | `B`, `KiB`, `MiB`, `GiB`, `TiB`; `kB`, `MB`, `GB`, `TB` (powers of 1000) | MiB if the name ends in `_mb`, otherwise bytes |

Values are never rounded, so an `_mb` setting accepts `64MiB` but not `64MB`.

## Settings
"""
NODE_NOTES = """
## Reloading

SIGHUP (`systemctl reload lightcone`) applies {reloadable}.
It also rereads the certificates and reopens `audit.file`.
Any other change requires a restart, and every reload logs `config.restart_required` for that setting until then.
If the file is invalid, the node keeps its settings and logs `daemon.reload_failed`.

## Listen addresses

The node [logs](logs.md#node-lifecycle) its bound addresses, whereas `lightcone node list` shows the advertised ones.

To listen on all interfaces, use `"[::]:PORT"`. It accepts IPv4 and IPv6, and also works on a host without IPv6.
`0.0.0.0` accepts only IPv4, except on the gRPC ports.
"""
CLUSTER_INTRO = """
Cluster settings are stored in the catalog and apply to all nodes. Each node also has its own
[configuration](configuration.md).

```sh
lightcone cluster settings                            # list
lightcone cluster settings keyspaces.keep_ms=7d       # change
lightcone cluster settings keyspaces.keep_ms=default  # reset
```

Changes take effect immediately. If any value is invalid, nothing changes.

Durations and sizes accept [units](configuration.md#units). JSON output always has bare numbers.
"""
CLUSTER_NOTES = """
`catalog.grow_after_ms` does not apply when the catalog needs the node to survive the loss of a zone or region,
or while a voter is removed or has been down for `catalog.replace_after_ms`.
"""


def generate() -> Pages:
    settings = c_table("node")
    # Where a setting has a range, its units show the type.
    node = table(COLUMNS, ((f"`{name}`", (bounds or kind).removeprefix("a "), f"`{default}`" if default else "unset", text)
                           for name, kind, default, bounds, _, text in settings))
    *others, last = (f"`{name}`" for name, *_, reloadable, _ in settings if reloadable == "yes")
    notes = NODE_NOTES.format(reloadable=f"{', '.join(others)} and {last}")
    cluster = table(COLUMNS, ((f"`{name}`", bounds, f"`{default}`", sentence(text)) for name, _, default, bounds, text in c_table("cluster")))
    return {"configuration.md": page("api/node/config_schema.c", "Configuration", NODE_INTRO, node, notes),
            "cluster-settings.md": page("controlplane/catalog/catalog_settings.c", "Cluster settings", CLUSTER_INTRO, cluster, CLUSTER_NOTES)}
