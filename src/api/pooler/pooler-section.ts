/** The spec's section `pooler`: mode and sizes of every host's PgBouncer. */
import { type Static, t } from "elysia";
import { formatDuration, parseDuration } from "../../base/duration.ts";
import { isSameJson } from "../../base/json-hash.ts";
import { DEFAULT_POOLER, PAUSE_TIMEOUT_MS_MAX, type PoolerSpec } from "../../cluster/pooler/pooler-spec.ts";
import { closed, ONE_LINE, orNull } from "../http/schema.ts";
import { contradiction, section } from "../spec/section.ts";

const PAUSE_TIMEOUT_MS_MIN = 100;

export const PoolerSpecSchema = t.Object(
  {
    mode: t.Optional(
      t.Union([t.Literal("transaction"), t.Literal("session")], {
        description: "For how long a client keeps a server connection. Default: transaction",
      }),
    ),
    poolSize: t.Optional(
      t.Integer({
        minimum: 1,
        maximum: 10_000,
        description: "Server connections of each host, for each pair of database name and role. Default: 20",
      }),
    ),
    maxClients: t.Optional(
      t.Integer({ minimum: 1, maximum: 100_000, description: "Clients of each host. Default: 1000" }),
    ),
    pauseTimeout: t.Optional(
      t.String({
        pattern: ONE_LINE,
        maxLength: 40,
        description:
          "How long a planned change waits for running transactions: from 100ms to 30s. Default: 2s",
      }),
    ),
  },
  { ...closed, title: "PoolerSpec", description: "How the hosts with `[pooler]` in their files pool" },
);
export type PoolerSpecBody = Static<typeof PoolerSpecSchema>;

export const pooler = section("pooler", {
  scope: "operator",
  schema: orNull(PoolerSpecSchema),
  show: describePoolerSpec,
  read: poolerSpecFrom,
});

export function describePoolerSpec({ pauseTimeoutMs, ...rest }: PoolerSpec): Required<PoolerSpecBody> {
  return { ...rest, pauseTimeout: formatDuration(pauseTimeoutMs) };
}

/** Null: the defaults. @throws {ApiProblem} 422 */
export function poolerSpecFrom({ pauseTimeout, ...rest }: PoolerSpecBody): PoolerSpec | null {
  const parsed = parseDuration(pauseTimeout ?? formatDuration(DEFAULT_POOLER.pauseTimeoutMs));
  if (!parsed.ok) throw contradiction("pooler.pauseTimeout", parsed.error);
  if (parsed.value < PAUSE_TIMEOUT_MS_MIN || parsed.value > PAUSE_TIMEOUT_MS_MAX)
    throw contradiction("pooler.pauseTimeout", "it must be from 100ms to 30s");
  const spec = { ...DEFAULT_POOLER, ...rest, pauseTimeoutMs: parsed.value };
  return isSameJson(spec, DEFAULT_POOLER) ? null : spec;
}
