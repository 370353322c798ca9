/** A time before a DROP gives its object back, although PostgreSQL would replay that DROP up to its commit. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { RestoreRequest, RestoreTarget } from "../../../src/cluster/backup/restore.ts";
import { STAY_IN_PLACE_MS } from "../../../src/cluster/replication/delayed-status.ts";
import { DELAY_MS_MAX } from "../../../src/cluster/replication/delays.ts";
import { recoveryLogOf } from "../../../src/postgres/backup/recover-backup.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { cloneRequest } from "../../support/postgres/job-cases.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

const STOP = { kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX } as const;
const NOW = `SELECT to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') FROM pg_sleep(0.005)`;
const [WRITE, ROWS, SWITCH] = [
  "INSERT INTO ledger VALUES (1)",
  "SELECT count(*) FROM ledger",
  "SELECT pg_switch_wal()",
];
const SEGMENTS_LOCKED = 24;
const PARAMETERS = {
  archive_mode: "on",
  archive_command: "gzip -1 < %p > ../archive/next && mv ../archive/next ../archive/%f",
  max_prepared_transactions: "5",
  wal_compression: "on",
  wal_keep_size: "0",
  autovacuum: "off",
};

describe.each([...postgresMajors()])("before a DROP, PostgreSQL $major", (installation) => {
  let farm: PostgresFarm;
  let m1: TestServer;
  let late: TestServer;
  const place = (name: string) => join(dirname(m1.paths.dataDirectory), name);
  // It fails as pgBackRest does, which refuses that option without `archive-async`.
  const spooled = ': --spool-path; [ "$PGBACKREST_ARCHIVE_ASYNC" != n ] || exit 31';
  const restoreCommand = () =>
    `${spooled}; echo %f >> ${place("fetched")}; gunzip < ${place("archive")}/%f > "%p"`;
  /** Only the files that guacamole fetches for itself get the magic number of a later major, so PostgreSQL still recovers. */
  const inLaterFormat = () =>
    `${restoreCommand()} && case "%p" in *guacamole-ahead*) printf '\\377\\321' | dd of="%p" conv=notrunc status=none;; esac`;
  /** With the number of rows that the other session has committed by then. */
  const moments = new Map<string, { readonly time: string; readonly rows: string }>();
  const moment = (name: string) => moments.get(name) ?? { time: "", rows: "" };

  function note(name: string): void {
    m1.sql(WRITE);
    moments.set(name, { time: m1.sql(NOW), rows: m1.sql("SELECT count(*) FROM ledger, pg_sleep(0.005)") });
  }

  async function archive(): Promise<void> {
    m1.sql(WRITE);
    const wal = m1.sql("SELECT pg_walfile_name(pg_switch_wal() - 1)");
    await until("it is archived", async () => existsSync(join(place("archive"), wal)) || null);
  }

  /** `DROP DATABASE` waits for a checkpoint, after it has marked its database. */
  async function whileDropping(database: string, meanwhile: () => void): Promise<string> {
    const checkpointer = Number(
      m1.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"),
    );
    expect(checkpointer).toBeGreaterThan(1);
    process.kill(checkpointer, "SIGSTOP");
    const dropped = m1.sqlInBackground(`DROP DATABASE ${database}`);
    try {
      const waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'";
      await until("the DROP waits", async () => m1.sql(waits) === "1" || null);
      meanwhile();
    } finally {
      process.kill(checkpointer, "SIGCONT");
    }
    return dropped;
  }

  beforeAll(async () => {
    farm = await PostgresFarm.create(installation);
    m1 = await farm.addPrimary("m1", { parameters: PARAMETERS });
    m1.runAsOwner(["mkdir", place("archive"), place("fast")]);
    await m1.probe.provision(WAIT_MS_MAX);
    const run = (...statements: readonly string[]) => {
      for (const statement of statements) expect(m1.sql(statement)).not.toContain("ERROR");
    };
    // Most segments have no commit. Each checkpoint writes the locks again.
    const fill = (segments: number) => {
      for (let count = 0; count < segments; count += 1) run(count % 3 === 0 ? WRITE : "CHECKPOINT", SWITCH);
    };
    run(
      "CREATE TABLE ledger (n int)",
      ...["orders", "items", "notes"].map((name) => `CREATE TABLE ${name} AS SELECT generate_series(1, 100)`),
      ...["shop", "broken"].map((name) => `CREATE DATABASE ${name}`),
      `CREATE TABLESPACE fast LOCATION '${place("fast")}'`,
    );
    const from = ["-h", m1.socketDirectory, "-p", String(m1.port), "-U", "postgres", "-c", "fast"];
    const to = ["-D", place("backup"), "-T", `${place("fast")}=${place("fast-backup")}`];
    m1.runAsOwner([join(m1.binDirectory, "pg_basebackup"), ...to, ...from]);
    const oid = m1.sql("SELECT oid FROM pg_tablespace WHERE spcname = 'fast'");
    m1.runAsOwner(["sh", "-c", `echo ${oid} ${place("fast")} > ${place("backup")}/tablespace_map`]);
    late = await farm.add("late");
    await farm.installCertificates(late);
    await late.ask(cloneRequest({ primary: m1 }));

    const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'";
    expect(await whileDropping("broken", () => run(cancel))).toContain("canceling statement");
    fill(3);
    note("table");
    run(SWITCH, "BEGIN; SAVEPOINT one; DROP TABLE orders; COMMIT");
    note("database");
    await whileDropping("shop", () => {
      run(SWITCH);
      note("within");
      run("SELECT pg_create_restore_point('within')", WRITE);
    });
    note("tablespace");
    run("DROP TABLESPACE fast");
    note("prepare");
    run("BEGIN; DROP TABLE items; PREPARE TRANSACTION 'drop'");
    fill(SEGMENTS_LOCKED);
    note("locked");
    run("COMMIT PREPARED 'drop'");
    await archive();
  }, 4 * WAIT_MS_MAX);
  afterAll(() => farm.remove());

  async function restore(target: string | RestoreTarget, more: Partial<RestoreRequest> = {}) {
    await m1.restore({ kind: "forget-restore" });
    rmSync(place("fetched"), { force: true });
    const aim =
      typeof target === "string"
        ? { target: { kind: "time", value: target } as const, atMs: Date.parse(target) }
        : { target };
    const source = { kind: "directory", value: place("backup") } as const;
    await m1.restore({
      kind: "begin-restore",
      restore: { ...aim, source, restoreCommand: restoreCommand(), ...more },
    });
    return until("the recovery has ended", async () => {
      const report = await m1.restore({ kind: "describe-restore" });
      return report?.phase === "ready" || report?.phase === "failed" ? report : null;
    });
  }

  function inCopy(database: string, query: string): string | undefined {
    const script = `echo "$1" | "$2" --single -D "$3" -c max_prepared_transactions=5 -c lock_timeout=1s "$4" > "$5"`;
    const server = [join(m1.binDirectory, "postgres"), m1.paths.restoreDirectory, database];
    m1.runAsOwner(["sh", "-c", script, "sh", query, ...server, place("answer")]);
    return / = "(.*)"/.exec(readFileSync(place("answer"), "utf8"))?.[1];
  }

  describe("a restore", () => {
    test.each([
      ["table", "postgres", "SELECT count(*) FROM orders", "100"],
      ["database", "shop", "SELECT datconnlimit FROM pg_database WHERE datname = current_database()", "-1"],
      ["tablespace", "postgres", "CREATE TABLE t TABLESPACE fast AS SELECT 1; TABLE t", "1"],
      ["prepare", "postgres", "SELECT count(*) FROM items", "100"],
    ])("has every commit of the time, and the object: %s", async (name, database, query, answer) => {
      const { problem, reached } = await restore(moment(name).time);
      expect(problem).toBeNull();
      expect(reached).toEndWith(`; ${wording("database-is-half-dropped", '"broken"')}`);
      expect(inCopy(database, query)).toBe(answer);
      expect(inCopy("postgres", ROWS)).toBe(moment(name).rows);
    });

    test("fails within a DROP, and names a time that works", async () => {
      const named = await restore({ kind: "name", value: "within" });
      expect(named.problem).toContain(
        wording("within-drop-restore-with", wording("database-is-half-dropped", '"shop"'), "--to"),
      );
      expect((await restore(moment("within").time)).problem).toBe(named.problem);
      expect((await restore(/--to (\S+Z)/.exec(named.problem ?? "")?.[1] ?? "")).problem).toBeNull();
      expect(inCopy("shop", "SELECT 1")).toBe("1");
      expect(inCopy("postgres", ROWS)).toBe(moment("database").rows);
    });

    test("goes without the database if an operator accepts that", async () => {
      const { reached } = await restore(moment("within").time, { acceptsShorter: true });
      expect(reached).toContain(wording("database-is-half-dropped-and-cannot", '"shop"'));
    });

    test("reads no WAL of an unknown format, and hands over a lost database only if an operator accepts that", async () => {
      const later = { restoreCommand: inLaterFormat() };
      const { time, rows } = moment("database");
      expect((await restore(time, later)).problem).toContain(wording("has-wal-format", "D1FF"));
      expect((await restore(time, { ...later, acceptsShorter: true })).problem).toBeNull();
      expect(inCopy("postgres", ROWS)).toBe(rows);
    });

    test("names a prepared transaction that locks a table, and fetches few files twice", async () => {
      const { reached } = await restore(moment("locked").time, { acceptsShorter: true });
      expect(reached).toContain(wording("prepared-transaction-locks-table", '"drop"'));
      const fetched = readFileSync(place("fetched"), "utf8").match(/^\w{24}$/gm) ?? [];
      expect(fetched.length - new Set(fetched).size).toBeLessThan(SEGMENTS_LOCKED * (2 / 3));
    });

    test("reaches a time just after a backup during which VACUUM has changed pg_database", async () => {
      const [data, copy] = [m1.paths.dataDirectory, place("vacuumed")];
      const script = [
        "SELECT FROM pg_backup_start('vacuumed', true);",
        "VACUUM FREEZE;",
        `\\! mkdir -m 700 ${copy} && cd ${data} && cp -a $(ls | grep -vx -e pg_wal -e postmaster.pid) ${copy} && mkdir ${copy}/pg_wal`,
        `SELECT labelfile FROM pg_backup_stop(false) \\g ${copy}/backup_label`,
      ];
      const to = ["-XAtq", "-h", m1.socketDirectory, "-p", String(m1.port), "-U", "postgres"];
      m1.runAsOwner([
        "sh",
        "-c",
        'text=$1; shift; printf "%s\\n" "$text" | "$@"',
        "sh",
        script.join("\n"),
        join(m1.binDirectory, "psql"),
        ...to,
      ]);
      const time = m1.sql(NOW);
      m1.sql("SELECT pg_sleep(0.005)");
      await archive();
      expect((await restore(time, { source: { kind: "directory", value: copy } })).problem).toBeNull();
      expect(readFileSync(recoveryLogOf(m1.paths.stateDirectory), "utf8")).toContain("before consistent");
    });

    test("has a transaction that was prepared by the time, after VACUUM has changed pg_database", async () => {
      m1.sql(WRITE);
      m1.sql("VACUUM FREEZE");
      m1.sql(`BEGIN; ${WRITE}; PREPARE TRANSACTION 'promised'`);
      const time = m1.sql(NOW);
      m1.sql("SELECT pg_sleep(0.005)");
      m1.sql("COMMIT PREPARED 'promised'");
      await archive();
      expect((await restore(time)).problem).toBeNull();
      expect(inCopy("postgres", "SELECT gid FROM pg_prepared_xacts")).toBe("promised");
    });

    test("still fails before a time that the archive does not have", async () => {
      expect((await restore(m1.sql(NOW))).problem).toContain(wording("target-was-not-reached"));
    });
  });

  describe("a delayed standby", () => {
    /** @param time null: the settings leave the moment out, as after a failed start. */
    async function aimAt(time: string | null, passesXid?: number, command = restoreCommand()) {
      const ahead = { restoreCommand: command, ...(passesXid === undefined ? {} : { passesXid }) };
      const aim = time === null ? {} : { untilMs: Date.parse(time) };
      const delay = { ms: DELAY_MS_MAX, restoreCommand: restoreCommand(), ...aim, ahead };
      const settings = late.settings({ late: delay, parameters: { max_prepared_transactions: "5" } });
      await late.ask(STOP);
      await late.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
      return aim;
    }

    async function replay(time: string | null, passesXid?: number) {
      const aim = await aimAt(time, passesXid);
      await until(
        "it starts",
        async () => (await late.respond({ kind: "start", epoch: epoch(1) })).ok || null,
      );
      const seen = await late.probed(
        "standby",
        (each) => each.isPaused === true || each.late?.lacksWal !== undefined,
      );
      expect(seen.late?.untilMs).toBe(aim.untilMs ?? STAY_IN_PLACE_MS);
      expect(seen.late?.hasLocks).toBe(passesXid === undefined ? undefined : true);
      return seen.late;
    }

    const SHOP = "SELECT datconnlimit, pg_database_size(oid) > 0 FROM pg_database WHERE datname = 'shop'";
    const PLACE =
      "SELECT count(*) FROM pg_tablespace, pg_ls_dir('pg_tblspc/' || oid) name WHERE spcname = 'fast' AND name ~ '^PG_'";

    test.each([
      ["table", "table", "SELECT count(*) FROM orders", "100"],
      ["database", "database", SHOP, "-1|t"],
      ["within", "database", SHOP, "-1|t"],
      ["tablespace", "tablespace", PLACE, "1"],
      ["prepare", "prepare", "SELECT count(*) FROM items", "100"],
    ])("at the moment '%s' has the object, and the commits of '%s'", async (name, commits, query, answer) => {
      expect((await replay(moment(name).time))?.shortOfXid === undefined).toBe(name === commits);
      expect(late.sql(query)).toBe(answer);
      expect(late.sql(ROWS)).toBe(moment(commits).rows);
      await replay(null);
      expect(late.sql(query)).toBe(answer);
    });

    test("stays before a lock that was taken long before, until it is told to pass that", async () => {
      const short = await replay(moment("locked").time);
      expect(late.sql("SELECT count(*) FROM items")).toBe("100");
      await replay(new Date(Date.parse(moment("locked").time) + 1).toISOString(), short?.shortOfXid);
      expect(late.sql(ROWS)).toBe(moment("locked").rows);
    });

    test("does not replay a DROP that is archived after its start", async () => {
      note("unarchived");
      m1.sql("DROP TABLE notes");
      expect((await replay(moment("unarchived").time))?.lacksWal).toBe("still");
      expect((await late.look()).awaitsMoment).toBe(true);
      await archive();
      await until(
        "it has read the moment",
        async () => (await late.look()).awaitsMoment === undefined || null,
      );
      expect((await replay(moment("unarchived").time))?.lacksWal).toBeUndefined();
      expect(late.sql("SELECT count(*) FROM notes")).toBe("100");
      expect(late.sql(ROWS)).toBe(moment("unarchived").rows);
    });

    test("is not started where it would admit no session, and promote itself", async () => {
      m1.sql(`BEGIN; ${`SAVEPOINT one; ${WRITE}; `.repeat(100)} PREPARE TRANSACTION 'many'`);
      m1.sql("CHECKPOINT");
      note("overflowed");
      m1.sql("COMMIT PREPARED 'many'");
      m1.sql("CHECKPOINT");
      note("ended");
      await archive();
      await replay(moment("overflowed").time);
      for (const time of [moment("overflowed").time, null]) {
        await aimAt(time);
        await until("it is refused", async () => {
          const answer = await late.respond({ kind: "start", epoch: epoch(1) });
          expect(answer.ok).toBe(false);
          return JSON.stringify(answer).includes(wording("transaction-with-more-than-savepoints")) || null;
        });
      }
      await replay(moment("ended").time);
      expect(late.sql(ROWS)).toBe(moment("ended").rows);
    });

    test("is not started towards a moment in WAL of an unknown format", async () => {
      note("unknown");
      await archive();
      await aimAt(moment("unknown").time, undefined, inLaterFormat());
      await until("it is refused", async () => {
        const answer = await late.respond({ kind: "start", epoch: epoch(1) });
        expect(answer.ok).toBe(false);
        return JSON.stringify(answer).includes(wording("has-wal-format", "D1FF")) || null;
      });
    });
  });
});
