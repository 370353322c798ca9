/** The spec's section `pooler`: mode and sizes of every host's PgBouncer. */

import { formatDuration, parseDuration } from "../../base/duration.ts";
import { isSameJson } from "../../base/json-hash.ts";
import { DEFAULT_POOLER, PAUSE_TIMEOUT_MS_MAX, type PoolerSpec } from "../../cluster/pooler/pooler-spec.ts";
import { orNull } from "../http/schema.ts";
import { contradiction, section } from "../spec/section.ts";
import { type PoolerSpecBody, PoolerSpecSchema } from "./pooler-documents.ts";

const PAUSE_TIMEOUT_MS_MIN = 100;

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
