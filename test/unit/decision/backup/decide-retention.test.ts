import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { err, ok } from "../../../../src/base/result.ts";
import { nextDue } from "../../../../src/base/schedule.ts";
import { segmentPositionDigitsOf } from "../../../../src/base/wal-names.ts";
import type { Backup } from "../../../../src/cluster/backup/backup.ts";
import type { RestoreTestSpec, Retention } from "../../../../src/cluster/backup/backups-spec.ts";
import type { HostStorage } from "../../../../src/cluster/backup/expiry.ts";
import { chooseBackup, restoreExpectationOf } from "../../../../src/cluster/backup/restore-plan.ts";
import type { TimelineLineage } from "../../../../src/cluster/safety/epoch-state.ts";
import type { Operation, ReplacedHistory } from "../../../../src/cluster/state.ts";
import { decideRetention, type RetentionView } from "../../../../src/decision/backup/decide-retention.ts";
import { updateSteadyClock } from "../../../../src/decision/backup/steady-clock.ts";
import {
  backupAt,
  checkedOf,
  DAY,
  HOUR,
  lsnAt,
  MINUTE,
  rehearsed,
  stateWith,
  storageOf,
  viewOf,
  walAt,
} from "../../../support/backup/kept-backups.ts";
import { id, lsn, reign, standby, timeline } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const DAILY = [1, 2, 3, 4, 5].map((day) => backupAt(day * DAY));
const NOW = 5 * DAY + HOUR;
const TWO_DAYS = { windowMs: 2 * DAY };

const daily = (retention: Retention = TWO_DAYS, backups = DAILY) =>
  viewOf(stateWith(retention), backups, NOW);
const reasons = (view: RetentionView) =>
  decideRetention(view)
    .backups.map(({ stays }) => stays?.reason ?? "goes")
    .join(" ");
const cutOf = (view: RetentionView) => decideRetention(view).cut?.before ?? null;
const changed = (at: number, more: Partial<Backup>) => DAILY.with(at, backupAt((at + 1) * DAY, more));

function withM3(view: RetentionView, more: Partial<HostStorage>): RetentionView {
  const hosts = view.hosts.map((host) =>
    host.name === "m3" && host.storage.ok
      ? { ...host, storage: ok({ ...host.storage.value, ...more }) }
      : host,
  );
  return { ...view, hosts };
}

function delayed(view: RetentionView, atMs: number | null): RetentionView {
  const spec = { ...view.state.spec, replication: { delays: { m3: { ms: DAY } } } };
  const data = atMs === null ? null : { redoLsn: lsn(lsnAt(atMs) + 40), segmentBytes: 2 ** 24 };
  return withM3({ ...view, state: { ...view.state, spec } }, { data });
}

function survivors(view: RetentionView, backups: readonly Backup[]): readonly Backup[] {
  const kept = new Set(
    decideRetention(view).backups.flatMap(({ name, stays }) => (stays === null ? [] : [name])),
  );
  return backups.filter(({ name }) => kept.has(name));
}

describe("what stays", () => {
  test.each([
    [TWO_DAYS, "goes goes cover window window", 3],
    [{ fullBackups: 2 }, "goes goes goes count count", 4],
    [{ ...TWO_DAYS, fullBackups: 4 }, "goes count cover window window", 2],
    [{ windowMs: 1_000 }, "goes goes goes goes cover", 5],
  ])("with %j: %s", (retention, expected, day) => {
    expect(reasons(daily(retention))).toBe(expected);
    expect(cutOf(daily(retention))).toBe(walAt(day * DAY - MINUTE));
    expect(decideRetention(daily(retention)).holds).toEqual([]);
  });

  test("all WAL, until the backups that are seen fulfil the retention", () => {
    expect([
      cutOf(daily({ windowMs: 9 * DAY })),
      cutOf(daily({ fullBackups: 6 })),
      cutOf(daily(TWO_DAYS, [])),
    ]).toEqual([null, null, null]);
  });

  test("the next look is when a backup leaves the window", () => {
    expect(decideRetention(daily()).dueAtMs).toBe(6 * DAY);
    expect(decideRetention(daily({ fullBackups: 1 })).dueAtMs).toBeNull();
  });

  test("an older backup, while the newer one is not verified or its WAL has not come back", () => {
    const unverified = daily(TWO_DAYS, changed(2, { isVerified: false }));
    expect(reasons(unverified)).toBe("goes unproven cover window window");
    expect(decideRetention(unverified).holds[0]?.why).toBe(wording("newer-backup-is-not-verified", "day-3"));
    const { state } = daily();
    for (const checked of [
      null,
      checkedOf(state, NOW, 4 * DAY - HOUR),
      { ...checkedOf(state, NOW), commandMark: "another" },
    ]) {
      expect(reasons({ ...daily(), checked })).toBe("unproven unproven cover window window");
      expect(cutOf({ ...daily(), checked })).toBeNull();
    }
  });

  // Rehearsals in their order: the day of the backup, and the fault.
  test.each([
    ["5 files", "goes goes goes unproven count"],
    ["5 files?", "goes goes goes unproven count"],
    ["5 wal", "unproven unproven unproven unproven count"],
    ["5 files, 5", "goes goes goes goes count"],
    ["3 contents", "unproven unproven unproven unproven count"],
    ["2, 4 contents", "goes unproven unproven unproven count"],
    ["2, 3 contents, 5 contents", "goes unproven unproven unproven count"],
    ["2, 3 contents, 3 files", "goes unproven unproven unproven count"],
    ["3 contents, 2", "goes unproven unproven unproven count"],
    ["3 contents, 5", "goes goes goes goes count"],
  ])("after the rehearsals %s: %s", (story, expected) => {
    const rehearsal = rehearsed(story);
    const view = daily({ fullBackups: 1 });
    expect(reasons({ ...view, state: { ...view.state, jobs: { rehearsal } } })).toBe(expected);
  });

  describe("the last backup that has passed a rehearsal", () => {
    function withRehearsals(
      story: string,
      view: RetentionView,
      rehearsal: RestoreTestSpec = { schedule: "@weekly" },
    ): RetentionView {
      const spec = { ...view.state.spec, backups: { ...view.state.spec.backups, rehearsal } };
      return { ...view, state: { ...view.state, spec, jobs: { rehearsal: rehearsed(story) } } };
    }

    test("with its WAL, while rehearsals are scheduled and no newer one has passed", () => {
      const view = withRehearsals("1", daily());
      expect([reasons(view), cutOf(view)]).toEqual(["newest goes cover window window", walAt(DAY - MINUTE)]);
      expect(decideRetention(view).holds).toMatchObject([
        { why: wording("no-newer-backup-has-passed"), kept: "day-1" },
      ]);
      for (const other of [withRehearsals("1, 4", daily()), withRehearsals("1", daily(), {})])
        expect(decideRetention(other)).toEqual(decideRetention(daily()));
    });

    test("with its set of pgBackRest", () => {
      const backups = changed(1, { type: "incremental", prior: "day-1" });
      const view = withRehearsals("2", viewOf(stateWith({ fullBackups: 1 }), backups, NOW, "pgbackrest"));
      expect([reasons(view), cutOf(view)]).toEqual(["newest newest goes goes count", walAt(DAY - MINUTE)]);
    });
  });

  test("for a day, the backups from before a shorter retention, and their WAL", () => {
    const view = { ...daily({ fullBackups: 1 }), shortenedAtMs: 4.5 * DAY };
    expect([reasons(view), cutOf(view)]).toEqual(["held held held held count", walAt(DAY - MINUTE)]);
    const later = {
      ...daily({ fullBackups: 1 }, [...DAILY, backupAt(NOW - MINUTE)]),
      shortenedAtMs: 4.5 * DAY,
    };
    expect(reasons(later)).toBe("held held held held goes count");
    expect(reasons({ ...view, nowMs: 5.5 * DAY })).toBe("goes goes goes goes count");
  });

  test("the window, if all hosts have started with a clock that is a year ahead", () => {
    const started = (watchedMs: number, atMs = 370 * DAY) => {
      const view = viewOf(stateWith(TWO_DAYS), [...DAILY, backupAt(atMs + MINUTE)], atMs + watchedMs);
      const storage = ok({ ...storageOf([...DAILY, backupAt(atMs + MINUTE)], view.nowMs), watchedMs });
      return { ...view, hosts: view.hosts.map((host) => ({ ...host, storage })) };
    };
    expect(reasons(started(HOUR))).toBe("goes goes clock clock cover window");
    expect(reasons(withM3(started(HOUR), { watchedMs: 9 * DAY }))).toBe("goes goes goes goes cover window");
    expect(reasons(started(2 * DAY))).toBe("goes goes goes goes cover window");
    expect(reasons(started(HOUR, 6 * DAY))).toBe("goes goes goes cover window window");
  });

  test("everything, while one host lacks the mount that another has", () => {
    const on = (mountPoint: string) => ({ directory: "/backup/base", mountPoint });
    const mounted = (third: ReturnType<typeof on>) => ({
      ...daily(),
      hosts: daily().hosts.map((host) => {
        const storage = storageOf(DAILY, NOW);
        const place = host.name === "m3" ? third : on("/backup");
        return { ...host, storage: ok({ ...storage, store: storage.store && { ...storage.store, place } }) };
      }),
    });
    expect(decideRetention(mounted(on("/"))).obstacle?.why).toBe(
      wording("is-mounted", "/backup", "m1", "m3"),
    );
    expect(reasons(mounted(on("/")))).toBe("held held cover window window");
    expect(reasons(mounted(on("/backup")))).toBe("goes goes cover window window");
  });

  test("the WAL of a standby that is stopped", () => {
    expect(cutOf(withM3(daily(), { data: storageOf([], DAY).data }))).toBe(walAt(DAY));
  });

  test("without an archive, the count alone", () => {
    const view = daily({ fullBackups: 2 });
    const bare = {
      ...view,
      checked: null,
      state: { ...view.state, spec: { ...view.state.spec, postgres: {} } },
    };
    expect([reasons(bare), cutOf(bare)]).toEqual(["goes goes goes count count", null]);
  });

  test("a backup of another cluster, which covers nothing", () => {
    expect(reasons(daily(TWO_DAYS, changed(2, { systemIdentifier: "1" })))).toBe(
      "goes cover foreign window window",
    );
  });

  test("the WAL of a backup that only another host has", () => {
    const view = withM3(daily(TWO_DAYS, DAILY.toSpliced(2, 1)), storageOf(DAILY.slice(2, 3), NOW));
    expect([reasons(view), cutOf(view)]).toEqual(["goes goes cover window window", walAt(3 * DAY - MINUTE)]);
  });

  test("the last full backup of each repository of pgBackRest", () => {
    const view = withM3(
      viewOf(stateWith(TWO_DAYS), DAILY.slice(1), NOW, "pgbackrest"),
      storageOf(DAILY.slice(0, 1), NOW, "pgbackrest"),
    );
    expect(reasons(view)).toBe("newest goes cover window window");
  });

  test("what a delayed standby needs, and all WAL if that is not known", () => {
    expect([reasons(delayed(daily(), 2.5 * DAY)), cutOf(delayed(daily(), 2.5 * DAY))]).toEqual([
      "goes goes cover window window",
      walAt(2.5 * DAY),
    ]);
    expect(reasons(delayed(viewOf(stateWith(TWO_DAYS), DAILY, NOW, "pgbackrest"), 2.5 * DAY))).toBe(
      "goes standby cover window window",
    );
    expect(decideRetention(delayed(daily(), 4 * DAY))).toEqual(decideRetention(daily()));
    expect(decideRetention(delayed(daily(), null))).toMatchObject({
      cut: null,
      holds: [{ why: recorded("it-is-not-known") }],
    });
  });

  test("the WAL of a standby that is catching up", () => {
    const hosts = daily().hosts.map((host) => ({ ...host, postgres: standby({ receivedLsn: lsnAt(DAY) }) }));
    expect(cutOf({ ...daily(), hosts })).toBe(walAt(DAY));
  });

  const running = (kind: Operation["kind"]) =>
    viewOf(
      stateWith(TWO_DAYS, { operations: [{ kind, status: "running", memberId: id("m2") } as Operation] }),
      DAILY,
      NOW,
    );
  test.each([
    [wording("decide-retention-runs-on", "restore", "m2"), running("restore")],
    [wording("decide-retention-runs-on", "restore test", "m2"), running("rehearsal")],
    [wording("decide-retention-runs-on", "restore", "m3"), withM3(daily(), { work: "restore" })],
    [wording("decide-retention-runs-on", "clone", "m3"), withM3(daily(), { work: "clone" })],
    [
      wording("decision-it-is-not-known", "m3", "down"),
      { ...daily(), hosts: daily().hosts.with(2, { name: "m3", storage: err("down"), postgres: null }) },
    ],
  ])("everything, while %s", (why, view) => {
    expect(reasons(view)).toBe("held held cover window window");
    expect(decideRetention(view)).toMatchObject({
      cut: null,
      obstacle: { why },
      holds: [{ why, kept: "day-1" }],
    });
  });

  test("the window, if the deciding member's clock is a year ahead", () => {
    expect(reasons({ ...daily(), nowMs: 365 * DAY })).toBe("goes goes clock clock cover");
  });

  test("a jump of a host's own clock counts only after a whole window", () => {
    let clock = updateSteadyClock({ offsetMs: 0, ahead: null }, 9 * DAY, 374 * DAY, 2 * DAY);
    clock = updateSteadyClock(clock, 11 * DAY - 1, 376 * DAY - 1, 2 * DAY);
    expect(clock.offsetMs).toBe(0);
    expect(updateSteadyClock(clock, 11 * DAY, 376 * DAY, 2 * DAY).offsetMs).toBe(365 * DAY);
    expect(updateSteadyClock(clock, 11 * DAY, 999 * DAY, 2 * DAY).offsetMs).toBe(0);
    expect(updateSteadyClock(clock, 11 * DAY, 11 * DAY, 2 * DAY)).toEqual({ offsetMs: 0, ahead: null });
  });
});

describe("by a real schedule", () => {
  const START = Date.UTC(2027, 0, 1);

  /** Removes after each backup. @returns the most that existed after a removal, and the last ones. */
  function live(days: number, retention: Retention, full: string, incremental: string | null) {
    const next = (text: string, atMs: number) =>
      nextDue({ text, timeZone: "Europe/Berlin" }, START + atMs) - START;
    let [backups, most] = [[] as readonly Backup[], 0];
    for (let atMs = next(full, 0), isFull = true; atMs < days * DAY;) {
      const more = isFull ? {} : ({ type: "incremental", prior: backups.at(-1)?.name ?? "" } as const);
      const all: readonly Backup[] = [...backups, backupAt(atMs, more)];
      backups = survivors(viewOf(stateWith(retention), all, atMs + MINUTE), all);
      most = Math.max(most, backups.length);
      if (all.length > backups.length)
        expect(backups[0]?.endedAtMs).toBeLessThanOrEqual(atMs + MINUTE - (retention.windowMs ?? 0));
      const [fullAtMs, otherAtMs] = [
        next(full, atMs),
        incremental === null ? Infinity : next(incremental, atMs),
      ];
      [atMs, isFull] = [Math.min(fullAtMs, otherAtMs), fullAtMs <= otherAtMs];
    }
    return {
      most,
      last: backups.map(({ endedAtMs }) => new Date(START + endedAtMs).toISOString().slice(5, 13)),
    };
  }

  test("a week of nightly backups leaves three days and the backup before them", () => {
    expect(live(7, { windowMs: 3 * DAY }, "0 4 * * *", null)).toEqual({
      most: 4,
      last: ["01-04T03", "01-05T03", "01-06T03", "01-07T03"],
    });
  });

  test("a year with weekly full and daily incremental backups never has more than three weeks", () => {
    const { most, last } = live(365, { windowMs: 14 * DAY, fullBackups: 2 }, "0 4 * * sun", "0 4 * * *");
    // One more for the day on which summer time begins.
    expect([most, last[0], last.length]).toEqual([22, "12-12T03", 20]);
  });
});

test("after any removal, every moment of the window is restored from the same backup, with all its WAL", async () => {
  const step = fc.record({
    hours: fc.integer({ min: 1, max: 40 }),
    what: fc.constantFrom("full", "full", "full", "incremental", "unverified", "restore", "failover", "wait"),
    back: fc.integer({ min: 1, max: 99 }),
  });
  const retentions = fc.record(
    { windowMs: fc.integer({ min: HOUR, max: 5 * DAY }), fullBackups: fc.integer({ min: 1, max: 3 }) },
    { requiredKeys: ["windowMs"] },
  );
  let removals = 0;
  const holds = fc.property(
    retentions,
    fc.array(step, { minLength: 10, maxLength: 40 }),
    fc.boolean(),
    (retention, steps, isOwn) => {
      let history: TimelineLineage = { timeline: timeline(1), ancestors: [] };
      const [made, replacedHistories]: [Backup[], ReplacedHistory[]] = [[], []];
      // A restore sets the position back, and the time goes on.
      let [nowMs, walMs, forkMs, cut, kept] = [0, 0, 0, "", [] as readonly Backup[]];
      for (const { hours, what, back } of steps) {
        [nowMs, walMs] = [nowMs + hours * HOUR, walMs + hours * HOUR];
        if (what === "restore" || what === "failover") {
          if (what === "restore") replacedHistories.push({ ...history, untilMs: nowMs });
          if (what === "restore") walMs -= Math.floor(((walMs - forkMs) * back) / 100);
          forkMs = walMs;
          history = {
            timeline: timeline(history.timeline + 1),
            ancestors: [...history.ancestors, { timeline: history.timeline, endLsn: lsnAt(walMs) }],
          };
        } else if (what !== "wait") {
          const prior = what === "incremental" && !isOwn ? kept.at(-1)?.name : undefined;
          const chain = prior === undefined ? {} : ({ type: "incremental", prior } as const);
          const backup = backupAt(
            walMs,
            { name: `b${nowMs}`, endedAtMs: nowMs, isVerified: what !== "unverified", ...chain },
            history.timeline,
          );
          made.push(backup);
          kept = [...kept, backup];
        }
        const state = stateWith(retention, { reign: reign({ lineage: history }), replacedHistories });
        const view = {
          ...viewOf(state, kept, nowMs, isOwn ? "pg_basebackup" : "pgbackrest"),
          checked: { ...checkedOf(state, nowMs) },
        };
        const before = kept;
        kept = survivors(view, kept);
        removals += before.length - kept.length;
        expect(kept.length > 0).toBe(made.length > 0);
        cut = segmentPositionDigitsOf(decideRetention(view).cut?.before ?? "");
        for (const { startWal, prior } of kept) {
          expect(segmentPositionDigitsOf(startWal) >= cut).toBe(true);
          if (prior !== undefined) expect(kept.map(({ name }) => name)).toContain(prior);
        }
        const edges = [
          ...made.map(({ endedAtMs }) => endedAtMs),
          ...replacedHistories.map(({ untilMs }) => untilMs),
        ];
        const startMs = nowMs - retention.windowMs;
        for (const atMs of [
          startMs,
          ...edges.flatMap((each) => [each - 1, each]).filter((each) => each > startMs),
        ]) {
          const aim = { kind: "time", value: "", atMs } as const;
          const { history: then } = restoreExpectationOf(state, aim, null);
          const best = chooseBackup(before, aim, then, null);
          expect(chooseBackup(kept, aim, then, null)?.name).toBe(best?.name);
        }
      }
    },
  );
  await fc.assert(holds, { numRuns: 150 });
  expect(removals).toBeGreaterThan(100);
});
