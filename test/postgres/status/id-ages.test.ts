/** What is read of transaction IDs agrees with what PostgreSQL does. */

import { expect, test } from "bun:test";
import { join } from "node:path";
import { wraparoundOf } from "../../../src/cluster/status/obstacles.ts";
import { readIdAges } from "../../../src/postgres/status/id-ages.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

/** Some hundred IDs before PostgreSQL stops: those of `initdb` are the oldest. */
const LATE_ID = 2 ** 31 - 3_000_000;
const IDS_PER_STATUS_FILE = 2 ** 20;

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: what keeps VACUUM from freezing is named, and writes stop when no ID is left",
  async (major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const server = await farm.add("m1");
      await server.endSupervisor("SIGTERM");
      const { socketDirectory, port } = server;
      const data = server.paths.dataDirectory;
      const run = (program: string, ...args: readonly string[]) =>
        server.runAsOwner([join(server.binDirectory, program), "-D", data, ...args]);
      const settings = `-p ${port} -k ${socketDirectory} -c listen_addresses= -c fsync=off -c wal_level=logical -c max_prepared_transactions=1`;
      const start = () => run("pg_ctl", "start", "-l", join(data, "log"), "-o", settings);
      const ages = () =>
        readIdAges({ socketDirectory, port, clock: realClock }, { database: "postgres", major });
      run("initdb", "--no-sync", "--username=postgres", "--auth=trust");
      start();
      expect(wraparoundOf(await ages())).toBeNull();

      server.sql("CREATE DATABASE dropped");
      const old = `'${2 ** 31 + 1_000_000}'`;
      server.sql(
        `UPDATE pg_database SET datconnlimit = -2, datfrozenxid = ${old}, datminmxid = ${old} WHERE datname = 'dropped'`,
      );
      expect(wraparoundOf(await ages())).toBeNull();
      server.sql("DROP DATABASE dropped");

      const session = server.sqlInBackground("SELECT txid_current(), pg_sleep(3600)");
      // Until then, one of PostgreSQL's own processes may have a snapshot for a moment.
      const holder = await until("a session holds an ID", async () => {
        const found = (await ages()).holder;
        return found?.role == null ? null : found;
      });
      const { name: pid } = holder;
      expect(holder).toMatchObject({ kind: "session", role: "postgres", database: "postgres" });
      expect(server.sql(`SELECT pg_terminate_backend(${pid}, 3600000)`)).toBe("t");
      expect(await session).toContain("terminating connection");

      server.sql("BEGIN; SELECT txid_current(); PREPARE TRANSACTION 'open'");
      expect((await ages()).holder).toMatchObject({ kind: "prepared", name: "open", database: "postgres" });
      // Beside it PostgreSQL would write four bytes for each ID that is skipped below.
      server.sql("ROLLBACK PREPARED 'open'");

      server.sql("SELECT pg_create_logical_replication_slot('forgotten', 'pgoutput')");
      run("pg_ctl", "stop");
      run("pg_resetwal", "-x", String(LATE_ID));
      const statusFile = Math.floor(LATE_ID / IDS_PER_STATUS_FILE)
        .toString(16)
        .toUpperCase()
        .padStart(4, "0");
      server.runAsOwner(["truncate", "--size=256K", join(data, "pg_xact", statusFile)]);
      start();
      const near = wraparoundOf(await ages());
      expect(near).toMatchObject({ kind: "transaction", holder: { kind: "slot", name: "forgotten" } });
      expect(near?.left).toBeGreaterThan(0);

      const consume = "SET client_min_messages = error; LOOP PERFORM txid_current(); COMMIT; END LOOP;";
      expect(server.sql(`DO $$ BEGIN ${consume} END $$`)).toContain("wraparound");
      expect(wraparoundOf(await ages())?.left).toBe(0);
      run("pg_ctl", "stop", "-m", "immediate");
    } finally {
      await farm.remove();
    }
  },
);
