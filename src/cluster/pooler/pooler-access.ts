/** Who gets through a pooler, and how the pooler itself logs in (`roadmap/0016-threat-model.md`). */
import type { ClusterState } from "../state.ts";

/** The role that asks PostgreSQL for the clients' password hashes. */
export const POOLER_ROLE = "guacamole_pooler";

/** Where it asks. In any other database the owner could replace the function, and the pooler's sessions would be in somebody's way. */
export const POOLER_DATABASE = "guacamole_pooler";

/** A rule of which PgBouncer understands every part. Names are plain text. */
export interface PooledRule {
  readonly type: (typeof POOLED_TYPES)[number];
  /** Null: all. */
  readonly databases: readonly string[] | null;
  /** It is also for the database that is called like the role. */
  readonly isSameUser?: true;
  /** Null: all. */
  readonly users: readonly string[] | null;
  /** It is also for the members of these, and for each database that is called like a group of the role. Only in `byGroups`. */
  readonly groups?: readonly string[];
  readonly isSameRole?: true;
  /** `all`, or a CIDR range. */
  readonly address: string;
  /** `md5` takes either kind of stored password. */
  readonly method: (typeof POOLED_METHODS)[number];
}

export const POOLED_TYPES = ["host", "hostssl", "hostnossl"] as const;
export const POOLED_METHODS = ["scram-sha-256", "md5", "reject"] as const;

export type PoolerRules = Pick<PoolerAccess, "primaryRules" | "standbyRules">;

/** From this level on poolers match groups, and verify servers that show the owner's certificates. */
export const ACCESS_FEATURE_LEVEL = 7;

export interface PoolerAccess {
  /** These three are `POOLER_ROLE`'s. The certificate is shown on every connection to a server. */
  readonly password: string;
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  /** Servers and their names are verified by these CAs. Null: that would fail for one of them (`server-trust.ts`). */
  readonly caPem: string | null;
  /** Instead, they are verified by these without their names. Absent: not at all. */
  readonly namelessCaPem?: string;
  /** Changes with the certificates that this host's PostgreSQL shows and trusts. The pooler uses the same files. */
  readonly shownId: string;
  /** This host's PostgreSQL takes nothing older. Absent: it takes TLS 1.2. */
  readonly needsTls13?: true;
  /** Those of the two servers that it leads to. */
  readonly primaryRules: readonly PooledRule[];
  readonly standbyRules: readonly PooledRule[];
  /** In place of those two, which are stricter, for a supervisor that reads groups (`group-members.ts`). Absent: no rule has one. */
  readonly byGroups?: PoolerRules;
}

/** Then every PostgreSQL has the poolers' role and rules. */
export function hasPoolers({ members }: Pick<ClusterState, "members">): boolean {
  return members.some(({ hasPooler }) => hasPooler === true);
}

/** A site that follows cannot make the role itself. */
export function needsPoolerRole(state: Pick<ClusterState, "members" | "link">): boolean {
  return hasPoolers(state) || state.link?.other?.hasPoolers === true;
}
