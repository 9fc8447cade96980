# The configuration of this node. /usr/share/doc/lightcone/OPERATIONS.md has all keys.
# As it stands, the node listens on loopback and waits for `lightcone cluster init`.
data_dir: /var/lib/lightcone
listen:
  peer: 127.0.0.1:7400
  rpc: 127.0.0.1:7401
#  http: 127.0.0.1:7399

# For a cluster of several machines, listen on this machine's address and name the first nodes.
#join:
#  - n1.example:7400
#  - n2.example:7400
#  - n3.example:7400
#region: eu-north
#zone: a

# Beyond loopback a node needs TLS, which also turns users and grants on: see TLS.md beside OPERATIONS.md.
# Put its files in place with: install -m 640 -g lightcone certs/n1/* /etc/lightcone/tls
#tls:
#  dir: /etc/lightcone/tls
# Or, in a network that you trust, with nothing encrypted and every client an administrator:
#insecure: true

# Changes and refusals go into the journal, unless a file is named.
#audit:
#  file: /var/log/lightcone/audit.log
