/**
 * Parsers for the fields of the member's messages about the pooler. The parsed values are written into
 * PgBouncer's configuration files.
 */

import {
  flag,
  listOf,
  multilineText,
  nullable,
  object,
  oneOf,
  optional,
  record,
  text,
  texts,
  upstream,
  wholeNumber,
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
  ms: wholeNumber,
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
  host: object({
    program: nullable(text),
    listen: object({ host: text, port: wholeNumber }),
    advertise: text,
  }),
  spec: object({
    mode: oneOf(POOL_MODES),
    roles: optional(pooledRoles),
    poolSize: wholeNumber,
    reserve: optional(wholeNumber),
    maxClients: wholeNumber,
    pauseTimeoutMs: wholeNumber,
    reset: (value) => (typeof value === "boolean" ? value : undefined),
    keepPrepared: flag,
    readFallback: optional(oneOf(["none"])),
  }),
  primary: pooledServer,
  standby: pooledServer,
  resets: flag,
  isReadOnly: flag,
  marksFence: flag,
  avoidsNames: flag,
  patienceMs: optional(wholeNumber),
  servers: listOf(pooledServer),
  peers: optional(
    object({
      ownId: wholeNumber,
      others: listOf(object({ id: wholeNumber, host: text, port: wholeNumber })),
    }),
  ),
  rulesRevision: nullable(wholeNumber),
  generation: optional(wholeNumber),
  clusterId: optional(text),
  hasLaterPooler: flag,
  othersHaveNoReaders: flag,
  access: object({
    password: text,
    certificatePem: multilineText,
    privateKeyPem: multilineText,
    caPem: nullable(multilineText),
    namelessCaPem: optional(multilineText),
    shownId: text,
    needsTls13: flag,
    primaryRules: pooledRules,
    standbyRules: pooledRules,
    byGroups: optional(object({ primaryRules: pooledRules, standbyRules: pooledRules })),
  }),
});
