/** Each kind of `psql` session gets its answer from a standby with unusual defaults. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readExistingServer } from "../../src/postgres/adopt/existing-server.ts";
import { psql, type Session } from "../../src/postgres/psql.ts";
import { fetchTimelineHistory } from "../../src/postgres/replication/ask-primary.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { timeline } from "../support/situation.ts";
import { regex, wording } from "../support/wording/wording.ts";

const UNUSUAL = {
  default_transaction_isolation: "serializable",
  default_transaction_read_only: "on",
  statement_timeout: "200ms",
  search_path: "public, pg_catalog",
  datestyle: "German, DMY",
};
const SLOW_QUERY = "SELECT date '2020-01-02', current_setting('search_path') FROM pg_sleep(0.3)";

describe.each(postgresMajors().map((each) => [each.major, each] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let standby: TestServer;
    const socket = () => ({ directory: standby.socketDirectory, port: standby.port });
    const server = (database: string | null) => {
      return { ...standby.paths, host: "127.0.0.1", port: standby.port, applicationName: "test", database };
    };
    const ask = async (session: Session, script: string | readonly string[]) => {
      const asked = await psql({
        binDirectory: standby.binDirectory,
        session,
        script,
        deadlineMs: WAIT_MS_MAX,
      });
      return asked.ok ? asked.value.lines : asked.error;
    };

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      const primary = await farm.addPrimary("m1");
      await primary.probe.provision(WAIT_MS_MAX);
      standby = await farm.add("m2");
      await farm.installCertificates(standby);
      await standby.follow(primary, epoch(1));
      await standby.ask({
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(1),
        timelines: [],
        source: primary.upstream,
        replace: null,
      });
      await standby.ask({ kind: "start", epoch: epoch(1) });
      await standby.isStreaming();
      const changes = Object.entries(UNUSUAL).map(([name, value]) =>
        name === "search_path"
          ? `ALTER SYSTEM SET ${name} = ${value}`
          : `ALTER SYSTEM SET ${name} = '${value}'`,
      );
      const session = { kind: "superuser", socket: socket() } as const;
      expect(await ask(session, [...changes, "SELECT pg_reload_conf()"])).toEqual(["t"]);
      while (String(await ask({ ...session, settings: {} }, "SHOW statement_timeout")) !== "200ms")
        await Bun.sleep(50);
    });
    afterAll(() => farm.remove());

    test("the superuser and a guest have their own settings", async () => {
      expect(await ask({ kind: "superuser", socket: socket() }, SLOW_QUERY)).toEqual([
        "2020-01-02|pg_catalog",
      ]);
      expect(await ask({ kind: "guest", server: server("postgres") }, [SLOW_QUERY])).toEqual([
        "2020-01-02|pg_catalog",
      ]);
    });

    test("a replication session is shown the server's settings", async () => {
      const script = ["IDENTIFY_SYSTEM", "SHOW default_transaction_isolation"];
      expect(await ask({ kind: "replication", server: server(null) }, script)).toEqual([
        expect.stringMatching(/^\d+\|/),
        "serializable",
      ]);
    });

    test("the pooler's session is as its clients' are", async () => {
      const login = { PGHOST: standby.socketDirectory, PGPORT: String(standby.port), PGUSER: "postgres" };
      expect(await ask({ kind: "pooler", login }, ["SHOW default_transaction_read_only"])).toEqual(["on"]);
    });

    test.each([[["SELECT 1", "SELECT 1/0", "SELECT 2"]], ["SELECT 1; SELECT 1/0; SELECT 2"]])(
      "the first error ends %j",
      async (script) => {
        const failure = { lines: ["1"], why: "ERROR: division by zero" };
        expect(await ask({ kind: "superuser", socket: socket() }, script)).toMatchObject(failure);
      },
    );

    test("a history of 2,000 timelines is fetched whole", async () => {
      const lines = Array.from(
        { length: 1_999 },
        (_, at) => `${at + 1}\t0/100\tno recovery target specified\n`,
      );
      const file = join(standby.paths.dataDirectory, "pg_wal", "000007D0.history");
      writeFileSync(file, lines.join("\n"), { mode: 0o644 });
      const signal = AbortSignal.timeout(WAIT_MS_MAX);
      const fetched = await fetchTimelineHistory(standby.binDirectory, server(null), timeline(2_000), signal);
      rmSync(file);
      expect(fetched).toEqual({ ok: true, value: lines.join("\n") });
    });

    test("a takeover reads the standby's settings, not those of its own session", async () => {
      const read = await readExistingServer(standby.binDirectory, socket());
      const settings = read.ok
        ? read.value.settings.map(({ name, value }) => [name, value])
        : [["failed", read.error.why]];
      expect(Object.fromEntries(settings)).toMatchObject(UNUSUAL);
    });

    test("a standby that cannot be read is refused with the cause, and its rules are not blamed", async () => {
      const session = { kind: "superuser", socket: socket() } as const;
      await ask(session, ["ALTER SYSTEM SET session_preload_libraries = gone", "SELECT pg_reload_conf()"]);
      while (Array.isArray(await ask(session, "SELECT 1"))) await Bun.sleep(50);
      const refused = await standby.respond({ kind: "describe-existing" });
      expect(refused).toMatchObject({
        message: expect.stringMatching(regex`^${wording("running-postgresql-cannot-be-read")}.*"gone"`),
      });
      expect(JSON.stringify(refused)).not.toContain("pg_hba.conf");
    });
  },
);
