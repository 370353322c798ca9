/** When backups and rehearsals are due beside their schedule, and what is said when they fail (M2, M3). */

import { expect, test } from "bun:test";
import { describeJob, describeJobProblems } from "../../../../src/api/backup/describe-jobs.ts";
import { lastDue, whyScheduleIsInvalid } from "../../../../src/base/schedule.ts";
import {
  DEFAULT_PGBACKREST_INVOCATION,
  stanzaArchiveCommands,
} from "../../../../src/cluster/backup/archive-setting.ts";
import type { BackupsSpec } from "../../../../src/cluster/backup/backups-spec.ts";
import { type ArchiveCheckStatus, restoreCommandHashOf } from "../../../../src/cluster/backup/checked-wal.ts";
import type { Job, RestoreTestResult } from "../../../../src/cluster/backup/job-records.ts";
import { withJobsRecorded } from "../../../../src/cluster/backup/record-jobs.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { StandbyClusterState } from "../../../../src/cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import {
  archiveGapNeedingBackup,
  decideJob,
  isJobPending,
} from "../../../../src/decision/backup/decide-job.ts";
import { commandOf, refusal, stateAfter } from "../../../support/applied-commands.ts";
import { clusterState, id, primary, reign, standby, status, timeline } from "../../../support/situation.ts";

const [SECOND, HOUR, DAY] = [1_000, 3_600_000, 86_400_000];
const NOON = Date.parse("2027-01-04T12:00:00Z");
const DAILY: BackupsSpec = { schedule: { full: "0 2 * * *" } };
const CHECK: ArchiveCheckStatus = {
  backupCount: 1,
  newestBackupAtMs: null,
  isUnable: false,
  checked: null,
  verdict: null,
};

class Story {
  state: ClusterState = clusterState();
  nowMs = NOON;
  check = CHECK;
  lastingGap: string | null = null;

  more: Partial<MemberStatus> = {};
  standbys: readonly MemberStatus[] = [];

  constructor(backups = DAILY, over: Partial<ClusterState> = {}) {
    this.state = { ...this.state, ...over };
    this.set(backups);
  }

  set(backups: BackupsSpec): void {
    this.commit({
      kind: "change-spec",
      generation: this.state.generation,
      spec: { ...this.state.spec, backups },
    });
  }

  commit(change: Change): void {
    this.state = stateAfter(this.state, commandOf(change, "m1", this.nowMs));
  }

  get statuses() {
    return [
      status("m1", {
        postgres: primary(1, []),
        more: { archive: { lastWal: null, check: this.check }, ...this.more },
      }),
      ...this.standbys,
    ];
  }

  /** Begins what is due. @returns its cause and type, or why nothing is begun. */
  iterate(afterMs = 0, job: Job = "backup"): string {
    this.nowMs += afterMs;
    const { state, statuses, lastingGap, nowMs: nowWallMs } = this;
    const decision = decideJob({ state, statuses, lastingGap, nowWallMs }, job);
    if (decision.kind === "hold") return decision.reason;
    const { run } = decision;
    const change = {
      kind: "begin-job",
      job,
      operationId: `${job}-${run.number}`,
      memberId: id("m3"),
      run,
    } as const;
    this.commit(change);
    expect(refusal(this.state, { ...change, operationId: "of another leader" })).toBe("stale-operation");
    return [run.cause, run.type ?? [], run.attempt === 1 ? [] : run.attempt].flat().join(" ");
  }

  end(status: "succeeded" | "failed" = "succeeded", job: Job = "backup"): this {
    const operationId = this.state.jobs?.[job]?.turn?.operationId ?? "";
    this.commit({ kind: "finish-operation", operationId, status, message: "/backup is full" });
    return this;
  }

  /** One that the schedule begins. */
  rehearse(rehearsed: RestoreTestResult): this {
    this.nowMs += SECOND;
    const operationId = `rehearsal-${this.nowMs}`;
    const number = (this.state.jobs?.rehearsal?.turn?.number ?? 0) + 1;
    const run = { number, servesMs: this.nowMs, cause: "schedule", attempt: 1 } as const;
    this.commit({ kind: "begin-job", job: "rehearsal", operationId, memberId: id("m3"), run });
    const status = rehearsed.fault === undefined ? "succeeded" : "failed";
    this.commit({ kind: "finish-operation", operationId, status, message: "", rehearsed });
    return this;
  }

  restore(): this {
    return this.#become({
      replacedHistories: [{ timeline: timeline(1), ancestors: [], untilMs: this.nowMs }],
    });
  }

  changeMajor(): this {
    const { formerSystems = [], systemIdentifier } = this.state;
    return this.#become({
      formerSystems: [...formerSystems, `${systemIdentifier}`],
      systemIdentifier: `${systemIdentifier}1`,
    });
  }

  /** As a site that has followed another. */
  promote(): this {
    this.state = { ...this.state, following: {} as StandbyClusterState };
    return this.#become({ following: null });
  }

  #become(changes: Partial<ClusterState>): this {
    const applied = {
      state: { ...this.state, ...changes },
      outcome: { ok: true },
      events: [],
    } as const;
    this.state = withJobsRecorded(this.state, commandOf({ kind: "note-request" }), applied)
      .state as ClusterState;
    return this;
  }

  get warnings(): readonly string[] {
    return describeJobProblems(this.state, this.nowMs).map(({ code }) => code);
  }
}

function backedUp(backups = DAILY): Story {
  const story = new Story(backups);
  expect(story.iterate()).toBe("first full");
  return story.end();
}

test("the first backup begins at once, unless a member sees one", () => {
  expect(backedUp().iterate(HOUR)).toBe("not-due");
  const story = new Story();
  story.check = { ...CHECK, newestBackupAtMs: NOON - DAY };
  expect([story.iterate(), story.iterate(14 * HOUR), story.iterate()]).toEqual([
    "not-due",
    "schedule full",
    "not-due",
  ]);
});

test("a backup follows a change of the major without a schedule, until one has succeeded", () => {
  const story = backedUp();
  story.set({});
  expect(story.changeMajor().state.jobs?.backup?.succeeded).toBeUndefined();
  expect([story.iterate(), story.end("failed").iterate(), story.warnings]).toEqual([
    "major full",
    "not-due",
    ["backup-failed"],
  ]);
  expect([story.iterate(HOUR), story.end().iterate(DAY), story.warnings]).toEqual([
    "major full 2",
    "not-due",
    [],
  ]);
});

test("none follows it in a cluster that had none", () => {
  expect(new Story({}).changeMajor().iterate()).toBe("not-due");
});

test("what was checked of one major's archive says nothing of the next, under the same command", () => {
  const story = new Story();
  const marks = [story.state, story.changeMajor().state, story.changeMajor().state].map(restoreCommandHashOf);
  expect(new Set(marks).size).toBe(3);
});

test("a time that passes during a backup gets its own afterwards", () => {
  const story = new Story();
  expect([story.iterate(), story.iterate(DAY), story.end().iterate()]).toEqual([
    "first full",
    "running",
    "schedule full",
  ]);
});

test("a new schedule makes up no time from before it", () => {
  const story = backedUp();
  story.nowMs += 5 * HOUR;
  story.set({ schedule: { full: "0 14 * * *" } });
  expect(story.iterate()).toBe("not-due");
});

test("a failed backup is tried again ever more rarely, and its type is not forgotten", () => {
  const story = backedUp({ schedule: { full: "0 2 * * *", incremental: "0 3 * * *" } });
  expect(story.iterate(14 * HOUR)).toBe("schedule full");
  expect([story.end("failed").iterate(9 * SECOND), story.iterate(SECOND)]).toEqual([
    "not-due",
    "schedule full 2",
  ]);
  expect([story.end("failed").iterate(39 * SECOND), story.iterate(SECOND)]).toEqual([
    "not-due",
    "schedule full 3",
  ]);
  expect(story.end("failed").warnings).toEqual(["backup-failed"]);
  story.nowMs += HOUR;
  expect([story.warnings, story.iterate()]).toEqual([["backup-failed", "backup-overdue"], "schedule full"]);
  expect([story.end().warnings, story.iterate(HOUR)]).toEqual([[], "not-due"]);
});

test("a backup that an operator has cancelled is no failure, and is not begun again", () => {
  const story = new Story();
  story.iterate();
  story.commit({ kind: "cancel-host-operation", operationId: "backup-1" });
  expect([story.end("failed").warnings, story.iterate(HOUR)]).toEqual([[], "not-due"]);
});

test("each restore is followed by one backup that began after it", () => {
  const story = backedUp();
  expect([story.restore().iterate(), story.restore().end().iterate(), story.end().iterate()]).toEqual([
    "restore full",
    "restore full",
    "not-due",
  ]);
  expect(story.restore().iterate()).toBe("restore full");
});

test("a gap and a new tablespace each cost one backup, also if that does not help", () => {
  const story = backedUp();
  story.lastingGap = "000000010000000000000007";
  expect([story.iterate(), story.end().iterate()]).toEqual(["gap full", "not-due"]);
  story.lastingGap = null;
  story.check = { ...CHECK, lacksTablespace: true };
  expect([story.iterate(), story.end().iterate()]).toEqual(["tablespace full", "not-due"]);
  story.check = { ...CHECK, lacksTablespace: true, tablespaceMark: "with a second one" };
  expect([story.iterate(), story.end().iterate()]).toEqual(["tablespace full", "not-due"]);
});

test("a gap counts only by a member that has seen the last backup", () => {
  const story = backedUp();
  const missing = { wal: "7", member: "m1", why: "", isGap: true } as const;
  const verdict = { commandMark: "", restorable: null, neededCount: 2, returnedCount: 1, missing };
  const gapSeenAt = (newestBackupAtMs: number) => {
    story.check = { ...CHECK, newestBackupAtMs, verdict };
    return archiveGapNeedingBackup(story);
  };
  expect([gapSeenAt(NOON - DAY), gapSeenAt(NOON)]).toEqual([null, "7"]);
});

test("a clock that was a year ahead keeps no backup off", () => {
  const story = backedUp();
  expect(story.iterate(365 * DAY)).toBe("schedule full");
  story.end().nowMs = NOON + HOUR;
  expect([story.iterate(13 * HOUR), story.end().iterate(), story.iterate(DAY)]).toEqual([
    "schedule full",
    "not-due",
    "schedule full",
  ]);
});

test("nothing begins without a primary, and that is a warning in the end", () => {
  const { state } = backedUp();
  const view = {
    state,
    statuses: [status("m1", { postgres: standby() })],
    lastingGap: null,
    nowWallMs: NOON + DAY,
  };
  expect(decideJob(view, "backup")).toEqual({ kind: "hold", reason: "no-primary" });
  const unpromoted = {
    ...view,
    state: { ...state, reign: reign({ lineage: null }) },
    statuses: new Story().statuses,
  };
  expect(decideJob(unpromoted, "backup")).toEqual({ kind: "hold", reason: "no-primary" });
  expect(describeJobProblems(state, NOON + DAY)).toMatchObject([{ code: "backup-overdue" }]);
});

test.each([
  ["backup", undefined, []],
  ["rehearsal", undefined, []],
  ["rehearsal", "files", ["rehearsal-failed"]],
] as const)("a %s that fails after a handover, with the fault %p, leaves %p", (job, fault, warnings) => {
  const story = new Story({ ...DAILY, rehearsal: { schedule: "0 2 * * *" } });
  const run = { number: 1, servesMs: NOON, cause: "schedule", attempt: 1 } as const;
  story.commit({ kind: "begin-job", job, operationId: "met", memberId: id("m3"), run });
  story.state = { ...story.state, reign: null, following: {} as StandbyClusterState };
  const rehearsed = fault && { rehearsed: { backup: "b", backupAtMs: NOON, fault } };
  story.commit({ kind: "finish-operation", operationId: "met", status: "failed", message: "", ...rehearsed });
  expect(story.warnings).toEqual(warnings);
  expect(describeJob(story.state, job, NOON)?.nextAt ?? null).toBeNull();
});

test("a rehearsal waits for the backup of its time, and is given up after three failures", () => {
  const story = backedUp({ ...DAILY, rehearsal: { schedule: "0 2 * * *" } });
  const rehearse = (afterMs: number) => story.iterate(afterMs, "rehearsal");
  expect([story.iterate(14 * HOUR), rehearse(0)]).toEqual(["schedule full", "backup-first"]);
  story.end();
  const attempts = [1, 2, 3].map(() => [rehearse(60 * SECOND), story.end("failed", "rehearsal")][0]);
  expect([...attempts, rehearse(HOUR)]).toEqual(["schedule", "schedule 2", "schedule 3", "not-due"]);
  expect(story.warnings).toEqual(["rehearsal-failed", "rehearsal-overdue"]);
});

test("schedules are read as in crontab", () => {
  const wrong = ["0 2 30 2 *", "0 0 2 * * *", "daily", "every 5", "every 10ms", ""];
  expect(wrong.filter((text) => whyScheduleIsInvalid(text) === null)).toEqual([]);
  const last = (text: string) => lastDue({ text, timeZone: "America/New_York" }, 0, NOON + 5 * SECOND);
  expect(["* * * * *", "0 2 * * sun", "every 5h"].map(last)).toEqual([
    NOON,
    NOON - 29 * HOUR,
    NOON - ((NOON / HOUR) % 5) * HOUR,
  ]);
});

test("a backup that a rehearsal could not recover is marked until it passes one, and one new backup follows", () => {
  const story = backedUp({ ...DAILY, rehearsal: { schedule: "@weekly" } });
  const marked = () => story.state.jobs?.rehearsal?.faults?.map(({ backup }) => backup);
  expect(story.rehearse({ backup: "a", backupAtMs: 1, fault: "contents" }).iterate(SECOND)).toBe("not-due");
  expect(story.rehearse({ backup: "b", backupAtMs: 2, fault: "files" }).iterate(SECOND)).toBe(
    "rehearsal full",
  );
  expect(story.end().iterate(SECOND)).toBe("not-due");
  story.rehearse({ backup: "c", backupAtMs: 3 });
  expect(marked()).toEqual(["a", "b"]);
  story.rehearse({ backup: "a", backupAtMs: 1 });
  expect(marked()).toEqual(["b"]);
});

test("a failed rehearsal is a warning also after an older backup has passed", () => {
  const story = backedUp({ ...DAILY, rehearsal: { schedule: "@weekly" } });
  story.rehearse({ backup: "b", backupAtMs: 2, fault: "contents" });
  expect(story.rehearse({ backup: "a", backupAtMs: 1 }).warnings).toEqual(["rehearsal-failed"]);
  expect(story.rehearse({ backup: "c", backupAtMs: 3 }).warnings).toEqual([]);
});

test("several causes at once begin one backup each, and then failures are waited out", () => {
  const story = backedUp({ ...DAILY, rehearsal: { schedule: "@weekly" } });
  story.check = { ...CHECK, lacksTablespace: true, tablespaceMark: "one" };
  story.lastingGap = "000000010000000000000007";
  story.rehearse({ backup: "a", backupAtMs: 1, fault: "wal" }).restore();
  for (const cause of ["restore", "gap", "rehearsal", "tablespace"]) {
    expect(story.iterate(1)).toBe(`${cause} full`);
    story.end("failed");
  }
  expect(story.iterate(1)).toBe("not-due");
  expect(story.iterate(10 * SECOND)).toBe("tablespace full 2");
  expect(story.end("failed").iterate(1)).toBe("not-due");
});

function archiving(backups: BackupsSpec): Story {
  const cluster = { archive_mode: "on", ...stanzaArchiveCommands("orders", DEFAULT_PGBACKREST_INVOCATION) };
  return new Story(backups, {
    spec: { ...clusterState().spec, postgres: { parameters: { cluster } } },
  });
}

test("the first backup is rehearsed at once, and later ones by the schedule", () => {
  const story = archiving(DAILY);
  expect([story.iterate(), story.iterate(0, "rehearsal")]).toEqual(["first full", "not-due"]);
  expect(story.end().iterate(0, "rehearsal")).toBe("set-up-first");
  story.standbys = [status("m2", { postgres: standby() })];
  expect(story.iterate(0, "rehearsal")).toBe("first");
  expect(story.end("failed", "rehearsal").iterate(10 * SECOND, "rehearsal")).toBe("first 2");
  story.end("succeeded", "rehearsal");
  expect([story.iterate(DAY), story.end().iterate(0, "rehearsal")]).toEqual(["schedule full", "not-due"]);
});

test("a cluster that was stored with an untested backup gets no rehearsal unasked", () => {
  const story = archiving(DAILY);
  expect(story.iterate()).toBe("first full");
  const { rehearsal: _, ...jobs } = story.end().state.jobs ?? {};
  story.state = { ...story.state, jobs };
  expect([story.iterate(DAY), story.end().iterate(0, "rehearsal")]).toEqual(["schedule full", "not-due"]);
});

test("the first backup waits for the stanza, and a time of the schedule does not", () => {
  const story = archiving(DAILY);
  story.more = { stanza: { name: "orders", state: "pending" } };
  expect([story.iterate(), story.iterate(DAY)]).toEqual(["archive-first", "first full"]);
});

test("each promotion of a site with an archive is followed by a full backup, also without a schedule", () => {
  const story = archiving({ timeZone: "UTC" });
  expect([story.iterate(), story.promote().iterate()]).toEqual(["not-due", "promotion full"]);
  expect(story.end("failed").iterate()).toBe("not-due");
  expect(story.promote().iterate()).toBe("promotion full");
  expect([story.end().iterate(DAY), story.iterate(0, "rehearsal")]).toEqual(["not-due", "not-due"]);
  expect(story.changeMajor().iterate()).toBe("major full");
});

test("a promoted site rehearses no backup from the time in which it followed", () => {
  const story = archiving(DAILY);
  story.standbys = [status("m2", { postgres: standby() })];
  story.iterate();
  expect([story.end().promote().iterate(), story.iterate(0, "rehearsal")]).toEqual([
    "promotion full",
    "set-up-first",
  ]);
  expect(story.end().iterate(0, "rehearsal")).toBe("first");
});

test("where that backup fails, another one that leads to the present will do", () => {
  const story = archiving({ timeZone: "UTC" });
  story.promote().iterate();
  story.end("failed");
  const isOwedWith = (reached: number | undefined) => {
    const restorable = { backup: "by hand", fromMs: 1, untilMs: 2 };
    const verdict = { commandMark: restoreCommandHashOf(story.state), restorable, missing: null };
    story.check = { ...CHECK, verdict, checked: { reached: { timeline: reached } } } as ArchiveCheckStatus;
    return isJobPending(story, "backup");
  };
  expect([isOwedWith(0), isOwedWith(story.state.reign?.lineage?.timeline)]).toEqual([true, false]);
  expect(story.iterate(DAY)).toBe("not-due");
});

test("but not without a place for backups, or without an archive", () => {
  const placeless = archiving({ timeZone: "UTC" });
  placeless.more = { backupTool: "none" };
  for (const story of [placeless, new Story({ timeZone: "UTC" })])
    expect(story.promote().iterate()).toBe("not-due");
});
