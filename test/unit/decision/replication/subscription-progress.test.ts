import { expect, test } from "bun:test";
import { parseServerLog } from "../../../../src/cluster/monitoring/server-messages.ts";
import type { SubscriptionSample } from "../../../../src/cluster/replication/subscriptions.ts";
import { withoutRemovedSlots } from "../../../../src/decision/replication/plan-declared-slots.ts";
import {
  findWorkerError,
  type SubscriptionProgress,
  updateSubscriptionProgress,
} from "../../../../src/decision/replication/subscription-progress.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";

const WELL: SubscriptionSample = {
  id: 7,
  database: "reports",
  name: "orders",
  isEnabled: true,
  pid: 100,
  silentMs: 0,
  waitsFor: null,
  errors: 0,
};

/** The first stall in a minute of looks. */
function stallOf(over: (look: number) => Partial<SubscriptionSample>): string | null {
  let progress: SubscriptionProgress | null = null;
  for (let look = 0; look < 12; look += 1) {
    progress = updateSubscriptionProgress(progress, { ...WELL, ...over(look) }, look * 5_000);
    if (progress.stall !== null) return progress.stall;
  }
  return null;
}

test("a subscription stalls if it keeps failing, connecting, waiting or not copying", () => {
  expect(stallOf((look) => ({ errors: Math.floor(look / 2) }))).toContain(wording("fails-again"));
  expect(stallOf((look) => ({ pid: look }))).toContain(wording("no-lasting-connection"));
  expect(stallOf(() => ({ silentMs: 80_000, waitsFor: "Lock:relation" }))).toContain(
    wording("and-waits-for", "Lock:relation"),
  );
  expect(stallOf(() => ({ marks: { changes: null, copy: "1 0" } }))).toContain(wording("copy-of-its-tables"));
  expect(stallOf((look) => (look % 6 === 0 ? { marks: { changes: "4096", copy: null } } : {}))).toContain(
    wording("has-confirmed-none"),
  );
});

test("one error, a failover of its publisher, a quiet one and a pause are no stall", () => {
  expect(stallOf((look) => ({ errors: look > 2 ? 1 : 0 }))).toBeNull();
  expect(stallOf((look) => ({ pid: look < 2 ? 100 : look < 5 ? null : 101 }))).toBeNull();
  expect(
    stallOf((look) => (look % 6 === 0 ? { marks: { changes: String(look), copy: null } } : {})),
  ).toBeNull();
  expect(stallOf(() => ({ silentMs: 30_000 }))).toBeNull();
  expect(stallOf(() => ({ pid: null, isEnabled: false }))).toBeNull();
});

const ended = (pid: number) =>
  `background worker "logical replication worker" (PID ${pid}) exited with exit code 1`;
const WORKERS_LOG = [
  '[1] LOG:  logical replication apply worker for subscription "orders" has started',
  "[1] ERROR:  could not connect to the publisher",
  `[9] LOG:  ${ended(1)}`,
  '[2] LOG:  logical replication apply worker for subscription "orders" has started',
  "[2] ERROR:  duplicate key",
  "[2] DETAIL:  Key (id)=(1) already exists.",
  '[2] CONTEXT:  processing remote data for replication origin "pg_8" during message type "INSERT"',
  `[9] LOG:  ${ended(2)}`,
  '[3] LOG:  statement: SELECT 1/0 FROM "orders"',
  "[3] ERROR:  division by zero",
].join("\n");

test.each([
  ["with", WORKERS_LOG],
  ["without", WORKERS_LOG.replace(/^\[\d\] /gm, "")],
])("the error is its own worker's, and no other session's or namesake's, %s process ids", (_ids, text) => {
  const log = parseServerLog(text, "stderr");
  expect(findWorkerError(log, WELL)).toBe(verbatim("could not connect to the publisher"));
  expect(findWorkerError(log, { id: 8, name: "orders" })).toBe("duplicate key");
  expect(findWorkerError(log, { id: 9, name: "other" })).toBeNull();
});

test("a lack of workers is known by the parameter in its hint", () => {
  const log =
    "[4] WARNUNG:  alle Slots belegt\n[4] TIPP:  Sie müssen max_logical_replication_workers erhöhen.";
  expect(findWorkerError(parseServerLog(log, "stderr"), WELL)).toBe("alle Slots belegt");
});

test("a slot's removal is forgotten once it is done", () => {
  const declared = {
    revision: 3,
    databases: { sales: { since: 3, owner: "ann", logicalSlots: { gone: null, busy: null, live: {} } } },
  };
  const busy = {
    kind: "database",
    name: "sales",
    state: "pending",
    reason: "it is active",
    what: "logical slot busy",
  } as const;
  expect(withoutRemovedSlots(declared, [busy])).toEqual({
    databases: { sales: { owner: "ann", logicalSlots: { busy: null, live: {} } } },
  });
  expect(withoutRemovedSlots(declared, [{ ...busy, state: "drift", what: "owner" }])).toBeNull();
});
