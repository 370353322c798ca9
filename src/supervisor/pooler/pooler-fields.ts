/** Readers for the questions about the pooler. Their values become lines of PgBouncer's files. */
import type { PooledServer, PoolerPause, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { POOL_MODES, type PoolerSpec } from "../../cluster/pooler/pooler-spec.ts";
import { flag, nullable, object, text, upstream, whole } from "../socket/fields.ts";

/** A member's PostgreSQL. */
export function pooledServer(value: unknown, name: string): PooledServer {
  return { ...upstream(value, name), ...object({ member: text })(value, name) };
}

export const poolerPause: (value: unknown, name: string) => PoolerPause = object({
  id: text,
  ms: whole,
  isPlanned: flag,
});

export const poolerSettings: (value: unknown, name: string) => PoolerSettings = object({
  host: object({ program: nullable(text), listen: object({ host: text, port: whole }), advertise: text }),
  spec: object({ mode: poolMode, poolSize: whole, maxClients: whole, pauseTimeoutMs: whole }),
  primary: pooledServer,
  standby: pooledServer,
  servers: pooledServers,
  access: object({ password: text, loginDatabase: text }),
});

function poolMode(value: unknown, name: string): PoolerSpec["mode"] {
  const mode = POOL_MODES.find((each) => each === value);
  if (mode === undefined) throw new Error(`${name} must be one of ${POOL_MODES.join(", ")}`);
  return mode;
}

function pooledServers(value: unknown, name: string): readonly PooledServer[] {
  if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
  return value.map((each) => pooledServer(each, name));
}
