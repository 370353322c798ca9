/**
 * The groups of endpoints in the OpenAPI document, with their descriptions, in the order in which users need
 * them.
 */
export const ENDPOINT_GROUPS = {
  cluster:
    "The state of the cluster: its primary and standbys, problems and their reasons, and the replication mode",
  failover: "Switchover and failover, predictions for the loss of hosts, and the failover history",
  members: "Add, change, restart, rebuild and remove members",
  postgres: "PostgreSQL's parameters, restarts for pending changes, and major version upgrades",
  pooler:
    "The connection pooler: PgBouncer on the members' hosts, which holds clients while the primary changes",
  replication:
    "Logical replication: publications for other servers, subscriptions to them, and where consumers continue after a failover",
  site: "Standby clusters for disaster recovery: replication from a remote primary, site switchover (handover) and promotion",
  backups: "Backups, retention, restore tests and point-in-time recovery (PITR)",
  spec: "The desired state of the cluster in one document, with versions, authors, reasons and rollback",
  connections: "The `pg_hba.conf` rules and user name maps, and which rule matches a connection",
  roles: "Managed PostgreSQL roles, their passwords and their certificates",
  databases: "Managed databases, schemas, extensions and privileges",
  "break-glass": "Temporary superuser access for a person",
  "api-access": "Who may use this API: tokens, single sign-on, client certificates",
  console: "Sign in to and out of the web console at `/console`",
  operations: "Long-running operations, events and the audit trail",
  certificates: "The cluster's certificate authority, which clients trust, and its replacement",
  setup: "Create a cluster and add members. `guacamole form` and `guacamole join` use these",
  health: "Health checks for load balancers and monitoring, on the same paths as Patroni's",
} as const;

export type EndpointGroup = keyof typeof ENDPOINT_GROUPS;
