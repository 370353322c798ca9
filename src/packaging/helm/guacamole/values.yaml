# The Helm release name is the cluster's name. See docs/guide/kubernetes.md.

# Required: a Secret whose key cluster-secret holds the output of `openssl rand -hex 32`.
existingSecret: ""

# The number of members: 3 or more. Scaling down removes the members of the last pods, and keeps their volumes.
members: 3

# The spec (desired state), as for `guacamole apply`. It is applied before PostgreSQL first starts, and again after each change.
# `initialize` and `follow` (a standby cluster) apply only to a cluster without data. In `sites`, the release name selects the block.
# `initialize: {tune: oltp}` sizes a new cluster's parameters, and needs postgres.resources.limits.memory.
# WAL is archived with `backups: {archive: {directory: /backup/wal}}`, or with `stanza` for pgBackRest.
# Helm turns a key without a value into null, which removes things. In a spec that is text (`spec: |`), such a key is refused.
spec: {}

# A Secret for the spec's `{file: KEY}`: passwords, and the secret that links a standby cluster. Its keys are mounted in /etc/guacamole/secrets.
specSecret: ""
# Sets a role's or a subscription's password as soon as its key changes in that Secret. Otherwise it waits for the next change of the spec.
followSpecSecret: false

# Disaster recovery after a lost quorum: stops ALL pods, and creates a pod NAME-N-recover with the volume of each pod listed here.
recover: []

# Skips the hooks that fail on a refused spec or on a rollout that would lose the quorum. Like --no-hooks, for tools that lack that flag.
skipChecks: false

image:
  # `make image` builds REPOSITORY:TAG-sidecar and REPOSITORY:TAG-postgres.
  repository: guacamole
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# One volume per pod, for PostgreSQL's data and the member's own files. Kubernetes does not allow changing these values later.
storage:
  size: 10Gi
  # Empty: the default class.
  className: ""
  # With a size, each pod of a new cluster gets a second volume, for its WAL.
  wal:
    size: ""
    className: ""

postgres:
  resources:
    requests: { cpu: 500m, memory: 1Gi }
  # /dev/shm, for parallel queries and VACUUM. The part in use counts towards the container's memory.
  sharedMemory: 1Gi
  # archive_command and the backup tool run in this container.
  extraEnv: []
  extraVolumeMounts: []

member:
  # Do not set a CPU limit: a throttled member looks dead to the others.
  resources:
    requests: { cpu: 100m, memory: 384Mi }
  # Any key of guacamole.toml, such as GUACAMOLE_BACKUP_TOOL.
  extraEnv: []
  extraVolumeMounts: []

extraVolumes: []

service:
  type: ClusterIP
  annotations: {}
  # The IP family of the pods' first address: IPv4 or IPv6.
  ipFamily: IPv4

# The pods' ServiceAccount, which has the release's name. Annotations can bind it to a cloud's role, such as eks.amazonaws.com/role-arn.
serviceAccount:
  annotations: {}

# Extra names for PostgreSQL's certificate, in addition to the Services' names.
certificateNames: []
clusterDomain: cluster.local

spreading:
  # required: never two pods on a node. preferred: only if there are too few nodes.
  nodes: required
  # required, preferred or none.
  zones: preferred
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# One pod at a time may be evicted.
disruptionBudget:
  enabled: true

# The time for a pod's shutdown: running transactions get half of it, and PostgreSQL's shutdown checkpoint at least a third.
terminationGracePeriodSeconds: 180

# The connection pooler: PgBouncer in each pod, behind the Service NAME-pooler. A pod is not ready if its pooler fails while another works.
# It uses session pooling, unless spec.pooler chooses another mode: read docs/reference/pgbouncer.md first.
pooler:
  enabled: false

# A PodMonitor for the Prometheus Operator.
monitoring:
  enabled: false
  # A Secret with the keys token (with the health scope) and ca.crt. Empty: NAME-metrics.
  existingSecret: ""
  labels: {}
