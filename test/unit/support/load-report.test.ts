import { describe, expect, test } from "bun:test";
import { CleanUps } from "../../bench/clean-ups.ts";
import { type IdleCluster, idleTable } from "../../bench/idle/idle-report.ts";
import { ownCgroup, readsIn } from "../../bench/load/host-limits.ts";
import { judgeRecovery } from "../../bench/load/judge-recovery.ts";
import {
  cacheTable,
  differences,
  recoveryTable,
  throughputTable,
  turnsOf,
} from "../../bench/load/load-report.ts";

const commits = (fromMs: number, toMs: number, perSecond: number) =>
  Array.from(
    { length: ((toMs - fromMs) * perSecond) / 1_000 },
    (_, index) => fromMs + (1_000 * index) / perSecond,
  );
const judge = (...after: readonly number[][]) =>
  judgeRecovery([...after.flat(), ...commits(-5_000, 0, 100)], 5_000, 10_000);
const EFFORT = { rounds: 2, seconds: 10, scale: 1, clients: 8, versions: [] };
const CRASH = {
  ...{ failure: "crash" as const, wasRewound: false, downtimeMs: 400, wholeMs: 3_000 },
  ...{ beforePerSecond: 1, lostMs: 1 },
};

describe("lost work", () => {
  test("is the silence, if throughput is whole at once", () => {
    expect(judge(commits(1_000, 11_000, 100))).toEqual({ beforePerSecond: 100, lostMs: 1_000 });
  });

  test("leaves out what is served before a switchover stops the primary", () => {
    expect(judge(commits(0, 3_000, 100), commits(3_500, 10_000, 100)).lostMs).toBe(500);
  });

  test("includes a dip after a quick return", () => {
    expect(judge(commits(1_000, 4_000, 100), commits(4_000, 10_000, 50)).lostMs).toBe(4_000);
  });

  test("is all the time that was watched, if the silence lasts to the end", () => {
    expect(judge().lostMs).toBe(10_000);
  });

  test("is not judged without commits before", () => {
    expect(() => judgeRecovery(commits(0, 5_000, 100), 5_000, 5_000)).toThrow("nothing was committed");
  });
});

describe("the tables under load", () => {
  test("every second round goes backwards", () => {
    expect(turnsOf(["a", "b", "c"], 3).join("")).toBe("abccbaabc");
  });

  test("a ratio compares turns of the same round", () => {
    const column = (title: string, ...all: number[]) => ({
      title,
      rounds: all
        .map((perSecond) => ({ perSecond, microseconds: 1_800_000 / perSecond, managersPercent: 0 }))
        .map((run) => ({ "tpcb-like": run, "select-only": run })),
    });
    const text = throughputTable({
      ...EFFORT,
      columns: [column("ours", 900, 2_000), column("plain", 1_000, 2_000)],
      differing: [],
    });
    expect(text).toContain("per second | 1,450 (900 to 2,000) | 1,500 (1,000 to 2,000) |");
    expect(text).toContain("transactions per second | 0.95 ± 0.05 |");
    expect(text).toContain("| 1,350 µs (900 µs to 1,800 µs) |");
    expect(text).toContain("CPU time per transaction | 1.06 ± 0.06 |");
  });

  test("settings differ, names and places do not", () => {
    const settings = (value: string) =>
      new Map([
        ["fsync", "on"],
        ["wal_log_hints", value],
        ["hba_file", value],
        ["port", value],
      ]);
    expect(differences(settings("on"), settings("off"))).toEqual(["`wal_log_hints` on (off)"]);
  });

  test("lost work is shown with its spread, also where throughput rose after the failure", () => {
    const trials = [1_500, -200, 700].map((lostMs) => ({ ...CRASH, lostMs }));
    expect(recoveryTable({ ...EFFORT, buffers: "", columns: [{ title: "ours", trials }] })).toContain(
      "| crash: lost work | 0.7 s (-0.2 s to 1.5 s) |",
    );
  });

  test("crashes with and without a rewind stand apart, and pgbench's silence is no downtime", () => {
    const trials = [CRASH, { ...CRASH, wasRewound: true, wholeMs: 15_000 }];
    const text = recoveryTable({ ...EFFORT, buffers: "", columns: [{ title: "ours", trials }] });
    expect(text).toContain("| crash: time to full redundancy | 3.00 s |");
    expect(text).toContain("| crash with rewind: time to full redundancy | 15.0 s |");
    expect(text).toContain("| crash: write downtime | 400 ms |");
  });
});

describe("the cold cache", () => {
  test("has the lost work and the reads of each failure apart", () => {
    const rest = { ...CRASH, beforePerSecond: 600, readsBeforePerSecond: 1 };
    const trials = [
      { ...rest, failure: "crash" as const, lostMs: 2_500, readsAfter: 9_000 },
      { ...rest, failure: "switchover" as const, lostMs: 500, readsAfter: 40 },
    ];
    const text = cacheTable({ ...EFFORT, buffers: "", limits: null, columns: [{ title: "ours", trials }] });
    expect(text).toContain("| crash: lost work | 2.5 s |");
    expect(text).toContain("| switchover: lost work | 0.5 s |");
    expect(text).toContain("| crash: successor's disk reads in 10 s | 9,000 |");
    expect(text).toContain("had no limits");
  });

  test("finds this process's own cgroup in either version", () => {
    expect(ownCgroup("7:blkio:/\n4:memory:/jobs/one\n0::/\n")).toEqual({
      version: 1,
      memory: "/sys/fs/cgroup/memory/jobs/one",
      io: "/sys/fs/cgroup/blkio/",
    });
    const place = "/sys/fs/cgroup/user.slice/one.scope";
    expect(ownCgroup("0::/user.slice/one.scope\n")).toEqual({ version: 2, memory: place, io: place });
    expect(() => ownCgroup("4:memory:/\n")).toThrow();
  });

  test("counts the reads of one device in either version", () => {
    expect(readsIn("18:0 Read 5\n8:0 Write 6\n8:0 Read 7\nTotal 18\n", "8:0")).toBe(7);
    expect(
      readsIn("8:16 rbytes=1 wbytes=2 rios=3 wios=4\n8:0 rbytes=5 wbytes=6 rios=7 wios=8\n", "8:0"),
    ).toBe(7);
    expect(readsIn("Total 0\n", "8:0")).toBe(0);
  });

  test("removes the cgroups after a step that fails, and before a second caller may exit", async () => {
    const done: string[] = [];
    const cleanUps = new CleanUps();
    const ended = Promise.withResolvers<void>();
    cleanUps.add(
      async () => void done.push("cgroups"),
      () => ended.promise.finally(() => done.push("hosts")),
    );
    const runs = Promise.allSettled([cleanUps.run(), cleanUps.run().then(() => done.push("exit"))]);
    ended.reject(new Error("a process stays"));
    expect((await runs).map(({ status }) => status)).toEqual(["rejected", "fulfilled"]);
    expect(done).toEqual(["hosts", "cgroups", "exit"]);
  });
});

describe("the table at rest", () => {
  const cluster = (kind: IdleCluster["kind"], managerPercent: number, pssMb: number): IdleCluster => ({
    title: kind,
    kind,
    hosts: [{ managerPercent, postgresPercent: 0, pssMb, anonymousMb: 0 }],
    diskGb: 0,
  });

  test("has a ratio to another build before the one to Patroni", () => {
    const clusters = [cluster("ours", 1, 60), cluster("beside", 2, 80), cluster("peer", 1, 40)];
    expect(idleTable({ seconds: 120, clusters, versions: [] })).toContain(
      "| 60 MB | 80 MB | 40 MB | 0.75 | 1.50 |",
    );
  });

  test("holds ours against the lighter peer of each row, and not against the floor", () => {
    const clusters = [
      cluster("ours", 1, 60),
      cluster("peer", 2, 40),
      cluster("peer", 0.5, 50),
      cluster("floor", 0.1, 7),
    ];
    const text = idleTable({ seconds: 120, clusters, versions: [] });
    expect(text).toContain("| 1.00 % | 2.00 % | 0.50 % | 0.10 % | 2.00 |");
    expect(text).toContain("| 60 MB | 40 MB | 50 MB | 7 MB | 1.50 |");
    expect(text).toContain("| 0.00 GB | – |");
  });
});
