/** The groups of the API's operations, in the order in which people need them. */
export const GROUPS = {
  cluster:
    "The state of the cluster: its primary and standbys, problems and their reasons, and the durability of commits",
  failover: "Change the primary, see what would happen if hosts were lost, and read the history of failovers",
  members: "Add, change, restart, rebuild and remove members",
  postgres: "PostgreSQL's parameters, restarts for pending changes, and the major upgrade",
  pooler: "PgBouncer on the members' hosts, which holds clients while the primary changes",
  replication:
    "Logical replication: publications for other servers, subscriptions to them, and where consumers continue after a failover",
  site: "A second site: a cluster that follows a primary elsewhere, the handover to it, and its promotion",
  backups: "Back up PostgreSQL's data, and restore it to an earlier time",
  spec: "All settings of the cluster in one document, with versions, authors, reasons and rollback",
  connections:
    "Who can connect to PostgreSQL, from where and how (`pg_hba.conf`), and which rule matches a connection",
  roles: "Declared PostgreSQL roles, their passwords and their certificates",
  databases: "Declared databases, schemas, extensions and privileges",
  "break-glass": "Temporary superuser access for a person",
  "api-access": "Who may use this API: tokens, single sign-on, client certificates",
  console: "Sign in to the web console at `/console`, and out",
  operations: "Long-running operations, events and the audit trail",
  certificates: "The cluster's certificate authority, which clients trust, and its replacement",
  setup: "Create a cluster and add members. `guacamole form` and `guacamole join` use these",
  health: "Checks for load balancers and monitoring, on the same paths as Patroni's",
} as const;

export type Group = keyof typeof GROUPS;
