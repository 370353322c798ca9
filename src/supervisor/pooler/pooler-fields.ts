/**
 * Parsers for the fields of the member's messages about the pooler. The parsed values are written into
 * PgBouncer's configuration files.
 */

import {
  flag,
  lines,
  listOf,
  nullable,
  object,
  oneOf,
  optional,
  record,
  text,
  texts,
  upstream,
  whole,
} from "../../cluster/messages/fields.ts";
import type { PooledServer, PoolerPause, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { POOLED_METHODS, POOLED_TYPES } from "../../cluster/pooler/pooler-access.ts";
import { POOL_MODES, type PooledRole } from "../../cluster/pooler/pooler-spec.ts";

/** Parses the address and the name of a member's PostgreSQL. */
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
    groups: optional(texts),
    isSameRole: flag,
    address: text,
    method: oneOf(POOLED_METHODS),
  }),
);

const pooledRole = object({ mode: optional(oneOf(POOL_MODES)), admit: flag });

function pooledRoles(value: unknown, name: string): Readonly<Record<string, PooledRole>> {
  const entries = Object.entries(record(value, name));
  return Object.fromEntries(entries.map(([role, each]) => [text(role, name), pooledRole(each, name)]));
}

export const poolerSettings: (value: unknown, name: string) => PoolerSettings = object({
  host: object({ program: nullable(text), listen: object({ host: text, port: whole }), advertise: text }),
  spec: object({
    mode: oneOf(POOL_MODES),
    roles: optional(pooledRoles),
    poolSize: whole,
    reserve: optional(whole),
    maxClients: whole,
    pauseTimeoutMs: whole,
    reset: (value) => (typeof value === "boolean" ? value : undefined),
    readFallback: optional(oneOf(["none"])),
  }),
  primary: pooledServer,
  standby: pooledServer,
  resets: flag,
  isReadOnly: flag,
  marksFence: flag,
  avoidsNames: flag,
  patienceMs: optional(whole),
  servers: listOf(pooledServer),
  peers: optional(object({ ownId: whole, others: listOf(object({ id: whole, host: text, port: whole })) })),
  rulesRevision: nullable(whole),
  generation: optional(whole),
  clusterId: optional(text),
  hasLaterPooler: flag,
  othersHaveNoReaders: flag,
  access: object({
    password: text,
    certificatePem: lines,
    privateKeyPem: lines,
    caPem: nullable(lines),
    namelessCaPem: optional(lines),
    shownId: text,
    needsTls13: flag,
    primaryRules: pooledRules,
    standbyRules: pooledRules,
    byGroups: optional(object({ primaryRules: pooledRules, standbyRules: pooledRules })),
  }),
});
