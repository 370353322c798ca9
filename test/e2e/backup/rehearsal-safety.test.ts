/** A rehearsal harms nothing that lives, tells no rows, and leaves nothing behind, however it ends. */
import { describe, expect, test } from "bun:test";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import {
  allPostgresIn,
  directoryId,
  processStat,
  restoreTestPostgresIn,
  signalOwnProcess,
  signalProcess,
} from "../../../src/system/own-processes.ts";
import { RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { hangDisk, hangRefusal } from "../../support/hosts/hanging-disk.ts";
import { mountRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const checksOf = (...queries: readonly string[]) => ({
  checks: queries.map((sql) => ({ database: "postgres", sql })),
});
const FOR_EVER = checksOf("SELECT pg_sleep(590) IS NULL");

describe.each(postgresMajors().slice(-1))("a rehearsal on PostgreSQL $major", (installation) => {
  const m1 = new RehearsedServer(installation, "pg_basebackup");
  const untilQuerying = () =>
    m1.untilReport("the query runs", ({ message }) => message === wording("query-of", "1", "1"));
  const processes = () => {
    const id = directoryId(join(m1.server.paths.rehearsalDirectory, "data"));
    return id === null ? [] : restoreTestPostgresIn(id);
  };
  /** Recovery waits until the file `go` exists. */
  async function beginWaiting() {
    for (const name of ["waits", "go"]) rmSync(m1.place(name), { force: true });
    const wait = `touch ${m1.place("waits")}; until test -e ${m1.place("go")}; do sleep 0.1; done`;
    const request = await m1.begin({ restoreCommand: `${wait}; ${m1.restoreCommand}` });
    await untilTrue("recovery waits", () => existsSync(m1.place("waits")));
    return request;
  }

  test("a query passes only with one true, and its rows and errors stay on the host", async () => {
    const result = await m1.rehearse(
      checksOf("SELECT false", "SELECT owner FROM account WHERE n = 1", "SELECT owner::int > 0 FROM account"),
    );
    expect(result).toStartWith(
      `failed: ${wording("query-in-database", "1", "postgres", "returned false")}; ${wording("check-copy-query-in-database", "2")}`,
    );
    expect(result).toMatch(
      regex`returned no boolean; ${wording("postgres-query-in-database", "3")} .* ${wording("failed-has-error", wording("with-sqlstate", "22P02"))}`,
    );
    expect(await m1.fault()).toBeUndefined();
    expect(result).not.toContain("private");
    expect(readFileSync(join(m1.server.paths.rehearsalWorkDirectory, "checks.log"), "utf8")).toContain(
      "private-1",
    );
    expect(
      await m1.rehearse(checksOf("SELECT true FROM account", "SELECT true WHERE false", "SELECT true, true")),
    ).toMatch(/more than one row; .* no row; .* exactly one column/);
    expect(
      await m1.rehearse(checksOf("SELECT NULL::bool", "SELECT 't'", "SELECT false; SELECT true")),
    ).toMatch(/returned null; .* no boolean; .* SQLSTATE 42P11/);
  });

  test("a query that is wrong, or names an unknown table or database, is no finding", async () => {
    const { checks } = checksOf("SELEKT true", "SELECT count(*) > 0 FROM acount");
    expect(await m1.rehearse({ checks: [...checks, { database: "gone", sql: "SELECT true" }] })).toMatch(
      regex`^failed: ${wording("postgres-query-in-database", "1")} .* ${wording("postgres-query-in-database", "2")} .* 42P01 .* ${wording("no-such-database")}`,
    );
    expect(await m1.fault()).toBeUndefined();
  });

  test("psql interprets nothing of a query, nor of a database's name", async () => {
    const odd = "host=x 'ü\"";
    m1.sql(`CREATE DATABASE "${odd.replace('"', '""')}"`);
    const checks = [
      { database: odd, sql: "-- $$ :name\nSELECT length('ü\\') = 2;" },
      { database: "postgres", sql: `\\! touch ${m1.place("touched")}` },
      { database: "gone", sql: "SELECT true" },
    ];
    expect(await m1.rehearse({ checks })).toMatch(
      regex`^failed: ${wording("postgres-query-in-database", "2")} .* SQLSTATE 42601 .*; ${wording("postgres-query-in-database", "3")} .* ${wording("no-such-database")}`,
    );
    expect(existsSync(m1.place("touched"))).toBe(false);
  });

  test("locks of prepared transactions and a database's own settings hold no check up", async () => {
    m1.sql(
      "CREATE DATABASE strict",
      "ALTER DATABASE strict SET default_transaction_read_only = on",
      "ALTER DATABASE strict SET statement_timeout = 1",
      ...(installation.major < 17 ? [] : ["ALTER DATABASE strict SET transaction_timeout = 1"]),
      "CREATE UNLOGGED TABLE cache AS SELECT 1 AS n",
      "BEGIN; LOCK account; INSERT INTO account VALUES (0, ''); PREPARE TRANSACTION 'open'",
    );
    const check = "SELECT count(*) = 1000 AND current_setting('statement_timeout') = '0' FROM account";
    const result = await m1.rehearse(checksOf(check));
    m1.sql("ROLLBACK PREPARED 'open'");
    expect(result).toStartWith("succeeded");
  });

  test("its server has no workers, no listener and a low priority, and is cancelled", async () => {
    const sealed = {
      max_worker_processes: "0",
      listen_addresses: "",
      archive_mode: "off",
      unix_socket_permissions: "0700",
    };
    const queries = Object.entries(sealed).map(
      ([name, value]) => `SELECT current_setting('${name}') = '${value}'`,
    );
    expect(await m1.rehearse(checksOf(...queries))).toEndWith(wording("queries-count", "4"));
    const rehearsal = await m1.begin(FOR_EVER);
    await untilQuerying();
    const running = processes();
    expect(
      Math.min(...running.flatMap(({ pid }) => Number(processStat(pid)?.[16] ?? 19))),
    ).toBeGreaterThanOrEqual(10);
    expect(running).not.toEqual([]);
    expect(await m1.server.rehearsal({ kind: "begin-rehearsal", rehearsal })).toMatchObject({
      phase: "checking",
    });
    await expect(m1.begin()).rejects.toThrow(
      wording("job-runs-already", wording("rehearsal-is-under-way-here")),
    );
    await m1.server.rehearsal({ kind: "cancel-work", operationId: rehearsal.operationId });
    expect(await m1.result()).toBe(`failed: ${wording("it-was-cancelled")}`);
    await untilTrue("its processes have ended", () =>
      running.every(({ pid }) => (processStat(pid)?.[0] ?? "Z") === "Z"),
    );
  });

  test("a cancellation that comes before the request counts", async () => {
    await m1.server.rehearsal({ kind: "cancel-work", operationId: "early" });
    await expect(m1.begin({ operationId: "early" })).rejects.toThrow(wording("it-was-cancelled"));
  });

  test.each(["SIGTERM", "SIGKILL", "a power cut"] as const)(
    "the next supervisor removes the copy after %s",
    async (how) => {
      await beginWaiting();
      await m1.server.endSupervisor(how === "SIGTERM" ? how : "SIGKILL");
      if (how === "a power cut") for (const own of processes()) signalOwnProcess(own, "SIGKILL");
      await m1.server.supervise();
      expect(await m1.result()).toStartWith(`failed: ${wording("it-was-interrupted-supervisor")}`);
      writeFileSync(m1.place("go"), "");
      expect(m1.sql("SELECT count(*) FROM account")).toBe("1000");
    },
  );

  test("a server that has outlived the supervisor and the rehearsal's process leaves no shared memory", async () => {
    await m1.begin(FOR_EVER);
    await untilQuerying();
    const { rehearsalDirectory, rehearsalProgramFile } = m1.server.paths;
    const lines = readFileSync(join(rehearsalDirectory, "data", "postmaster.pid"), "utf8").split("\n");
    const segment = new RegExp(`^ *${lines[6]?.trim().replace(/ +/, " +")} `, "m");
    expect(readFileSync("/proc/sysvipc/shm", "utf8")).toMatch(segment);
    // It would end the server by itself.
    signalProcess(JSON.parse(readFileSync(rehearsalProgramFile, "utf8")), "SIGSTOP");
    await m1.server.endSupervisor("SIGKILL");
    await m1.server.supervise();
    expect(await m1.result()).toStartWith(`failed: ${wording("it-was-interrupted-supervisor")}`);
    expect(readFileSync("/proc/sysvipc/shm", "utf8")).not.toMatch(segment);
  });

  test.skipIf(hangRefusal() !== null)(
    `a disk that hangs holds up no supervisor (${hangRefusal() ?? "needs FUSE"})`,
    async () => {
      const place = { directory: m1.place("remote"), member: "m1" };
      m1.server.runAsOwner(["mkdir", place.directory]);
      const { operationId } = await m1.begin(FOR_EVER, place);
      await untilQuerying();
      // A supervisor that looks for its own PostgreSQL does not follow these processes to their disk.
      const copy = join(place.directory, readdirSync(place.directory)[0] ?? "", "data");
      const id = directoryId(copy) ?? expect.unreachable();
      expect([allPostgresIn(id).length, restoreTestPostgresIn(id).length > 0]).toEqual([0, true]);
      const revive = hangDisk(place.directory);
      try {
        await m1.server.rehearsal({ kind: "cancel-work", operationId });
        expect(await m1.result()).toStartWith(
          `failed: ${wording("its-copy-cannot-be-removed", wording("it-was-cancelled"), wording("its-disk-does-not-answer"))}`,
        );
        await m1.server.endSupervisor("SIGKILL");
        await m1.server.supervise();
        await m1.untilReport("the next supervisor answers", ({ phase }) => phase === "removing");
      } finally {
        revive();
      }
      await m1.result();
      expect(await m1.rehearse({}, place)).toStartWith("succeeded");
      expect(readdirSync(place.directory)).toEqual([]);
    },
  );

  test("it is no restore, and gives way to one", async () => {
    const { source, restoreCommand, point } = await beginWaiting();
    expect(await m1.server.restore({ kind: "describe-restore" })).toBeNull();
    const target = { kind: "name", value: point.name } as const;
    await m1.server.restore({ kind: "begin-restore", restore: { target, source, restoreCommand } });
    await expect(m1.begin()).rejects.toThrow(wording("restore-is-under-way"));
    await m1.server.restore({ kind: "forget-restore" });
    expect(await m1.result()).toBe(
      `failed: ${wording("it-has-given-way", wording("restore-is-under-way-on-this-host"))}`,
    );
  });

  test.skipIf(mountRefusal() !== null)("it never fills a disk (needs mounts)", async () => {
    const [small, large] = [TinyDisk.mount(m1.place("small"), 100), TinyDisk.mount(m1.place("large"), 800)];
    const on = (directory: string) => ({ directory, member: "m1" });
    try {
      for (const { directory } of [small, large]) chmodSync(directory, 0o777);
      expect(await m1.rehearse({}, on(m1.place("unmounted")))).toContain(wording("does-not-exist"));
      expect(await m1.rehearse({}, on(m1.server.paths.dataDirectory))).toContain(
        wording("lies-in-postgresqls-data"),
      );
      expect(await m1.rehearse({}, on(small.directory))).toMatch(
        regex`^failed: ${wording("copy-takes-about")} .* rehearsal-dir`,
      );
      await m1.begin(FOR_EVER, on(large.directory));
      await untilQuerying();
      large.fill();
      expect(await m1.result()).toStartWith(
        `failed: ${wording("disk-of-has-free", wording("it-was-stopped"))}`,
      );
      expect([...readdirSync(small.directory), ...readdirSync(large.directory)]).toEqual(["filler"]);
    } finally {
      for (const disk of [small, large]) disk.unmount();
    }
  });

  test("it passes with a database that is half dropped, and names that", async () => {
    m1.sql("CREATE DATABASE broken");
    m1.sql("UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'broken'");
    const result = await m1.rehearse();
    m1.sql("DROP DATABASE broken");
    expect(result).toEndWith(
      wording("rehearse-not-checked", wording("database-it-is-half-dropped", '"broken"')),
    );
  });

  test("it claims no check whose program is missing", async () => {
    const programs = m1.place("programs");
    mkdirSync(programs);
    for (const name of readdirSync(installation.binDirectory))
      if (name !== "pg_amcheck") symlinkSync(join(installation.binDirectory, name), join(programs, name));
    await m1.server.endSupervisor("SIGTERM");
    await m1.server.supervise(undefined, programs);
    expect(await m1.rehearse()).toEndWith(
      `${wording("page-checksums")}${wording("supervisor-not-checked", wording("pg-amcheck-is-not-installed", wording("tables-and-indexes")))}`,
    );
  });

  test("it follows a dropped tablespace, and stops before a new one, which it would write into", async () => {
    m1.server.runAsOwner(["mkdir", m1.place("late")]);
    m1.sql(`CREATE TABLESPACE late LOCATION '${m1.place("late")}'`);
    expect(await m1.rehearse()).toMatch(
      regex`^failed: .*${wording("tablespace-was-created-after-backup")}.*guacamole backup create`,
    );
    await m1.backUp();
    m1.sql("DROP TABLESPACE late");
    expect(await m1.rehearse()).toStartWith("succeeded");
  });
});
