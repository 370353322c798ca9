/** The spec's section `pooler`: how every host's PgBouncer pools (`roadmap/0023-pooler.md`). */
import type { DeclaredSpec } from "../roles/declared.ts";
import { loginName } from "../roles/login-pair.ts";

export const POOL_MODES = ["transaction", "session"] as const;
/** For how long a client keeps a server connection. */
export type PoolMode = (typeof POOL_MODES)[number];

/** The settings of one role. At least one field is there. */
export interface PooledRole {
  /** Absent: the cluster's. Only a name that fits `WRITABLE_NAME` has one. */
  readonly mode?: PoolMode;
  /** It may log in through the poolers although it is powerful. */
  readonly admit?: true;
}

export interface PoolerSpec {
  /** Of the roles that have none of their own. */
  readonly mode: PoolMode;
  /** Somebody has chosen `transaction`, which is otherwise only the default. Never beside `session`, which is always a choice. */
  readonly isChosen?: true;
  /** By name. Never empty. */
  readonly roles?: Readonly<Record<string, PooledRole>>;
  /** Server connections of one host, for each pair of database name and role with transaction pooling. */
  readonly poolSize: number;
  /** Connections of a server that the poolers leave to direct clients and members. Absent: as `budgetOf` says. */
  readonly reserve?: number;
  /** Client connections of one host. */
  readonly maxClients: number;
  /** How long a planned change waits for running transactions, while new ones are held. */
  readonly pauseTimeoutMs: number;
  /** In transaction mode a server connection is reset after each transaction. Absent: as `resetsByDefault` says. */
  readonly reset?: boolean;
  /** `NAME_ro` is refused while no standby serves. Absent: it leads to the primary then. */
  readonly readFallback?: "none";
}

export const DEFAULT_POOLER: PoolerSpec = {
  mode: "transaction",
  poolSize: 20,
  maxClients: 1_000,
  pauseTimeoutMs: 2_000,
};

/** Any member can become primary, so each must know the pooler's role and rules. */
export const POOLER_FEATURE_LEVEL = 6;

/** From this level on the section has `isChosen`, `roles` and `reserve`. */
export const CHOICE_FEATURE_LEVEL = 7;

export const PAUSE_TIMEOUT_MS_MAX = 30_000;

/** The section, or its defaults. */
export function poolerOf(spec: { readonly pooler?: PoolerSpec }): PoolerSpec {
  return spec.pooler ?? DEFAULT_POOLER;
}

/** The role's own settings. A role may be called like a property of every object. */
export function pooledRoleOf({ roles = {} }: PoolerSpec, role: string): PooledRole {
  return (Object.hasOwn(roles, role) ? roles[role] : undefined) ?? {};
}

/** The mode in which the role's clients are pooled. */
export function modeOf(spec: PoolerSpec, role: string): PoolMode {
  return pooledRoleOf(spec, role).mode ?? spec.mode;
}

/** Whether somebody has chosen the cluster's mode or, with `role`, the mode which that role has. */
export function isModeChosen(spec: PoolerSpec, role?: string): boolean {
  if (role !== undefined && pooledRoleOf(spec, role).mode !== undefined) return true;
  return spec.mode === "session" || spec.isChosen === true;
}

/** The roles with a mode of their own, by name. */
export function ownModesOf({ roles = {} }: PoolerSpec): readonly (readonly [role: string, mode: PoolMode])[] {
  return Object.keys(roles)
    .sort()
    .flatMap((role) => (roles[role]?.mode === undefined ? [] : [[role, roles[role].mode] as const]));
}

type PooledSpec = { readonly pooler?: PoolerSpec; readonly declared?: DeclaredSpec };

/** The section by the names under which clients log in: the two logins of a role whose password is rotated have that role's mode. */
export function byLoginOf(spec: PooledSpec): PoolerSpec {
  const pooler = poolerOf(spec);
  const inherited = ownModesOf(pooler)
    .filter(([role]) => spec.declared?.roles?.[role]?.logins !== undefined)
    .flatMap(([role, mode]) =>
      [loginName(role, "a"), loginName(role, "b")].map((name) => [
        name,
        { mode, ...pooledRoleOf(pooler, name) },
      ]),
    );
  return inherited.length === 0
    ? pooler
    : { ...pooler, roles: { ...pooler.roles, ...Object.fromEntries(inherited) } };
}

/** The section as supervisors are told it, and report it back. A choice alone changes no pooler, and older supervisors would drop it. */
export function poolingOf(spec: PooledSpec): PoolerSpec {
  const { isChosen, ...pooling } = byLoginOf(spec);
  return pooling;
}
