/**
 * Whatever schema, mistake and later writes are drawn, the printed line brings back just the removed rows, or
 * changes nothing and says why. `SEEDS=300` draws more, and `SEED=7` starts at that one.
 *
 * Several mistakes are open at once and then commit in turn, so that one copy is from before each of them.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import postgres from "postgres";
import { defined } from "../../../src/base/assert.ts";
import { copyInstructionsFor } from "../../../src/postgres/backup/copy-instructions.ts";
import { readTransactionAfter } from "../../../src/postgres/backup/read-transaction.ts";
import { requireControlData, walSizesOf } from "../../../src/postgres/control-data.ts";
import { type DrawnMistake, drawMistake, OWNERS } from "../../support/backup/drawn-mistake.ts";
import { RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const [FIRST_SEED, SEEDS] = [Number(process.env["SEED"] ?? 1), Number(process.env["SEEDS"] ?? 10)];
const PER_COPY = 20;
const BATCHES = [
  ...Map.groupBy(
    Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at),
    (_, at) => Math.floor(at / PER_COPY),
  ).values(),
];

type Rows = readonly (readonly [key: string, row: string])[];

/** A row is known by its table and its tag, which no update changes. Some tags occur twice. */
function removedBetween(before: Rows, after: Rows): Rows {
  const remaining = Map.groupBy(after, ([key]) => key);
  return before.filter(([key]) => remaining.get(key)?.pop() === undefined);
}

describe.each([...postgresMajors()])("drawn mistakes on PostgreSQL $major", (installation) => {
  const m1 = new RehearsedServer(installation, "pg_basebackup");
  const withoutConflict = { draws: 0, restored: 0 };
  const outcomes = { restored: 0, refused: 0 };

  beforeAll(() => {
    m1.sql(
      ...OWNERS.map((name) => `CREATE ROLE ${name}`),
      "CREATE ROLE stranger; ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO stranger",
    );
  });

  const connect = () =>
    postgres({
      host: m1.server.socketDirectory,
      port: m1.server.port,
      user: "postgres",
      max: 1,
      onnotice() {},
    });

  async function stateOf(sql: postgres.Sql, { schema, tables }: DrawnMistake) {
    const rows: [string, string][] = [];
    await sql.unsafe(`SET search_path = ${schema}`);
    for (const table of tables) {
      const [{ found } = {}] = await sql`SELECT to_regclass(${`${schema}.${table}`}) AS found`;
      const query = `SELECT tag, whole::text FROM ${schema}.${table} AS whole`;
      for (const { tag, whole } of found === null ? [] : await sql.unsafe(query))
        rows.push([`${table} ${tag}`, whole]);
    }
    const place = ["-h", m1.server.socketDirectory, "-p", `${m1.server.port}`, "-U", "postgres"];
    const dump = Bun.spawnSync([join(installation.binDirectory, "pg_dump"), ...place, "-s", "-n", schema]);
    return { rows: rows.sort(), definitions: `${dump.stdout}`.replace(/^\\.*$/gm, "") };
  }

  /** Returns the LSN of the record before the commit of this transaction. */
  function targetOf(xid: string, startLsn: string, timeline: number): number {
    const wal = join(m1.server.paths.dataDirectory, "pg_wal");
    const command = [
      join(installation.binDirectory, "pg_waldump"),
      "-p",
      wal,
      "-s",
      startLsn,
      "-x",
      xid,
      "-t",
      `${timeline}`,
    ];
    const [, high = "", low = ""] =
      /prev (\w+)\/(\w+), desc: COMMIT/.exec(`${Bun.spawnSync(command).stdout}`) ?? [];
    return Number.parseInt(high, 16) * 2 ** 32 + Number.parseInt(low, 16);
  }

  test.each(BATCHES.map((seeds) => [seeds[0], seeds] as const))("from seed %d", async (_, seeds) => {
    const [sql, directory] = [connect(), mkdtempSync("/tmp/gcm-exact-")];
    await using _cleanUp = {
      async [Symbol.asyncDispose]() {
        await sql.end();
        await m1.server.respond({ kind: "close-look-back" });
        rmSync(directory, { recursive: true });
      },
    };
    chmodSync(directory, 0o755);
    const draws = seeds.map((seed) => drawMistake(seed, installation.major));
    for (const { setUp } of draws) m1.sql(setUp);
    m1.sql(`ALTER DEFAULT PRIVILEGES FOR ROLE postgres, ${OWNERS} GRANT ALL ON TABLES TO stranger`);
    await m1.backUp();
    const { source, restoreCommand, backup, history: lineage } = await m1.request();
    const history = defined(lineage, "the request has a history");
    const opened = [];
    for (const draw of draws) {
      const [before, session] = [await stateOf(sql, draw), connect()];
      await session.unsafe(`BEGIN; ${draw.mistake}; SET CONSTRAINTS ALL IMMEDIATE`);
      const [{ xid } = {}] = await session`SELECT pg_current_xact_id()::xid::text AS xid`;
      opened.push({ draw, before, session, xid });
    }
    const startLsn = m1.sql("SELECT pg_current_wal_insert_lsn()");
    const name = crypto.randomUUID();
    m1.sql(`SELECT pg_create_restore_point('${name}')`);
    const committed = [];
    for (const { session, xid, ...rest } of opened) {
      await session`COMMIT`;
      await session.end();
      committed.push({ ...rest, lsn: targetOf(xid, startLsn, history.timeline) });
    }
    const request = { database: "postgres", table: null, addresses: [] };
    const target = { kind: "name", value: name } as const;
    await m1.server.ask({
      ...{ kind: "begin-look-back", operationId: name },
      copy: {
        ...request,
        target,
        source,
        restoreCommand,
        history,
        bytes: backup.bytes,
        forMs: 10 * WAIT_MS_MAX,
      },
    });
    const report = await until("the copy is open", async () => {
      const answer = await m1.server.respond({ kind: "describe-look-back" });
      const report = answer.ok && "report" in answer ? answer.report : null;
      return report?.phase === "open" || report?.phase === "failed" ? report : null;
    });
    expect(report).toMatchObject({ phase: "open" });

    const { dataDirectory, stateDirectory } = m1.server.paths;
    const programs = { ...installation, signal: new AbortController().signal };
    const live = { ...programs, socket: { directory: m1.server.socketDirectory, port: m1.server.port } };
    const copy = { ...programs, socket: { directory: join(stateDirectory, "copy"), port: 5432 } };
    const form = walSizesOf(await requireControlData(live, dataDirectory));
    const wal = { ...programs, dataDirectory, directory, restoreCommand, history, form };
    for (const { draw, before, lsn } of committed) {
      const removed = removedBetween(before.rows, (await stateOf(sql, draw)).rows);
      const succeeded = draw.laterWrites.map((write) => !m1.server.sql(write).includes("ERROR"));
      const later = await stateOf(sql, draw);
      const inCopy = [
        "-h",
        copy.socket.directory,
        "-p",
        "5432",
        "-U",
        "postgres",
        "-c",
        "SET default_transaction_read_only = off",
      ];
      m1.server.runAsOwner([
        join(installation.binDirectory, "psql"),
        ...inCopy,
        "-c",
        "DROP SCHEMA guacamole_load, guacamole_rows CASCADE",
      ]);
      const readTransaction = (file: string) =>
        readTransactionAfter(wal, lsn, file).finally(() => chmodSync(file, 0o644));
      const lines = await copyInstructionsFor({ copy, live, directory, readTransaction }, request);
      const pipe = lines.find((line) => line.includes("/load.sh | "));
      const runLine = (line = "false") => Bun.spawnSync(["sh", "-c", `sudo() { shift 2; "$@"; }; ${line}`]);
      const listed = `${runLine(pipe?.replace("/load.sh ", "/load.sh --conflicts ")).stderr}`;
      const run = runLine(pipe);
      const after = await stateOf(sql, draw);
      const said = pipe === undefined ? lines.join("\n") : `${run.stderr}`;
      const story = `${draw.schema}: ${draw.mistake}\n${draw.laterWrites.at(-1)}\n${lines.slice(2).join("\n")}\n${run.stderr}`;
      const isListable = said.includes("--conflicts");
      expect(listed.includes("INFO: "), `${story}${listed}`).toBe(isListable);
      if (isListable || run.exitCode === 0) expect(listed, story).toContain("has only listed the conflicts");
      if (run.exitCode === 0) {
        expect(after.rows, story).toEqual([...later.rows, ...removed].sort() as typeof after.rows);
        expect(`${run.stdout}`, story).toStartWith(`${removed.length} rows are back.`);
        if (!draw.hasConflict) expect(after.definitions, story).toBe(before.definitions);
        for (const query of draw.orphanQueries) expect(await sql.unsafe(query), story).toHaveLength(0);
        expect(draw.reusesSequence && succeeded.at(-1), story).toBe(false);
        for (const table of draw.hasConflict ? [] : draw.tables)
          m1.sql(
            `SET search_path = ${draw.schema}; INSERT INTO ${table} (tag) VALUES ('the sequence goes on')`,
          );
      } else {
        expect(after, story).toEqual(later);
        expect(said, story).toMatch(/ERROR: {2}\w|cannot be undone exactly: \w/);
        expect(said, story).not.toMatch(/permission denied|function .* does not exist/);
        if (!draw.hasConflict || process.env["SEEDS"] !== undefined)
          console.log(draw.schema, draw.hasConflict, said);
      }
      outcomes[run.exitCode === 0 ? "restored" : "refused"] += 1;
      withoutConflict.draws += Number(!draw.hasConflict);
      withoutConflict.restored += Number(!draw.hasConflict && run.exitCode === 0);
    }
    for (const { schema } of draws) m1.sql(`DROP SCHEMA IF EXISTS ${schema} CASCADE`);
    m1.sql(`ALTER DEFAULT PRIVILEGES FOR ROLE postgres, ${OWNERS} REVOKE ALL ON TABLES FROM stranger`);
  });

  test("without a conflicting write, nine of ten come back", () => {
    console.log(JSON.stringify({ ...outcomes, withoutConflict }));
    expect(withoutConflict.restored).toBeGreaterThanOrEqual(0.9 * withoutConflict.draws);
    expect(withoutConflict.draws).toBeGreaterThan(0);
  });
});
