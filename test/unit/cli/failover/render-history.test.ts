import { expect, test } from "bun:test";
import type { FailoverDocument } from "../../../../src/api/failover/failover-documents.ts";
import { renderFailover, renderFailovers } from "../../../../src/cli/failover/render-history.ts";
import { RESTORE_LOSS_TEXT } from "../../../../src/cluster/backup/restore.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const FAILOVER: FailoverDocument = {
  number: 3,
  kind: "automatic",
  epoch: 7,
  nextEpoch: 8,
  from: "m1",
  to: "m3",
  at: "2026-11-25T10:00:00.000Z",
  by: "leader",
  reason: "postmaster-died",
  reasonText: "The primary's postmaster is gone.",
  evidence: ["the supervisor of m1 says that its PostgreSQL is stopped"],
  basis: null,
  detectionMs: 10,
  pauseMs: 100,
  phases: [
    { phase: "revoked", afterMs: 20 },
    { phase: "promoted", afterMs: 60 },
    { phase: "writable", afterMs: 90 },
    { phase: "rejoined", afterMs: 1_490 },
  ],
  positions: [
    { member: "m1", position: null, hasPledged: false },
    { member: "m2", position: "3:0/4000060", hasPledged: true },
    { member: "m3", position: "3:0/40000C8", hasPledged: true },
  ],
  passedOver: [
    { member: "m1", reason: "silent" },
    { member: "m2", reason: "behind by 104 bytes" },
  ],
  loss: null,
  lost: { emptied: { count: 0, first: [], unreadDatabases: 0 }, slots: [] },
};

test("a change of the primary is drawn as a timeline, also if a member rejoined much later", () => {
  expect(renderFailover(FAILOVER)).toEqual(recorded("automatic-no-epoch-postmaster-died"));
});

test("a timeline fits 80 columns, however late a member rejoined", () => {
  for (const afterMs of [1_490, 61_000, 86_400_000]) {
    const phases = [...FAILOVER.phases.slice(0, 3), { phase: "rejoined", afterMs }] as const;
    const lines = renderFailover({ ...FAILOVER, phases: [...phases] }).split("\n");
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(80);
  }
});

test("a change that is in progress, or that lost something, says so", () => {
  const begun = renderFailover({
    ...FAILOVER,
    to: null,
    nextEpoch: null,
    phases: [],
    detectionMs: null,
    positions: [],
  });
  expect(begun).toContain(wording("no-epoch", "m1", wording("not-chosen-yet")));
  expect(begun).toContain(wording("no-times-yet"));
  expect(renderFailover({ ...FAILOVER, loss: "m2 may hold more", by: "ann" })).toContain(
    wording("possible-loss", "m2 may hold more"),
  );
});

test("emptied tables and lost slots are named, and so is a loss that is not known", () => {
  const emptied = { count: 3, first: ["shop.public.carts"], unreadDatabases: 0 };
  const costly = { ...FAILOVER, lost: { emptied, slots: ["warehouse"] } };
  expect(renderFailover(costly).split("\n").slice(-4)).toEqual([
    wording("these-unlogged-tables-lost-any", "shop.public.carts", wording("failover-steps-and-more", "2")),
    wording("these-replication-slots-were-lost", "warehouse"),
    wording("no-acknowledged-commit-to-logged"),
    "",
  ]);
  expect(renderFailovers([costly])).toEndWith("unlogged rows, slots\n");
  const { lost: _, ...untold } = FAILOVER;
  expect(renderFailover(untold)).toContain(wording("it-is-not-known-whether-unlogged-tables"));
  expect(renderFailovers([untold])).toEndWith(`${wording("no-commit")}\n`);
});

test("text from a server cannot move the cursor", () => {
  expect(renderFailover({ ...FAILOVER, from: "\u001b[2J" })).not.toContain("\u001b");
});

test("the list fits the terminal: the least important columns are left out, and named", () => {
  const many: readonly FailoverDocument[] = [
    { ...FAILOVER, number: 100, from: "m1", reason: "member-lost" },
    { ...FAILOVER, number: 99, kind: "switchover", reason: "switchover", detectionMs: null },
  ];
  const widthOf = (text: string) => Math.max(...text.split("\n").map((line) => line.length));
  const all = renderFailovers(many);
  expect(widthOf(all)).toBeGreaterThan(80);
  expect(all).not.toContain(wording("terminal-is-too-narrow"));
  expect(renderFailovers(many, 200)).toBe(all);
  expect(renderFailovers(many, 80)).toEqual(recorded("no-when-kind"));
  const lossy = renderFailovers([{ ...FAILOVER, reason: "not-taking-connections", loss: "a few" }], 80);
  expect(widthOf(lossy)).toBeLessThanOrEqual(80);
  expect(lossy).toContain("maybe");
  // Narrower than what has to stay: it wraps, and nothing more is left out.
  expect(renderFailovers(many, 20)).toContain("member-lost");
});

test("the list has one row per change, or says that there is none", () => {
  expect(renderFailovers([])).toBe(wording("primary-has-not-changed-yet"));
  const rows = renderFailovers([FAILOVER, { ...FAILOVER, number: 2, loss: "something" }])
    .trim()
    .split("\n");
  expect(rows).toHaveLength(3);
  expect(rows[1]).toContain("100 ms");
  expect(rows[2]).toContain("maybe");
});

test("the list tells a restore from another accepted loss", () => {
  const accepted = { ...FAILOVER, reason: "loss-accepted" };
  expect(renderFailovers([{ ...accepted, loss: RESTORE_LOSS_TEXT }])).toContain("loss-accepted (restore)");
  expect(renderFailovers([{ ...accepted, loss: "some commits" }])).not.toContain("restore");
});

test("a downtime whose start nobody saw is unknown, however fast the failover itself was", () => {
  const unseen = { ...FAILOVER, detectionMs: null, pauseMs: null };
  expect(renderFailovers([unseen])).toMatch(/postmaster-died +unknown +unknown +none/);
  expect(renderFailover(unseen)).toContain(
    "Downtime: unknown, because its start was not recorded. Writes resumed 90 ms after the decision.",
  );
});

test("a primary that has come back in place has restarted", () => {
  expect(renderFailover({ ...FAILOVER, to: "m1" })).toStartWith("No. 3: Restart of the primary m1\n");
});
