# The configuration of the development node. dev.sh sets the variables that have no default.
version: 1
node:
  name: n1
  data_dir: /var/lib/ringfort
cluster:
  name: dev
  seeds: ["127.0.0.1:7444"]
  gossip_interval: 100ms # a new cluster forms after two intervals
listen:
  client: "${DEV_LISTEN}"
  peer: "127.0.0.1:7444"
advertise:
  client: "${RINGFORT_HOST:-localhost}:7443"
tls:
  ca: "${DEV_FILES}/ca.crt"
  cert: "${DEV_FILES}/node.crt"
  key: "${DEV_FILES}/node.key"
  crl: "${DEV_FILES}/crl.pem"
auth:
  tokens_file: "${DEV_FILES}/tokens.yaml"
tables_dir: "${DEV_FILES}/tables.d"
storage:
  change_log: 256MiB
