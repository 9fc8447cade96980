# SPDX-License-Identifier: Apache-2.0
"""The references of node settings and cluster settings."""
from page_kit import Pages, c_table, page, sentence, table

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
  logs `config.suspicious`. Quote a word to confirm it, as in `region: "no"`.

`lightconed --set KEY=VALUE` overrides the file and can be repeated. With `--set`, the file is optional. Separate the
addresses of `join` with commas.

## Units

| Type | Units | A bare number means |
|---|---|---|
| duration | `us`, `ms`, `s`, `m`, `h`, `d`, as in `1.5s` or `1h30m` | milliseconds |
| size | `B`, `KiB`, `MiB`, `GiB`, `TiB`; `kB`, `MB`, `GB`, `TB` (powers of 1000) | MiB if the name ends in `_mb`, otherwise bytes |

Values are never rounded, so an `_mb` setting accepts `64MiB` but not `64MB`. Binaries that support only cluster version
10 or lower reject units in the file. Keep bare numbers for as long as you might roll back to one.

## Settings
"""
NODE_NOTES = """
For background, see [TLS](../how-to/tls.md), [access control](../how-to/access-control.md),
[disks and write throttling](../how-to/disks.md), [clock problems](../OPERATIONS.md#clockoff) and
[logs](logs.md).

## Reloading

SIGHUP (`systemctl reload lightcone`) applies the reloadable settings. It also rereads the certificates and
reopens `audit.file`. Any other change requires a restart, and every reload logs `config.restart_required` for that
setting until then. If the file is invalid, the node keeps its settings and logs `daemon.reload_failed`.

## Listen addresses

At startup the node logs each socket's bound address: `daemon.rpc.listening` for `listen.rpc`, and so on.
`lightcone node list` shows the advertised addresses instead.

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

Changes take effect immediately, without a restart. If any value is invalid, nothing changes. After upgrading from
release 0.1, [finalize the upgrade](../how-to/upgrade.md) before changing a setting.

Durations and sizes accept [units](configuration.md#units). JSON output always has bare numbers.
"""
CLUSTER_NOTES = """
`catalog.grow_after_ms` does not apply when the catalog needs the node to survive the loss of a zone or region,
or while a voter is removed or has been down for `catalog.replace_after_ms`.

For background, see [scaling](../how-to/scaling.md), [placement](../how-to/placement.md) and
[access control](../how-to/access-control.md).
"""


def generate() -> Pages:
    node = table(("Setting", "Type", "Default", "Range", "Reloadable", "Description"),
                 ((f"`{name}`", kind.removeprefix("a "), f"`{default}`" if default else "unset", *rest)
                  for name, kind, default, *rest in c_table("node")))
    cluster = table(("Setting", "Type", "Default", "Range", "Description"),
                    ((f"`{name}`", kind, f"`{default}`", bounds, sentence(text)) for name, kind, default, bounds, text in c_table("cluster")))
    return {"configuration.md": page("api/node/config_schema.c", "Configuration", NODE_INTRO, node, NODE_NOTES),
            "cluster-settings.md": page("controlplane/catalog/catalog_settings.c", "Cluster settings", CLUSTER_INTRO, cluster, CLUSTER_NOTES)}
