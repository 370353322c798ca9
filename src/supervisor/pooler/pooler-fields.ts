/** Readers for the questions about the pooler. Their values become lines of PgBouncer's files. */
import type { PooledServer, PoolerPause, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { POOLED_METHODS, POOLED_TYPES } from "../../cluster/pooler/pooler-access.ts";
import { POOL_MODES } from "../../cluster/pooler/pooler-spec.ts";
import { flag, nullable, object, optional, text, texts, upstream, whole } from "../socket/fields.ts";

/** A member's PostgreSQL. */
export function pooledServer(value: unknown, name: string): PooledServer {
  return { ...upstream(value, name), ...object({ member: text })(value, name) };
}

export const poolerPause: (value: unknown, name: string) => PoolerPause = object({
  id: text,
  ms: whole,
  isPlanned: flag,
});

const pooledRules = listOf(
  object({
    type: oneOf(POOLED_TYPES),
    databases: nullable(texts),
    isSameUser: flag,
    users: nullable(texts),
    address: text,
    method: oneOf(POOLED_METHODS),
  }),
);

export const poolerSettings: (value: unknown, name: string) => PoolerSettings = object({
  host: object({ program: nullable(text), listen: object({ host: text, port: whole }), advertise: text }),
  spec: object({ mode: oneOf(POOL_MODES), poolSize: whole, maxClients: whole, pauseTimeoutMs: whole }),
  primary: pooledServer,
  standby: pooledServer,
  isReadOnly: flag,
  patienceMs: optional(whole),
  servers: listOf(pooledServer),
  rulesRevision: nullable(whole),
  access: object({
    password: text,
    certificatePem: text,
    privateKeyPem: text,
    caPem: nullable(text),
    shownId: text,
    needsTls13: flag,
    primaryRules: pooledRules,
    standbyRules: pooledRules,
  }),
});

function oneOf<Value extends string>(values: readonly Value[]) {
  return (value: unknown, name: string): Value => {
    const found = values.find((each) => each === value);
    if (found === undefined) throw new Error(`${name} must be one of ${values.join(", ")}`);
    return found;
  };
}

function listOf<Value>(read: (value: unknown, name: string) => Value) {
  return (value: unknown, name: string): readonly Value[] => {
    if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
    return value.map((each) => read(each, name));
  };
}
