import { describe, expect, test } from "bun:test";
import type { Epoch } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import type { PostgresStatus } from "../../../../src/cluster/observation.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import { HEALTH_CHECKS, type HealthView, healthStateOf } from "../../../../src/cluster/status/health.ts";
import {
  type SupervisorFacts,
  viewWithoutMember,
} from "../../../../src/supervisor/status/view-without-member.ts";
import { M1, M2, PRIMARY, reignOf, STANDBY, stateOf, statusOf } from "../../api/fixture.ts";

const SENDERS = [101, 102];
const SENDING = {
  ...PRIMARY,
  standbys: PRIMARY.standbys.map((each, at) => ({ ...each, pid: SENDERS[at] ?? 0 })),
};

function told(id: typeof M1, postgres: PostgresStatus, reign: Partial<EpochState> = {}): HealthView {
  const state = healthStateOf(stateOf({ reign: reignOf(reign) }));
  return {
    selfId: id,
    self: statusOf(id, postgres),
    state,
    primaryLsn: 5_000_000 as Lsn,
    isPrimarySeen: true,
    diskMs: 0,
    hostMs: 0,
    balancing: { isExcluded: false, tags: {} },
  };
}

const ASKED = ["/primary", "/leader", "/replica", "/replica?lag=2000", "/replica?lag=1999", "/health"];

/** Which of them the supervisor answers with 200. */
function answered(view: HealthView, change: Partial<SupervisorFacts> = {}): readonly string[] {
  const known: SupervisorFacts = {
    isSameServer: true,
    hasStandbySignal: view.selfId !== M1,
    promises: statusOf(M1, PRIMARY).promises,
    leasedEpoch: null,
    silentMs: 1_000,
    isSending: (pid) => SENDERS.includes(pid),
    ...change,
  };
  const alone = viewWithoutMember(view, known);
  return ASKED.filter((asked) => {
    const [path = "", query = ""] = asked.split("?");
    return HEALTH_CHECKS[path]?.(alone, new URLSearchParams(query), null).isOk;
  });
}

const AS_PRIMARY = ["/primary", "/leader", "/health"];

describe("a primary whose member is silent", () => {
  test("takes writes while a stream stands that the member saw", () => {
    expect(answered(told(M1, SENDING))).toEqual(AS_PRIMARY);
    expect(answered(told(M1, SENDING), { isSending: (pid) => pid === 102 })).toEqual(AS_PRIMARY);
  });

  test("is none once its disk has hung for long", () => {
    expect(answered(told(M1, SENDING), { diskWaitMs: 10_000 })).toEqual([]);
    expect(answered({ ...told(M1, SENDING), diskMs: 60_000 }, { diskWaitMs: 59_000 })).toContain("/primary");
  });

  test("is none once its standbys may have pledged: a stream that came later may be anybody's", () => {
    expect(answered(told(M1, SENDING), { isSending: (pid) => pid === 103 })).toEqual(["/health"]);
  });

  test("stays the leader for the time of a restart if its commits already waited for a standby", () => {
    const waiting = told(M1, { ...PRIMARY, standbys: [] });
    expect(answered(waiting)).toEqual(["/leader", "/health"]);
    expect(answered(waiting, { silentMs: 15_000 })).toEqual(["/health"]);
    expect(answered({ ...waiting, isCutOff: true })).toEqual(["/health"]);
    expect(answered(waiting, { isSameServer: false })).toEqual([]);
  });

  test("is none after its own pledge, or once a newer epoch was seen", () => {
    const { promises } = statusOf(M1, PRIMARY);
    const pledged = { ...promises, pledgedEpoch: 3 as Epoch };
    expect(answered(told(M1, SENDING), { promises: pledged })).toEqual(["/health"]);
    expect(answered(told(M1, SENDING), { promises: { ...promises, newestEpoch: 4 as Epoch } })).toEqual([
      "/health",
    ]);
  });

  test("is nothing once its PostgreSQL ended, or another one runs", () => {
    expect(answered(told(M1, SENDING), { isSameServer: false })).toEqual([]);
  });

  test("reigns under a lease for as long as that stands", () => {
    const leased = told(M1, SENDING, { cohort: { standbyIds: [], k: 0, isLeased: true } });
    expect(answered(leased, { leasedEpoch: 3 as Epoch })).toEqual(AS_PRIMARY);
    expect(answered(leased)).toEqual([]);
    expect(answered(leased, { leasedEpoch: 2 as Epoch })).toEqual([]);
  });

  test("is believed in for a minute where it acknowledges alone, without a lease", () => {
    const alone = told(M1, SENDING, { cohort: { standbyIds: [], k: 0 } });
    expect(answered(alone, { isSending: () => false })).toEqual(AS_PRIMARY);
    expect(answered(alone, { isSending: () => false, silentMs: 61_000 })).toEqual([]);
  });
});

describe("a standby whose member is silent", () => {
  test("answers reads, however long, but knows its lag only for as long as a restart of the member takes", () => {
    const reads = ["/replica", "/replica?lag=2000", "/health"];
    expect(answered(told(M2, STANDBY), { silentMs: 14_000 })).toEqual(reads);
    expect(answered(told(M2, STANDBY), { silentMs: 1e9 })).toEqual(["/replica", "/health"]);
  });

  test("does not once it was told to promote, or ended", () => {
    expect(answered(told(M2, STANDBY), { hasStandbySignal: false })).toEqual([]);
    expect(answered(told(M2, STANDBY), { isSameServer: false })).toEqual([]);
  });
});
