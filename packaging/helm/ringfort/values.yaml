image:
  # Required: where you have pushed the image of packaging/Containerfile.
  repository: ""
  # Default: the chart's appVersion. Put a tag or a name in quotes if it looks like a number: YAML reads 1.0 as 1, and 010 as 8.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Required: the name that you gave to `ringfort init`.
cluster: ""
# The Secret with ca.crt, crl.pem, tokens.yaml, and POD.crt and POD.key for each pod. Default: the name of the release.
secret: ""
# The number of nodes: at least the replication factor of every table. An added pod gets data only through `ringfort cluster join`.
replicas: 3

# For a cluster in several regions, install one release in each, with names of their own and certificates from one `ringfort init` (docs/regions.md).
# A node keeps the region of its first start. Default: main.
region: ""
# Peer addresses (HOST:7444) in the other regions: of all their pods for a new cluster, and of any members for a region that is added later.
seeds: []
# The suffix after POD.RELEASE-nodes.NAMESPACE.svc in the names under which all regions reach a pod, such as the DNS domain of this Kubernetes cluster.
# The certificates must have these names.
domain: ""

# The zone of each pod is its rack. Kubernetes tells a pod its zone from release 1.35 on. With false, all pods are in one rack.
# A node keeps the rack of its first start, so choose before you install.
racksFromZones: true
# No two pods run on one machine. Set it to false to try the chart on a single one.
onePerMachine: true

storage:
  # It also holds the change log, which takes up to 1GiB unless config.storage.change_log says otherwise (docs/changes.md).
  size: 20Gi
  # Default: that of the Kubernetes cluster.
  className: ""

# Each pod gets a second volume, with the file /var/log/ringfort/audit.log (docs/access.md). Ship it from there.
# In an installed chart, a change of `enabled` takes further steps (docs/install.md).
audit:
  enabled: false
  # The tables whose reads and writes are audited, such as [cards, "user_*"].
  read: []
  write: []
  size: 10Gi
  # The node rotates the file, and keeps this many old ones, which are sized to fill at most 90% of the volume.
  # With 0, it deletes none: remove files once they are shipped, because a node rejects audited requests when the volume is full.
  keepFiles: 0

resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

service:
  type: ClusterIP
  annotations: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []

# Further settings of the nodes (docs/configuration.md). A change restarts the pods, one after another.
config:
  limits:
    # A pod that is stopping keeps serving until the Service has removed it.
    drain_delay: 5s

# The tables of a new cluster. Later, use `ringfort table apply`. Helm sorts a table's `regions` by name.
tables:
  default:
    replication: {"n": 3}

# A CronJob that takes a backup and then deletes the old ones (docs/backup.md).
backup:
  enabled: false
  schedule: "0 2 * * *"
  keep: 14d
  # A backup that takes longer is stopped, so that the next run can start and resume it.
  deadlineSeconds: 82800
  # Required: a Secret whose entry `token` is a token of a role with the permission `backup`.
  tokenSecret: ""
  # Backups go either to S3 or to a volume.
  s3:
    # s3://BUCKET/PREFIX
    url: ""
    # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and if needed AWS_REGION and AWS_ENDPOINT_URL.
    # The store's certificate must be from a public CA, or from the cluster's CA with AWS_CA_BUNDLE=/etc/backup/ca/ca.crt.
    secret: ""
  # For a web identity, which makes s3.secret optional: the name of an existing ServiceAccount, or the annotations of one that the chart
  # makes, such as {eks.amazonaws.com/role-arn: ARN}.
  serviceAccount:
    name: ""
    annotations: {}
  # An existing PersistentVolumeClaim. The repository is its directory `repository`.
  claim: ""
  # A Secret whose entry `key` encrypts the backups. Default: they are not encrypted.
  keySecret: ""
  # Further options of `ringfort backup create`, such as [--bandwidth, 20MiB/s].
  options: []
  # A second CronJob that archives the change logs, for point-in-time recovery (docs/recovery.md). Its pod may run at the same time as
  # that of the backup, so a `claim` must be ReadWriteMany.
  log:
    enabled: false
    schedule: "*/5 * * * *"
    # The period for which point-in-time recovery stays possible, such as 3d. Default: back to the oldest backup.
    keep: ""
    # Further options of `ringfort backup log`, such as [--exclude, cache].
    options: []
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 512Mi}
