# The release's name is the cluster's name. docs/kubernetes.md is the manual.

# Required: a Secret whose key cluster-secret has the output of `openssl rand -hex 32`.
existingSecret: ""

# 3 or more. With a smaller number than before, the members of the last pods are removed; their volumes stay.
members: 3

# The spec file, as for `guacamole apply`. It is applied before PostgreSQL first starts, and then once for each change.
# `initialize` and `follow` count only for a cluster without data. In `sites`, the release's name picks the block.
# WAL is archived with `backups: {archive: {directory: /backup/wal}}`, or with `stanza` for pgBackRest.
spec: {}

# A Secret for the spec's `{file: KEY}`: passwords, and the secret of a link. Its keys are files in /etc/guacamole/secrets.
specSecret: ""

# Only for a lost majority: stops ALL pods, and makes a pod NAME-N-recover with the volume of each pod that is listed here.
recover: []

# Without the hooks, in which a refused spec and a rollout that would take the majority fail. As --no-hooks, for tools that lack it.
skipChecks: false

image:
  # `make image` builds REPOSITORY:TAG-sidecar and REPOSITORY:TAG-postgres.
  repository: guacamole
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# One volume for each pod, with PostgreSQL's data and the member's own files. Kubernetes allows no later change of these values.
storage:
  size: 10Gi
  # Empty: the default class.
  className: ""

postgres:
  resources:
    requests: { cpu: 500m, memory: 1Gi }
  # /dev/shm, for parallel queries and VACUUM. What is used of it counts as the container's memory.
  sharedMemory: 1Gi
  # archive_command and the backup tool run in this container.
  extraEnv: []
  extraVolumeMounts: []

member:
  # Set no limit for the CPU: a member that is throttled looks dead.
  resources:
    requests: { cpu: 100m, memory: 256Mi }
  # Any key of guacamole.toml, such as GUACAMOLE_BACKUP_TOOL.
  extraEnv: []
  extraVolumeMounts: []

extraVolumes: []

service:
  type: ClusterIP
  annotations: {}
  # That of the pods' first address: IPv4 or IPv6.
  ipFamily: IPv4

# Besides the Services' names, for PostgreSQL's certificate.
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

# For the end of a pod: running transactions get half, and PostgreSQL's last checkpoint at least a third.
terminationGracePeriodSeconds: 180

# PgBouncer in each pod, behind the Service NAME-pooler. A pod whose pooler does not serve, while another does, is not ready.
pooler:
  enabled: false
  # The mode with which the poolers begin. session works with every driver, and a switchover ends its sessions. transaction keeps clients
  # connected, but PHP's and Perl's drivers then lose commits: read docs/pooler.md first.
  # Poolers that run keep their mode: change that with spec.pooler.mode.
  firstMode: session

# A PodMonitor for Prometheus' operator.
monitoring:
  enabled: false
  # A Secret with the keys token (of scope health) and ca.crt. Empty: NAME-metrics.
  existingSecret: ""
  labels: {}
