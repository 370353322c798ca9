/** The spec's section `pooler`: how every host's PgBouncer pools (`roadmap/0023-pooler.md`). */

export const POOL_MODES = ["transaction", "session"] as const;

export interface PoolerSpec {
  /** For how long a client keeps a server connection. */
  readonly mode: (typeof POOL_MODES)[number];
  /** Server connections of one host, for each pair of database name and role. */
  readonly poolSize: number;
  /** Client connections of one host. */
  readonly maxClients: number;
  /** How long a planned change waits for running transactions, while new ones are held. */
  readonly pauseTimeoutMs: number;
}

export const DEFAULT_POOLER: PoolerSpec = {
  mode: "transaction",
  poolSize: 20,
  maxClients: 1_000,
  pauseTimeoutMs: 2_000,
};

/** Any member can become primary, so each must know the pooler's role and rules. */
export const POOLER_FEATURE_LEVEL = 6;

export const PAUSE_TIMEOUT_MS_MAX = 30_000;

/** The section, or its defaults. */
export function poolerOf(spec: { readonly pooler?: PoolerSpec }): PoolerSpec {
  return spec.pooler ?? DEFAULT_POOLER;
}
