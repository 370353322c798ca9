/** `guacamole demo` on a machine that has PgBouncer. */

import { expect, test } from "bun:test";
import { cpSync } from "node:fs";
import { dirname, join } from "node:path";
import { newestPostgres } from "../../support/cluster-life.ts";
import { useDemoHome } from "../../support/demo-home.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const noPgBouncer = whyNoPgBouncer();
const { home, demo } = useDemoHome();

test.skipIf(noPgBouncer !== null)(
  `with PgBouncer no client notices a switchover, and --keep leaves a pooler to connect to${noPgBouncer === null ? "" : ` (${noPgBouncer})`}`,
  async () => {
    const { binDirectory } = newestPostgres();
    cpSync(dirname(pgBouncerProgram()), join(home, "pgbouncer"), { recursive: true });
    const options = [
      "--keep",
      "--seconds=1",
      "--pgbouncer=../pgbouncer/pgbouncer",
      "--bin-dir",
      binDirectory,
    ];
    const { exitCode, stdout, stderr } = await demo({}, ...options);
    const printed = (name: string) => new RegExp(`^ {2}${name} +(.+)$`, "m").exec(stdout)?.[1] ?? "";
    const [, uri = "", password = ""] = /^(\S+) \(password (\S+)\)$/.exec(printed("pooler")) ?? [];
    try {
      expect(stderr).toBe("");
      expect(stdout).toMatch(
        /^demo: failovers=2 .* lost=0 rejoined=2 switchover_errors=0 switchover_wait_ms=\d+$/m,
      );
      expect(exitCode).toBe(0);
      const psql = [join(binDirectory, "psql"), "-XAtc", "SELECT pg_is_in_recovery()", uri];
      const asked = Bun.spawnSync(psql, { env: { ...bareEnvironment(), PGPASSWORD: password } });
      expect(`${asked.stdout}${asked.stderr}`).toBe("f\n");
      const another = Bun.spawnSync(["sh", "-c", printed(wording("new-link"))], { env: bareEnvironment() });
      for (const line of [printed("console"), another.stdout.toString()]) {
        const [, page, code] = /^(\S+)#code=(\S+)/.exec(line) ?? [];
        const signedIn = await fetch(new URL("/v1/console/links/redeem", page), {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ code }),
          tls: { ca: await Bun.file(printed("CA")).text() },
        });
        expect(await signedIn.json()).toMatchObject({ scope: "operator" });
      }
    } finally {
      Bun.spawnSync(["sh", "-c", printed(wording("stop-it-kill-sleep-rm"))]);
    }
    expect(Bun.spawnSync([join(binDirectory, "pg_isready"), "-d", uri]).success).toBe(false);
  },
);
