# SPDX-License-Identifier: Apache-2.0
# Scrapes the three nodes of `lightcone dev up`. For another cluster, list the listen.http address of each node.
# Further nodes on a machine add 10 to the port, as in m1:7399, m1:7409 and m1:7419.
# The rule NodeDown expects the job to be called lightcone.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: lightcone
    static_configs:
      - targets: ["127.0.0.1:7601", "127.0.0.1:7602", "127.0.0.1:7603"]
