import type { HostPort } from "./host-port.ts";

export type ValueType = "string" | "integer" | "boolean" | "list";

/**
 * All keys of the configuration file, with the types of their values. A key in a section is written
 * `section.key`, and no name contains another dot.
 */
export const KEYS: Readonly<Record<string, ValueType>> = {
  name: "string",
  "data-dir": "string",
  init: "string",
  "cluster.name": "string",
  "cluster.members": "list",
  "cluster.size": "integer",
  "cluster.secret": "string",
  "cluster.backup": "string",
  "cluster.spec-file": "string",
  "api.listen": "string",
  "api.advertise": "string",
  "api.certificate-file": "string",
  "api.key-file": "string",
  "api.certificate-listen": "string",
  "api.health-listen": "string",
  "peer.listen": "string",
  "peer.advertise": "string",
  "postgres.bin-dir": "string",
  "postgres.data-dir": "string",
  "postgres.wal-disk": "string",
  "postgres.backup-dir": "string",
  "postgres.listen": "string",
  "postgres.advertise": "string",
  "postgres.certificate-names": "list",
  "postgres.certificate-file": "string",
  "postgres.key-file": "string",
  "postgres.client-ca-file": "string",
  "postgres.client-crl-file": "string",
  "postgres.socket-dir": "string",
  "postgres.user": "string",
  "backup.tool": "string",
  "backup.wal-dir": "string",
  "backup.stanza": "string",
  "backup.program": "string",
  "backup.config-file": "string",
  "backup.repository": "integer",
  "backup.rehearsal-dir": "string",
  "pooler.enabled": "boolean",
  "pooler.listen": "string",
  "pooler.advertise": "string",
  "pooler.program": "string",
  "pooler.first-mode": "string",
  "kubernetes.pod-ip": "string",
  "kubernetes.primary-service": "string",
  "kubernetes.standby-service": "string",
  "kubernetes.wanted-secret": "string",
  "site.use-proxy": "boolean",
  "supervisor.socket": "string",
  "watchdog.mode": "string",
  "watchdog.device": "string",
  "hooks.on-role-change": "string",
  "hooks.before-switchover": "string",
  "hooks.after-switchover": "string",
  "hooks.after-failover": "string",
  "hooks.on-event": "string",
  "hooks.timeout-seconds": "integer",
  "hooks.attempts": "integer",
  "notify.webhook-url": "string",
  "notify.webhook-secret-file": "string",
  "notify.webhook-ca-file": "string",
  "notify.events": "list",
  "notify.min-severity": "string",
  "audit.syslog": "string",
  "audit.syslog-facility": "string",
  "audit.syslog-ca-file": "string",
  "tags.witness": "boolean",
  "tags.failover-priority": "integer",
  "tags.no-failover": "boolean",
  "tags.no-sync": "boolean",
  "tags.clone-source": "boolean",
  "tags.zone": "string",
  "tags.no-load-balance": "boolean",
  "tags.custom": "string",
};

export const SECTIONS = [
  ...new Set(Object.keys(KEYS).flatMap((key) => (key.includes(".") ? [key.split(".")[0] ?? ""] : []))),
];

/**
 * Typed access to the keys of the configuration. `fail` records a problem and does not throw, so that one run
 * reports all problems.
 */
export interface ConfigKeyReader {
  text(key: string): string | null;
  number(key: string, fallback: number): number;
  list(key: string): readonly string[];
  flag(key: string, fallback: boolean): boolean;
  hostPort(key: string, example: string): HostPort | null;
  path(key: string, fallback: string): string;
  fail(key: string, sentence: string): void;
}
