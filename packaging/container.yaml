# The configuration of a node in a container. RINGFORT_FILES is the node's folder from `ringfort init`.
version: 1
node:
  name: "${RINGFORT_NODE}"
  region: "${RINGFORT_REGION:-main}"
  rack: "${RINGFORT_RACK:-r1}"
  data_dir: /var/lib/ringfort
  threads: ${RINGFORT_THREADS:-0}
cluster:
  name: "${RINGFORT_CLUSTER}"
  seeds: ${RINGFORT_SEEDS}
listen:
  client: "*:7443"
  peer: "*:7444"
advertise:
  client: "${RINGFORT_HOST}:7443"
  peer: "${RINGFORT_HOST}:7444"
tls:
  ca: "${RINGFORT_FILES:-/etc/ringfort}/ca.crt"
  cert: "${RINGFORT_FILES:-/etc/ringfort}/node.crt"
  key: "${RINGFORT_FILES:-/etc/ringfort}/node.key"
  crl: "${RINGFORT_FILES:-/etc/ringfort}/crl.pem"
auth:
  tokens_file: "${RINGFORT_FILES:-/etc/ringfort}/tokens.yaml"
tables_dir: "${RINGFORT_FILES:-/etc/ringfort}/tables.d"
storage:
  change_log: ${RINGFORT_CHANGE_LOG:-1GiB}
limits:
  drain_delay: ${RINGFORT_DRAIN_DELAY:-0}
log:
  level: ${RINGFORT_LOG_LEVEL:-info}
audit:
  file: "${RINGFORT_AUDIT_FILE:-}"
  read: "${RINGFORT_AUDIT_READ:-}"
  write: "${RINGFORT_AUDIT_WRITE:-}"
plugins:
  allow_io: ${RINGFORT_ALLOW_IO:-false}
