/** The module that holds cancel requests back, on plain servers of each major (`roadmap/0030-held-cancels.md`). */
import { expect } from "bun:test";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  HOLD_CANCEL_FILE,
  holdCancelArguments,
  writeHoldCancel,
} from "../../../src/postgres/failover/hold-cancel.ts";
import {
  type PlainServer,
  type PlainServers,
  testOnPlainServers,
} from "../../support/postgres/plain-servers.ts";
import { compileLibrary } from "../../support/postgres/test-library.ts";
import { untilTrue } from "../../support/until.ts";

const CLIENT = "application_name = 'client'";
const RECEIVER = "backend_type = 'walreceiver'";

async function withModule(
  servers: PlainServers,
  settings: Readonly<Record<string, string>> = {},
  libraries = "",
) {
  const primary = await servers.copy("primary");
  const file = join(dirname(primary.directory), HOLD_CANCEL_FILE);
  await writeHoldCancel(file);
  chmodSync(file, 0o555);
  const list = holdCancelArguments(file, libraries)[1]?.replace(/^\w+=/, "") ?? "";
  await primary.start("primary", { shared_preload_libraries: list, ...settings });
  return primary;
}

/** A primary whose one synchronous standby takes no WAL until `thaw` is called. */
async function withStalledStandby(servers: PlainServers, prepare = "SELECT") {
  const limits = { max_prepared_transactions: "2" };
  const primary = await withModule(servers, {
    ...limits,
    synchronous_standby_names: "standby",
    // Logging a duration checks for a cancel, after the commit.
    log_min_duration_statement: "0",
  });
  const standby = await servers.standby("standby", primary, limits);
  primary.sql(prepare);
  return { primary, thaw: await standby.freeze(RECEIVER) };
}

/** Runs each statement as a message of its own. @returns what the client prints, when it has ended. */
function client(primary: PlainServer, ...statements: readonly string[]): Promise<string> {
  const commands = statements.flatMap((each) => ["-c", each]);
  const psql = primary.spawn("psql", "-XAt", ...commands, `${primary.conninfo} application_name=client`);
  return Promise.all([psql.stdout.text(), psql.stderr.text()]).then((texts) => texts.join("").trim());
}

/** Waits until the client's commit waits, cancels it, and sees it wait on after its session has taken the signal. */
async function untilHeld(primary: PlainServer): Promise<void> {
  await primary.untilProcess(`${CLIENT} AND wait_event = 'SyncRep'`);
  const pid = primary.pidOf(CLIENT);
  primary.sql(`SELECT pg_cancel_backend(${pid})`);
  await untilTrue("the session has taken the signal, and sleeps again", () =>
    /^State:\s*S.*^ShdPnd:\s*0+$/ms.test(readFileSync(`/proc/${pid}/status`, "utf8")),
  );
  expect(primary.sql(`SELECT wait_event FROM pg_stat_activity WHERE ${CLIENT}`)).toBe("SyncRep");
}

/** The library's thread blocks no signal, like those of OpenBLAS. */
const libraryWithThread = (directory: string) =>
  compileLibrary(
    join(directory, "thread.so"),
    `extern int pause(void), pthread_create(unsigned long *, void *, void *(*)(void *), void *);
    static void *rest(void *unused) { for (;;) pause(); }
    void _PG_init(void) { unsigned long thread; pthread_create(&thread, 0, rest, 0); }`,
  );

const INSERT = "INSERT INTO kept VALUES (1)";

for (const [name, statements, answer, prepare] of [
  ["a statement", [INSERT], "INSERT 0 1"],
  ["COMMIT", ["BEGIN", INSERT, "COMMIT"], "BEGIN\nINSERT 0 1\nCOMMIT"],
  ["a procedure's last commit", [`DO $$BEGIN ${INSERT}; COMMIT; END$$`], "DO"],
  [
    "COMMIT PREPARED",
    ["COMMIT PREPARED 'p'"],
    "COMMIT PREPARED",
    `BEGIN; ${INSERT}; PREPARE TRANSACTION 'p'`,
  ],
] as const)
  testOnPlainServers(
    `Y11, Y12: ${name} that is cancelled waits unseen, and then succeeds`,
    async (servers) => {
      const { primary, thaw } = await withStalledStandby(servers, prepare);
      const said = client(primary, ...statements, "INSERT INTO kept VALUES (2)");
      await untilHeld(primary);
      expect(primary.rows()).toEqual([]);
      thaw();
      expect(await said).toBe(`${answer}\nINSERT 0 1`);
      expect(primary.rows()).toEqual([1, 2]);
    },
  );

testOnPlainServers("Y11: so do PREPARE TRANSACTION and ROLLBACK PREPARED", async (servers) => {
  const { primary, thaw } = await withStalledStandby(servers, "BEGIN; PREPARE TRANSACTION 'earlier'");
  const terminated = client(primary, "ROLLBACK PREPARED 'earlier'");
  await untilHeld(primary);
  primary.sql(`SELECT pg_terminate_backend(${primary.pidOf(CLIENT)})`);
  expect(await terminated).not.toContain("ROLLBACK PREPARED");
  await primary.until(`NOT EXISTS (SELECT FROM pg_stat_activity WHERE ${CLIENT})`);

  const said = client(primary, "BEGIN", INSERT, "PREPARE TRANSACTION 'p'");
  await untilHeld(primary);
  thaw();
  expect(await said).toBe("BEGIN\nINSERT 0 1\nPREPARE TRANSACTION");
});

testOnPlainServers("Y11: a session with a second thread is held too", async (servers) => {
  const { primary, thaw } = await withStalledStandby(servers);
  const said = client(primary, `LOAD '${libraryWithThread(dirname(primary.directory))}'`, INSERT);
  await untilHeld(primary);
  thaw();
  expect(await said).toBe("LOAD\nINSERT 0 1");
});

testOnPlainServers(
  "a procedure's timeout lets its commit wait, and fails its next query",
  async (servers) => {
    const { primary, thaw } = await withStalledStandby(servers);
    const procedure = `DO $$BEGIN ${INSERT}; COMMIT; PERFORM pg_sleep(600); END$$`;
    const said = client(primary, "SET statement_timeout = '3s'", procedure, "INSERT INTO kept VALUES (0)");
    await primary.untilProcess(`${CLIENT} AND wait_event = 'SyncRep' AND now() > query_start + '4s'`);
    thaw();
    expect(await said).toMatch(/^SET\nINSERT 0 1\nERROR: +canceling statement due to statement timeout/);
    expect(primary.rows()).toEqual([0, 1]);
  },
);

testOnPlainServers("a cancelled procedure splits no transaction with a foreign server", async (servers) => {
  const { primary, thaw } = await withStalledStandby(servers);
  const other = await servers.primary({}, "other");
  const host = /host=(\S+)/.exec(other.conninfo)?.[1];
  primary.sql(`SET synchronous_commit = local; CREATE EXTENSION postgres_fdw;
    CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '${host}', dbname 'postgres');
    CREATE USER MAPPING FOR postgres SERVER other; CREATE FOREIGN TABLE far (n int) SERVER other OPTIONS (table_name 'kept')`);
  const both = "INSERT INTO far VALUES (n); INSERT INTO kept VALUES (n); COMMIT;";
  const said = client(primary, `DO $$BEGIN FOR n IN 1..3 LOOP ${both} END LOOP; END$$`);
  await untilHeld(primary);
  thaw();
  expect(await said).toContain("canceling statement");
  expect([primary.rows(), other.rows()]).toEqual([[1], [1]]);
});

testOnPlainServers(
  "a session whose cancel is held can be terminated, and its server stopped",
  async (servers) => {
    const { primary } = await withStalledStandby(servers);
    const terminated = client(primary, INSERT);
    await untilHeld(primary);
    primary.sql(`SELECT pg_terminate_backend(${primary.pidOf(CLIENT)})`);
    expect(await terminated).not.toContain("INSERT 0 1");
    await primary.until(`NOT EXISTS (SELECT FROM pg_stat_activity WHERE ${CLIENT})`);

    const stopped = client(primary, INSERT);
    await untilHeld(primary);
    process.kill(primary.postmasterPid, "SIGINT");
    expect(await stopped).not.toContain("INSERT 0 1");
  },
);

testOnPlainServers(
  "other statements are cancelled as before, also after a commit and a failed one",
  async (servers) => {
    const primary = await withModule(servers);
    primary.sql("CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
    const said = client(
      primary,
      INSERT,
      "INSERT INTO once VALUES (1), (1)",
      "BEGIN",
      "INSERT INTO kept VALUES (2)",
      "SELECT pg_sleep(600)",
      "COMMIT",
    );
    await primary.untilProcess(`${CLIENT} AND wait_event = 'PgSleep'`);
    primary.sql(`SELECT pg_cancel_backend(${primary.pidOf(CLIENT)})`);
    expect(await said).toContain("canceling statement due to user request");
    expect(primary.rows()).toEqual([1]);
  },
);

testOnPlainServers(
  "the operator's libraries are loaded, and are all that the list shows",
  async (servers) => {
    const libraries = "pg_stat_statements, auto_explain";
    const primary = await withModule(servers, {}, libraries);
    expect(primary.sql("SHOW shared_preload_libraries")).toBe(libraries);
    primary.sql("CREATE EXTENSION pg_stat_statements");
    expect(primary.sql("SELECT count(*) FROM pg_stat_statements WHERE query LIKE 'CREATE EXT%'")).toBe("1");
    const parallel = servers.installation.major < 16 ? "force_parallel_mode" : "debug_parallel_query";
    expect(primary.sql(`SET ${parallel} = on; SELECT count(*) FROM kept`)).toBe("0");
  },
);

testOnPlainServers("a file that somebody has changed is written again", async (servers) => {
  const file = join(dirname(servers.add("none").directory), HOLD_CANCEL_FILE);
  await writeHoldCancel(file);
  const bytes = readFileSync(file);
  chmodSync(file, 0o600);
  writeFileSync(file, "something else");
  await writeHoldCancel(file);
  expect(readFileSync(file)).toEqual(bytes);
});
