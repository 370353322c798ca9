/** What sets passwords is written down by no extension, although it writes down everybody else's statements. */
import { beforeAll, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { SCRAM_SALT_BYTES, scramVerifier } from "../../../src/base/scram.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";

const OURS = /SCRAM-SHA-256|ROLE "quiet"/;

/** Debian has it for its own PostgreSQL alone (postgresql-15-pgaudit), npm for none. */
const hasAuditOf = ({ binDirectory }: Installation): boolean =>
  existsSync(join(binDirectory, "../lib/pgaudit.so"));

function settingsOf(installation: Installation) {
  const hasAudit = hasAuditOf(installation);
  return {
    parameters: {
      shared_preload_libraries: `pg_stat_statements,auto_explain${hasAudit ? ",pgaudit" : ""}`,
      ...(hasAudit ? { "pgaudit.log": "all", "pgaudit.log_parameter": "on" } : {}),
      "pg_stat_statements.track": "all",
      "pg_stat_statements.track_utility": "on",
      "auto_explain.log_min_duration": "0",
    },
  };
}

describePrimary((primary) => {
  const hasAudit = hasAuditOf(primary.installation);

  beforeAll(() => {
    primary.server.sql("CREATE EXTENSION pg_stat_statements");
  });

  test(`pg_stat_statements, auto_explain${hasAudit ? " and pgaudit" : ""} see passwords that others set, and none that guacamole sets`, async () => {
    const salt = crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES));
    const password = await scramVerifier("x", salt);
    const make = { kind: "create-role", role: "quiet", attributes: { login: true, password } } as const;
    const alter = { kind: "alter-role", role: "quiet", attributes: { password } } as const;
    const results = await primary.catalog.run([make, alter, make]);
    expect(results.map((each) => each?.message ?? null)).toEqual([null, null, 'role "quiet" already exists']);
    await primary.catalog.read();
    await primary.catalog.readFingerprint();
    primary.server.sql("CREATE ROLE loud PASSWORD 'seen-by-all'");
    primary.server.sql("SELECT 'somebody else'::text");
    const seen = primary.server.sql("SELECT query FROM pg_stat_statements");
    expect(seen).toMatch(/CREATE ROLE loud/);
    expect(OURS.test(seen)).toBe(false);
    const log = readFileSync(primary.server.paths.postgresLogFile, "utf8");
    expect(log.includes("somebody else")).toBe(true);
    expect(/AUDIT: SESSION.*CREATE ROLE loud/.test(log)).toBe(hasAudit);
    expect(OURS.test(log)).toBe(false);
    const texts = join(primary.server.paths.dataDirectory, "pg_stat_tmp");
    const files = existsSync(texts)
      ? readdirSync(texts).map((name) => readFileSync(join(texts, name), "latin1"))
      : [];
    expect(files.filter((text) => text.includes(password.slice(0, 60)))).toEqual([]);
  });
}, settingsOf);
