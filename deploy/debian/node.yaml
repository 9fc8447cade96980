# Node configuration. For all settings, see /usr/share/doc/lightcone/reference/configuration.md.
# By default, the node listens on loopback and waits for `lightcone cluster init`.
data_dir: /var/lib/lightcone
listen:
  peer: 127.0.0.1:7400
  rpc: 127.0.0.1:7401
#  http: 127.0.0.1:7399

# For a multi-node cluster, listen on this machine's address and list the seed nodes.
#join:
#  - n1.example:7400
#  - n2.example:7400
#  - n3.example:7400
#region: eu-north
#zone: a

# To use a large machine, run several nodes on it: set their number, restart lightcone, and enable
# lightcone@2, lightcone@3 and so on. See /usr/share/doc/lightcone/how-to/several-nodes.md.
#nodes_per_host: 4

# Non-loopback addresses require TLS, which also enables access control.
# See /usr/share/doc/lightcone/how-to/tls.md.
# Install the certificates with: install -m 640 -g lightcone certs/n1/* /etc/lightcone/tls
#tls:
#  dir: /etc/lightcone/tls

# Audit events go to the systemd journal unless you set a file.
#audit:
#  file: /var/log/lightcone/audit.log
