# The configuration of this node. /usr/share/doc/lightcone/OPERATIONS.md has all keys.
# As it stands, the node listens on loopback and waits for `lightcone cluster init`.
data_dir: /var/lib/lightcone
listen:
  peer: 127.0.0.1:7400
  rpc: 127.0.0.1:7401
#  http: 127.0.0.1:7399

# For a cluster of several machines, listen on this machine's address and name the first nodes.
# Nothing is encrypted or authenticated, so the network must be one that you trust.
#insecure: true
#join:
#  - n1.example:7400
#  - n2.example:7400
#  - n3.example:7400
#region: eu-north
#zone: a
