/** Three members and an archive in memory, up to what the API says of them. */

import { expect, test } from "bun:test";
import { ArchiveCheck } from "../../../src/agent/backup/archive-check.ts";
import {
  archiveChecksOf,
  describeRestorable,
  describeUnreadableWal,
} from "../../../src/api/backup/describe-restorable.ts";
import { toInstant } from "../../../src/api/http/instant.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { renderRecoveryWindow } from "../../../src/cli/status/render-status.ts";
import type { ArchiveAttemptResult, ArchiveStatus } from "../../../src/cluster/backup/archive.ts";
import type { Backup } from "../../../src/cluster/backup/backup.ts";
import type { BackupTool } from "../../../src/cluster/backup/backup-tool.ts";
import type { ArchiveCheckProgress } from "../../../src/cluster/backup/checked-wal.ts";
import type { CallHost, RequestOf } from "../../../src/cluster/host-calls.ts";
import type { Observation } from "../../../src/cluster/observation.ts";
import type { ClusterState, FailoverRecord, Operation } from "../../../src/cluster/state.ts";
import type { ClusterSnapshot } from "../../../src/decision/cluster-snapshot.ts";
import { segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import { answering } from "../../support/answering.ts";
import { ownMember } from "../../support/own-member.ts";
import {
  clusterState,
  id,
  lsn,
  observation,
  primary,
  reign,
  standby,
  timeline,
} from "../../support/situation.ts";
import { recorded } from "../../support/wording/outputs.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const BYTES = 2 ** 24;
const NAMES = ["m1", "m2", "m3"];
const wal = (line: number, number: number) => segmentName(timeline(line), lsn(number * BYTES), BYTES);
const range = (from: number, until: number) => ({
  from: toInstant(from * 1_000),
  until: toInstant(until * 1_000),
});

/** Segment n is written during second n. */
function backupIn(number: number): Backup {
  const made = { member: "m2", startedAtMs: 0, bytes: 1, isVerified: true };
  return { ...made, name: `b${number}`, startWal: wal(1, number), endedAtMs: number * 1_000 };
}

class World {
  state: ClusterState = clusterState({ reign: reign({ lineage: { timeline: timeline(1), ancestors: [] } }) });
  readonly observations = new Map<MemberId, Observation>();
  readonly files = new Set([1, 2, 3, 4, 5, 6].map((number) => wal(1, number)));
  archive: ArchiveStatus = { fromWal: wal(1, 1), lastWal: wal(1, 6), completeAt: 7 };
  backups = [backupIn(2), backupIn(5)];
  readonly fetched: { member: string; wal: string }[] = [];
  readonly failingSupervisors = new Set<string>();
  /** The files in each member's `pg_wal`. */
  readonly held = new Map<string, readonly string[]>();
  readonly offers: string[] = [];
  /** What a member with the file achieves in an archive that answers. */
  offerResult: ArchiveAttemptResult = "same";
  readonly #checks = new Map<string, ArchiveCheck>();
  readonly #stored = new Map<string, ArchiveCheckProgress>();
  #nowMs = 0;

  /** How many fetches began in each iteration in which any did. */
  readonly batches: number[] = [];
  /** Set if the command fails for all but the first of several fetches at once. */
  mustRunAlone = false;
  #running = 0;

  lists = 0;
  tablespaceMark = "none";
  iterationMs = 1_000;
  readonly #tool: BackupTool;

  constructor(
    command = "cp",
    tool: BackupTool = { kind: "pg_basebackup", directory: "/b", walDirectory: null },
  ) {
    this.#tool = tool;
    this.setCommand(command);
    for (const name of NAMES) this.start(name);
  }

  setCommand(command: string): void {
    const postgres = { parameters: { cluster: { restore_command: command } } };
    this.state = { ...this.state, spec: { ...this.state.spec, postgres } };
  }

  /** Timeline 2 begins within this segment. */
  fork(number: number, more: Partial<ClusterState> = {}): void {
    const ancestors = [{ timeline: timeline(1), endLsn: lsn(number * BYTES + 100) }];
    this.state = { ...this.state, reign: reign({ lineage: { timeline: timeline(2), ancestors } }), ...more };
  }

  take(name: string, completeAt: number): void {
    this.files.add(name);
    this.archive = { ...this.archive, lastWal: name, completeAt };
  }

  start(member: string): void {
    const quiet = () => {};
    const check = new ArchiveCheck({
      ...ownMember(this),
      supervisor: {
        request: answering(async (request) => {
          const look = null as never;
          const backups = { directory: "/b", backups: this.backups, running: null, problem: null };
          if (request.kind === "list-backups") this.lists += 1;
          if (request.kind !== "check-wal") return { ok: true, look, backups };
          if (this.failingSupervisors.has(member)) throw new Error("the supervisor does not answer");
          this.fetched.push({ member, wal: request.wal });
          this.#running += 1;
          const isDisturbed = this.mustRunAlone && this.#running > 1;
          const isThere =
            /^cp( |$)/.test(request.restoreCommand) && this.files.has(request.wal) && !isDisturbed;
          return { ok: true, look, walProblem: isThere ? null : "absent" };
        }),
      },
      ask: (async (memberId, _call, request) =>
        this.#offer(memberId, request as RequestOf<"offer-wal">)) as CallHost,
      segmentBytes: () => BYTES,
      tablespaceMark: () => this.tablespaceMark,
      backupTool: this.#tool,
      checkedStore: {
        read: () => this.#stored.get(member) ?? null,
        write: (checked) => this.#stored.set(member, checked),
      },
      status: () => this.observations.get(id(member))?.status ?? null,
      clock: { nowMs: () => this.#nowMs, wallMs: () => 0, sleep: async () => {} },
      log: { error: quiet, warn: quiet, info: quiet, debug: quiet },
    });
    this.#checks.set(member, check);
  }

  #offer(memberId: MemberId, request: RequestOf<"offer-wal">) {
    const member = NAMES.find((name) => id(name) === memberId) ?? "";
    if (this.failingSupervisors.has(member)) return { ok: false, error: "no member answers that" };
    const isReached = request.probes.some((name) => this.files.has(name));
    const value = !this.held.get(member)?.includes(request.wal)
      ? "not-here"
      : isReached
        ? this.offerResult
        : "away";
    if (value === "same") this.files.add(request.wal);
    this.offers.push(`${member} ${request.wal} ${value}`);
    return { ok: true, value };
  }

  end(member: string): void {
    this.#checks.delete(member);
    const last = this.observations.get(id(member));
    if (last !== undefined) this.observations.set(id(member), { ...last, isConnected: false });
  }

  async after(seconds: number) {
    for (let second = 0; second < seconds; second += 1) {
      for (const [name, each] of this.#checks) {
        each.runIteration();
        const archive = { ...this.archive, ...(each.status === null ? {} : { check: each.status }) };
        const postgres =
          name === "m1"
            ? { ...primary(1, []), timeline: timeline(1) }
            : standby({ receivedLsn: lsn(7 * BYTES) });
        this.observations.set(id(name), observation(name, { postgres, more: { archive } }));
      }
      await new Promise(setImmediate);
      if (this.#running > 0) this.batches.push(this.#running);
      this.#running = 0;
      this.#nowMs += this.iterationMs;
    }
    return describeRestorable(this.snapshot);
  }

  get snapshot(): ClusterSnapshot {
    const { state, observations } = this;
    return {
      selfId: id("m1"),
      selfStatus: null,
      state,
      observations,
      raft: null as never,
      appliedIndex: 0,
      nowMs: 0,
      nowWallMs: 0,
    };
  }
}

async function checkedWorld(): Promise<World> {
  const world = new World();
  expect((await world.after(20)).restorable).toEqual(range(2, 7));
  return world;
}

test("one standby checks, says how far it is, and fetches a new file once", async () => {
  const world = new World();
  expect(await world.after(5)).toEqual({
    restorable: null,
    restorableNote: recorded("no-moment-is-known"),
  });
  expect((await world.after(15)).restorable).toEqual(range(2, 7));
  expect([...new Set(world.fetched.map(({ member }) => member))]).toEqual(["m2"]);
  world.fetched.length = 0;
  world.take(wal(1, 7), 8);
  expect((await world.after(1)).restorable).toEqual(range(2, 7));
  expect((await world.after(10)).restorable).toEqual(range(2, 8));
  expect(world.fetched).toEqual([{ member: "m2", wal: wal(1, 7) }]);
});

async function worldBehindUntil(last: number): Promise<World> {
  const world = await checkedWorld();
  for (let number = 7; number <= last; number += 1) world.take(wal(1, number), number + 1);
  [world.batches.length, world.fetched.length] = [0, 0];
  return world;
}

test("a check that is behind takes more files at once without a pause, and one at a time once it is level", async () => {
  const world = await worldBehindUntil(58);
  world.iterationMs = 0;
  expect((await world.after(15)).restorable).toEqual(range(2, 59));
  expect(world.batches).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 8, 8]);
  expect(new Set(world.fetched.map((each) => each.wal)).size).toBe(52);
  for (const number of [59, 60]) world.take(wal(1, number), number + 1);
  await world.after(5);
  expect(world.batches).toHaveLength(10);
  world.iterationMs = 1_000;
  await world.after(5);
  expect(world.batches.slice(10)).toEqual([1, 1]);
});

test("the WAL of an older backup is checked although new files arrive during every fetch", async () => {
  const world = await worldBehindUntil(60);
  world.backups = [...world.backups, backupIn(60)];
  world.tablespaceMark = "changed, so that the backups are listed";
  for (let number = 61; number < 151; number += 3) {
    for (const each of [number, number + 1, number + 2]) world.take(wal(1, each), each + 1);
    await world.after(1);
  }
  expect((await world.after(0)).restorable?.from).toBe(toInstant(2_000));
});

test("a file that fails in a batch is missing only once it has failed alone, and no later file counts", async () => {
  const world = await worldBehindUntil(30);
  world.files.delete(wal(1, 11));
  await world.after(8);
  expect(world.batches).toEqual([1, 2, 3, 1]);
  const [check] = archiveChecksOf(world.snapshot).filter(({ verdict }) => verdict !== null);
  expect(check?.verdict).toMatchObject({ restorable: null, missing: { wal: wal(1, 11), isGap: true } });
  expect(check?.checked?.ranges).toEqual([{ from: 2 * BYTES, to: 11 * BYTES }]);
});

test("a command that cannot run twice at once causes no warning", async () => {
  const world = await worldBehindUntil(30);
  world.mustRunAlone = true;
  for (let second = 0; second < 30; second += 1) {
    await world.after(1);
    expect(describeUnreadableWal(world.snapshot)).toEqual([]);
  }
  expect((await world.after(0)).restorable).toEqual(range(2, 31));
  expect(world.batches.filter((size) => size > 1)).toEqual([2]);
});

test.each([
  ["--archive-async", 1],
  ["--spool-path=/spool", 1],
  ["--no-archive-async", 8],
])("a command with %s fetches at most %d at once, because a spool is shared", async (option, sizeMax) => {
  const world = await worldBehindUntil(58);
  world.setCommand(`cp ${option}`);
  expect((await world.after(70)).restorable).toEqual(range(2, 59));
  expect(Math.max(...world.batches)).toBe(sizeMax);
});

test("without a command or a backup nothing is fetched, and the reason is given", async () => {
  const world = new World("");
  expect((await world.after(20)).restorableNote).toContain(wording("no-restore-command-is-set"));
  world.backups = [];
  await world.after(20);
  world.setCommand("cp");
  expect((await world.after(20)).restorableNote).toContain(wording("does-not-see-those"));
  expect(world.fetched).toEqual([]);
});

test("what was checked does not count for another command, from the moment it is set", async () => {
  const world = await checkedWorld();
  world.setCommand("fetch --key=hush");
  expect((await world.after(0)).restorable).toBeNull();
  const told = await world.after(5);
  expect(told.restorable).toBeNull();
  expect(told.restorableNote).toContain(wording("does-not-return-on", wal(1, 5), "m2"));
  const warnings = describeUnreadableWal(world.snapshot);
  expect(warnings).toMatchObject([{ code: "archive-unreadable" }]);
  expect(JSON.stringify([told, warnings, [...world.observations]])).not.toContain("hush");
});

test.each([2, 4])("the range shrinks when file %d vanishes, and grows when it is back", async (number) => {
  const world = await checkedWorld();
  world.files.delete(wal(1, number));
  const told = await world.after(130);
  expect(told.restorable).toEqual(range(5, 7));
  expect(told.restorableNote).toContain(wal(1, number));
  world.files.add(wal(1, number));
  expect((await world.after(15)).restorable).toEqual(range(2, 7));
  expect(describeUnreadableWal(world.snapshot)).toEqual([]);
});

test("the warning about a file that only an older backup needs stays while new files are fetched", async () => {
  const world = await checkedWorld();
  world.files.delete(wal(1, 2));
  await world.after(130);
  for (let number = 7; number < 12; number += 1) {
    world.take(wal(1, number), number + 1);
    await world.after(1);
    expect(describeUnreadableWal(world.snapshot)).toMatchObject([{ code: "archive-unreadable" }]);
  }
  world.backups = [backupIn(5)];
  await world.after(20);
  expect(describeUnreadableWal(world.snapshot)).toEqual([]);
});

test("nothing is claimed of an archive that is away, or that does not return its newest file", async () => {
  const away = await checkedWorld();
  away.files.clear();
  expect((await away.after(65)).restorable).toBeNull();
  const world = await checkedWorld();
  world.archive = { ...world.archive, lastWal: wal(1, 7), completeAt: 8 };
  expect((await world.after(5)).restorable).toBeNull();
});

test("an archive that has lost all it had returned has a gap", async () => {
  const world = await checkedWorld();
  world.files.clear();
  await world.after(200);
  expect(archiveChecksOf(world.snapshot).flatMap(({ verdict }) => verdict?.missing?.isGap ?? [])).toEqual([
    true,
  ]);
});

test("a backup that is gone counts no more", async () => {
  const world = await checkedWorld();
  expect(describeRestorable(world.snapshot, ["b5"]).restorable).toBeNull();
  world.backups = [backupIn(5)];
  expect((await world.after(20)).restorable).toEqual(range(5, 7));
});

test("a new backup is not asked for once more while members have not seen it", async () => {
  const world = await checkedWorld();
  world.backups = [{ ...backupIn(2), lacksTablespace: true }];
  expect((await world.after(20)).restorableNote).toContain(wording("make-new-backup"));
  expect(describeRestorable(world.snapshot, ["b2", "b5"]).restorableNote).toContain(
    wording("not-checked-yet"),
  );
});

test("another member, and one that has restarted, go on from the record", async () => {
  const world = await checkedWorld();
  await world.after(130);
  world.fetched.length = 0;
  world.end("m2");
  expect((await world.after(0)).restorable).toBeNull();
  expect((await world.after(10)).restorable).toEqual(range(2, 7));
  world.observations.clear();
  for (const name of NAMES) world.start(name);
  expect((await world.after(10)).restorable).toEqual(range(2, 7));
  expect(world.fetched.map((each) => each.wal)).toEqual([2, 3, 2, 3].map((number) => wal(1, number)));
});

test("a file that the archive has lost is archived again by the member that has it", async () => {
  const world = await checkedWorld();
  world.failingSupervisors.add("m1");
  world.held.set("m3", [wal(1, 2)]);
  world.files.delete(wal(1, 2));
  expect((await world.after(60)).restorable).toEqual(range(2, 7));
  expect(world.offers).toEqual([`m2 ${wal(1, 2)} not-here`, `m3 ${wal(1, 2)} same`]);
});

test("files that were seen just before a power cut are fetched again, and older ones are not", async () => {
  const world = await checkedWorld();
  await world.after(130);
  const young = [7, 8, 9].map((number) => wal(1, number));
  for (const [at, name] of young.entries()) world.take(name, 8 + at);
  expect((await world.after(10)).restorable).toEqual(range(2, 10));
  world.held.set("m1", young);
  for (const name of young) world.files.delete(name);
  world.fetched.length = 0;
  world.observations.clear();
  for (const name of NAMES) world.start(name);
  expect((await world.after(25)).restorable).toEqual(range(2, 10));
  expect(world.offers).toEqual(young.map((name) => `m1 ${name} same`));
  expect(world.fetched.map((each) => each.wal)).not.toContain(wal(1, 6));
});

test("an archive that is away is tried once a minute, and gets nothing", async () => {
  const world = await checkedWorld();
  world.held.set("m1", [...world.files]);
  world.files.clear();
  await world.after(340);
  expect(world.files.size).toBe(0);
  expect(world.offers.filter((each) => each.startsWith("m1")).length).toBe(5);
});

test.each<[ArchiveAttemptResult, string]>([
  ["cut-short", wording("archive-command-does-not-replace")],
  ["other", wording("nothing-was-overwritten")],
  ["refused", wording("does-not-come-back-after")],
])("if the offer ends with %s, the warning names the file and the way out", async (result, words) => {
  const world = await checkedWorld();
  world.held.set("m1", [wal(1, 2)]);
  world.files.delete(wal(1, 2));
  world.offerResult = result;
  await world.after(70);
  const [{ hint = "" } = {}] = describeUnreadableWal(world.snapshot);
  expect(hint).toContain(words);
  expect(hint).toContain(wording("move-out-of-archive", wal(1, 2)));
  if (result === "refused") expect(hint).toContain("guacamole backup create");
  world.offerResult = "same";
  expect((await world.after(70)).restorable).toEqual(range(2, 7));
});

test("a member whose supervisor cannot check leaves it to the next", async () => {
  const world = new World();
  world.failingSupervisors.add("m2");
  expect((await world.after(25)).restorable).toEqual(range(2, 7));
  for (const name of NAMES) world.failingSupervisors.add(name);
  expect((await world.after(80)).restorableNote).toContain(wording("cannot-be-checked-on", "m1, m2, m3"));
});

test("after a failover the new timeline's history is needed too", async () => {
  const world = await checkedWorld();
  world.fork(7);
  world.take(wal(2, 7), 8);
  expect((await world.after(5)).restorableNote).toContain(wording("does-not-return", "00000002.history"));
  world.files.add("00000002.history");
  expect((await world.after(15)).restorable).toEqual(range(2, 8));
});

const RESTORE = {
  atMs: 19_000,
  phases: [{ phase: "revoked", afterMs: 1_000 }],
  loss: "the data was restored to an earlier time",
};

test.each<[string, Partial<ClusterState>]>([
  [
    "its replaced history",
    { replacedHistories: [{ timeline: timeline(1), ancestors: [], untilMs: 20_000 }] },
  ],
  ["its failover's record", { failovers: [RESTORE as unknown as FailoverRecord] }],
])("after a restore, known by %s, only later moments and earlier backups count", async (_by, more) => {
  const world = await checkedWorld();
  world.fork(3, more);
  expect((await world.after(0)).restorable).toBeNull();
  expect((await world.after(5)).restorable).toBeNull();
  expect(describeUnreadableWal(world.snapshot)).toEqual([]);
  world.files.add("00000002.history");
  world.take(wal(2, 3), 25);
  const told = await world.after(10);
  expect(told.restorable).toEqual(range(20, 25));
  expect(told.restorableNote).toContain(wording("earlier-moments-can-be-restored"));
  world.backups = [backupIn(5)];
  expect((await world.after(20)).restorableNote).toContain(wording("no-backup-is-of-cluster"));
});

test("WAL that has gone with its backup is not missed, although the list is older than the removal", async () => {
  const world = await checkedWorld();
  // The look at the first file, which is due each minute, falls between two lists.
  for (let second = 0; second < 70; second += 1) {
    world.backups = [backupIn(2), backupIn(5)];
    for (const number of [2, 3, 4]) world.files.add(wal(1, number));
    await world.after(16);
    world.state = { ...world.state, expiry: { id: `e${second}`, backups: second % 2 === 0 ? ["b2"] : null } };
    world.backups = [backupIn(5)];
    for (const number of [2, 3, 4]) world.files.delete(wal(1, number));
    for (let turn = 0; turn < 5; turn += 1) {
      await world.after(1);
      expect(describeUnreadableWal(world.snapshot)).toEqual([]);
    }
    world.state = { ...world.state, expiry: { id: `e${second}`, backups: null } };
  }
});

test("pgBackRest's list is read seldom, and at once when a backup or a tablespace is made", async () => {
  const world = new World("cp", {
    kind: "pgbackrest",
    program: "p",
    stanza: "s",
    configFile: null,
    repository: null,
  });
  await world.after(300);
  expect(world.lists).toBe(NAMES.length);
  const made = { id: "op", kind: "backup", status: "succeeded" } as Operation;
  world.state = { ...world.state, operations: [made] };
  await world.after(5);
  expect(world.lists).toBe(2 * NAMES.length);
  world.backups = [{ ...backupIn(2), lacksTablespace: true }];
  world.tablespaceMark = "one";
  expect((await world.after(5)).restorableNote).toContain(wording("tablespace-was-created"));
  expect(world.lists).toBe(3 * NAMES.length);
});

test("after a site has given way, no backup of a timeline number that it had used counts", async () => {
  const world = await checkedWorld();
  const givenUp = { timeline: timeline(1), ancestors: [], untilMs: 20_000, givenUpTo: timeline(1) };
  world.fork(3, { replacedHistories: [givenUp] });
  world.files.add("00000002.history");
  world.take(wal(2, 3), 25);
  const told = await world.after(15);
  expect(told.restorable).toBeNull();
  expect(told.restorableNote).toContain(wording("no-backup-is-of-cluster"));
});

test("the verified range does not stand alone beside a failure of the storage", async () => {
  const { snapshot } = await checkedWorld();
  expect(renderRecoveryWindow(describeRestorable(snapshot))).toMatch(
    regex`^${wordingLike("restorable-from-verified-up-to", /\S+/)}`,
  );
  expect(describeRestorable(snapshot).restorableNote).not.toContain(wording("that-was-earlier-check"));
  expect(describeRestorable(snapshot, undefined, true).restorableNote).toContain(
    wording("may-be-unreadable-now", wording("host-could-not-list-backups")),
  );
  const state = { ...snapshot.state, jobs: { backup: { failed: {} as never } } };
  expect(describeRestorable({ ...snapshot, state }).restorableNote).toContain(
    wording("may-be-unreadable-now", wording("last-backup-failed")),
  );
});
