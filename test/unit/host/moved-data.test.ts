/** A new `[postgres] data-dir` while the old one is stopped: which copies the member accepts, and what it says about the others. */
import { afterAll, describe, expect, test } from "bun:test";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import {
  COPIED_WHILE_RUNNING,
  type DataDirectoryFacts,
  judgeCopy,
} from "../../../src/cluster/members/data-copy.ts";
import { type Environment, parseMemberConfig } from "../../../src/config/config.ts";
import { configForRunningServer, whyServerWouldBeLost } from "../../../src/host/members/former-supervisor.ts";
import { markDataDirectory, readMarker } from "../../../src/postgres/data-directory.ts";
import { CLUSTER_ID } from "../../support/postgres/postgres-farm.ts";
import { lsn, timeline } from "../../support/situation.ts";

const root = mkdtempSync(join(tmpdir(), "moved-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const [SHUT_DOWN_IN_RECOVERY, IN_ARCHIVE_RECOVERY] = [2, 5];
const TABLE = "base/5/16384";

function put(directory: string, path: string, contents: string | Buffer, writtenAtS = 1_000.5): void {
  mkdirSync(dirname(join(directory, path)), { recursive: true });
  writeFileSync(join(directory, path), contents);
  utimesSync(join(directory, path), writtenAtS, writtenAtS);
}

function putControl(directory: string, state: number, redoLsn = 100, systemIdentifier = 7n): void {
  const control = Buffer.alloc(296);
  control.writeBigUInt64LE(systemIdentifier, 0);
  control.writeUInt32LE(state, 16);
  control.writeBigUInt64LE(BigInt(redoLsn), 40);
  control.writeUInt32LE(1, 48);
  put(directory, "global/pg_control", control);
}

/** A member whose file names `copy`, which is an exact copy of its stopped directory `old`. */
class Move {
  readonly #home = mkdtempSync(join(root, "m"));
  readonly old = join(this.#home, "old");
  readonly copy = join(this.#home, "new");

  constructor() {
    putControl(this.old, SHUT_DOWN_IN_RECOVERY);
    put(this.old, TABLE, "rows");
    put(this.old, "base/5/pg_internal.init", "cache");
    put(this.old, "pg_xact/000A", "commits");
    for (const name of ["pg_multixact/offsets", "pg_multixact/members", "pg_twophase"])
      mkdirSync(join(this.old, name), { recursive: true });
    markDataDirectory(this.old, CLUSTER_ID, { dataId: "own" });
    put(`${this.old}.guacamole`, "promises.json", '{"walEpoch":3}');
    const of = join(this.#home, "member");
    const socket = `${this.old}.guacamole/supervisor.sock`;
    put(of, "supervisor.json", JSON.stringify({ of, dataDir: this.old, socket }));
    cpSync(this.old, this.copy, { recursive: true });
    put(this.copy, TABLE, "rows");
  }

  readonly #load = (overrides: Environment) =>
    parseMemberConfig(
      `data-dir = "${this.#home}/member"\n[postgres]\ndata-dir = "${this.copy}"\n`,
      overrides,
      {
        hostName: "m1",
        firstAddress: "10.0.0.1",
      },
    );

  get config() {
    const config = this.#load({});
    if (!config.ok) throw new Error(config.error.join());
    return config.value;
  }

  start(): { readonly dataDir: string | undefined; readonly said: string | undefined } {
    const config = configForRunningServer(this.config, this.#load);
    if (!config.ok) throw new Error(config.error.join());
    return { dataDir: config.value.postgres?.dataDir, said: config.value.notInForce };
  }
}

const empty = (directory: string) => rmSync(directory, { recursive: true });

describe("the new directory is used", () => {
  test.each<readonly [string, (move: Move) => void]>([
    ["if it is an exact copy", () => undefined],
    ["if tar has dropped the fractions of its times", ({ copy }) => put(copy, TABLE, "rows", 1_000)],
    ["if it has the times of the copying", ({ copy }) => put(copy, TABLE, "rows", 2_000)],
    ["if it lacks a cache", ({ copy }) => rmSync(join(copy, "base/5/pg_internal.init"))],
    ["if it has the pid file of an earlier pass", ({ copy }) => put(copy, "postmaster.pid", "1\n")],
    ["if it is missing", ({ copy }) => empty(copy)],
    ["if the old one is gone", ({ old }) => empty(old)],
    ["if the old one cannot be read", ({ old }) => put(old, "global/pg_control", "")],
    [
      "if the old one links to it",
      ({ old, copy }) => {
        empty(old);
        symlinkSync(copy, old);
      },
    ],
    [
      "if it is a copy of a crashed server",
      ({ old, copy }) => {
        for (const directory of [old, copy]) putControl(directory, IN_ARCHIVE_RECOVERY);
      },
    ],
    [
      "if it is a base backup",
      ({ copy }) => {
        putControl(copy, IN_ARCHIVE_RECOVERY, 90);
        put(copy, "backup_label", "");
      },
    ],
    ["if it has run since", ({ copy }) => putControl(copy, IN_ARCHIVE_RECOVERY, 200)],
    ["if it is of another system", ({ copy }) => putControl(copy, IN_ARCHIVE_RECOVERY, 90, 8n)],
    [
      "if the old one was found to be other data",
      ({ old }) => {
        putControl(old, SHUT_DOWN_IN_RECOVERY, 200);
        markDataDirectory(old, CLUSTER_ID, { dataId: "own", foundBy: "it was so" });
      },
    ],
  ])("%s", (_what, change) => {
    const move = new Move();
    change(move);
    expect(move.start()).toEqual({ dataDir: move.copy, said: undefined });
    expect(readMarker(move.copy)?.foundBy).toBeUndefined();
  });
});

describe("the old directory stays in use", () => {
  test.each<readonly [string, (move: Move) => void, string]>([
    [
      "if the copy is of the running server",
      ({ copy }) => putControl(copy, IN_ARCHIVE_RECOVERY),
      COPIED_WHILE_RUNNING,
    ],
    [
      "if the copy is from an earlier stop",
      ({ old }) => putControl(old, SHUT_DOWN_IN_RECOVERY, 200),
      "has run since",
    ],
    ["if a table has changed after it was copied", ({ old }) => put(old, TABLE, "ROWS", 1_001), TABLE],
    ["if a table is cut short", ({ copy }) => put(copy, TABLE, "ro", 2_000), TABLE],
    [
      "if a transaction has committed since",
      ({ old }) => put(old, "pg_xact/000A", "COMMITS", 4e9),
      "pg_xact",
    ],
    ["if a table is missing", ({ copy }) => rmSync(join(copy, TABLE)), TABLE],
  ])("%s", (_what, change, why) => {
    const move = new Move();
    change(move);
    const { dataDir, said } = move.start();
    expect(dataDir).toBe(move.old);
    expect(said).toContain(why);
    expect(said).toContain(`'cp -a ${move.old}/. ${move.copy}'`);
    expect(said).toContain(`'cp -a ${move.old}.guacamole/. ${move.copy}.guacamole'`);
    expect(move.start()).toEqual({ dataDir, said });
    expect(readMarker(move.copy)?.foundBy).toContain(why);
  });
});

test("a torn copy is marked by the member, and not by the doctor, until it is copied again", () => {
  const move = new Move();
  putControl(move.copy, IN_ARCHIVE_RECOVERY);
  expect(whyServerWouldBeLost(move.config)).toContain(COPIED_WHILE_RUNNING);
  expect(readMarker(move.copy)).toEqual({ clusterId: CLUSTER_ID, dataId: "own" });
  move.start();
  expect(readMarker(move.copy)).toEqual({
    clusterId: CLUSTER_ID,
    dataId: "own",
    foundBy: COPIED_WHILE_RUNNING,
  });
  putControl(move.copy, SHUT_DOWN_IN_RECOVERY);
  expect(move.start().dataDir).toBe(move.copy);
  expect(readMarker(move.copy)).toEqual({ clusterId: CLUSTER_ID, dataId: "own" });
});

test("a copy that was still in progress loses its mark once it is complete", () => {
  const move = new Move();
  rmSync(join(move.copy, TABLE));
  move.start();
  put(move.copy, TABLE, "rows");
  expect([move.start().dataDir, readMarker(move.copy)?.foundBy]).toEqual([move.copy, undefined]);
});

test("another member's data is never marked", () => {
  const move = new Move();
  putControl(move.copy, IN_ARCHIVE_RECOVERY);
  markDataDirectory(move.copy, CLUSTER_ID, { dataId: "another" });
  move.start();
  expect(readMarker(move.copy)?.foundBy).toBeUndefined();
});

test("once the fencing state has been moved, a bad copy is marked for the supervisor to refuse", () => {
  const move = new Move();
  rmSync(join(move.copy, TABLE));
  renameSync(`${move.old}.guacamole`, `${move.copy}.guacamole`);
  expect(move.start()).toEqual({ dataDir: move.copy, said: undefined });
  expect(readMarker(move.copy)?.foundBy).toContain(TABLE);
});

test("while the old server runs, a copy is torn even if its control file is the same", () => {
  const redo = { timeline: timeline(1), lsn: lsn(100) };
  const copy: DataDirectoryFacts = { control: "running", redo, isShutDown: false, isRunning: false };
  const running = { ...copy, isRunning: true };
  expect(judgeCopy(running, copy, () => null).kind).toBe("torn");
  expect(judgeCopy(running, { ...copy, isShutDown: true }, () => null).kind).toBe("outdated");
  expect(judgeCopy({ ...copy, control: "stopped" }, running, () => null).kind).toBe("continued");
});
