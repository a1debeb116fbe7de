# A node's configuration. `ringfort config check FILE` finds every mistake before the server does.
version: 1
node:
  name: n1                        # unique; the certificate carries it: ringfort://prod/node/n1
  rack: r1
  data_dir: /var/lib/ringfort
cluster:
  name: prod
  seeds: ["10.0.0.1:7444", "10.0.0.2:7444", "10.0.0.3:7444"]   # contacted at the first start
listen:
  client: "*:7443"                # HTTPS, at all addresses in IPv4 and IPv6
  peer: "10.0.0.1:7444"           # mutual TLS
tls:
  ca: ca.crt
  cert: n1.crt
  key: n1.key
  crl: crl.pem                    # without it, the node accepts revoked certificates
auth:
  tokens_file: tokens.yaml        # to run without authentication, write `auth: none`
storage:
  change_log: 1GiB                # write-ahead log retained for the change feed and point-in-time recovery; 0 disables both
limits:
  idempotency_window: 15m         # how long a retry with the same Idempotency-Key counts as the same write
# audit:                          # the audit log records who read or changed what
#   file: /var/log/ringfort/audit.log
#   read: [cards]
#   write: [cards, "user_*"]
plugins:
  dir: /usr/lib/ringfort/plugins
tables_dir: tables.d
