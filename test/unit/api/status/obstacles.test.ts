import { expect, test } from "bun:test";
import { CANCELLED_LOSS_CLAUSE } from "../../../../src/api/failover/cancel-hold-texts.ts";
import { explanationSentenceOf } from "../../../../src/api/failover/describe-prediction.ts";
import { describeRulesNotInForce } from "../../../../src/api/hba/describe-hba.ts";
import { adviceOnAlterSystem } from "../../../../src/api/parameters/describe-alter-system.ts";
import { describeLostSlots } from "../../../../src/api/replication/describe-lost-slots.ts";
import { describeReplayProblems } from "../../../../src/api/replication/describe-replay.ts";
import { describeObstacles, remedyForObstacles } from "../../../../src/api/status/describe-obstacles.ts";
import { describeWarnings } from "../../../../src/api/status/warnings.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { type TransactionIdAges, wraparoundOf } from "../../../../src/cluster/status/obstacles.ts";
import { OLD_PARAMETERS_SUFFIX } from "../../../../src/cluster/status/start-failure.ts";
import { type ClusterSnapshot, writability } from "../../../../src/decision/cluster-snapshot.ts";
import type { ExplainedLoss } from "../../../../src/decision/failover/explain.ts";
import { holdRemedyOf } from "../../../../src/decision/hold-remedies.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import {
  createFake,
  M1,
  M2,
  M3,
  observed,
  PRIMARY,
  STANDBY,
  STOPPED,
  stateOf,
  statusOf,
} from "../fixture.ts";

/** m1 is primary, and m3 answers. */
function seeing(m1: Partial<MemberStatus>, m2: Partial<MemberStatus> = {}, isM2Connected = true) {
  const observations = new Map([
    [M1, observed(statusOf(M1, PRIMARY, m1))],
    [M2, observed(statusOf(M2, STANDBY, m2), { isConnected: isM2Connected })],
  ]);
  return { selfId: M3, selfStatus: null, state: stateOf(), observations } as unknown as ClusterSnapshot;
}

const codesOf = (snapshot: ClusterSnapshot) => describeObstacles(snapshot).map(({ code }) => code);
const upstream = { address: "m1.test:5432", why: "certificate has expired" };
const names = [{ host: "m1.test", why: "ENOTFOUND" }];

test("where commits wait for standbys, what keeps these away is the way out, and it is said once", () => {
  expect(remedyForObstacles(seeing({}), "quorum-lost", "usual")).toBe("usual");
  const refused = seeing({}, { obstacles: { upstream } });
  expect(describeObstacles(refused)[0]?.text).toContain("certificate has expired");
  expect(remedyForObstacles(refused, "commits-stalled", "usual")).toContain(
    wording("let-standbys-connect-to", "m1"),
  );
  expect(remedyForObstacles(refused, "paused", "usual")).toBe("usual");
  const unresolved = seeing({}, { obstacles: { upstream, names } });
  expect(codesOf(unresolved)).toEqual(["name-unresolved"]);
  expect(remedyForObstacles(unresolved, "quorum-lost", "usual")).toContain(wording("host-name-of", "m1"));
});

test("without a failed connection, the network is not blamed, and a stuck reader is named", () => {
  const postgres = { ...STANDBY, isHeldUp: true, hasStuckReader: true } as MemberStatus["postgres"];
  const stuck = seeing({}, { postgres, checks: { isReplayStuck: true } } as Partial<MemberStatus>);
  const remedy = remedyForObstacles(stuck, "commits-stalled", holdRemedyOf("commits-stalled", false));
  expect(remedy).not.toMatch(/network|firewall/);
  expect(describeReplayProblems(stuck)).toMatchObject([
    { code: "replay-stuck", member: "m2", hint: expect.stringContaining("ClientWrite") },
  ]);
});

test("a prediction denies no loss for a primary that was never seen", () => {
  const failover = { outcome: "failover", reason: null, detail: null, successorId: M2, loss: null } as const;
  const explained = { ...failover, writableAfterMs: null } as ExplainedLoss;
  const seen = seeing({ cancelHold: { isLoaded: true } });
  const unseen = { ...seen, observations: new Map([...seen.observations].filter(([id]) => id !== M1)) };
  expect(explanationSentenceOf(seen, explained, [M1])).not.toContain(CANCELLED_LOSS_CLAUSE);
  expect(explanationSentenceOf(unseen, explained, [M1])).toContain(CANCELLED_LOSS_CLAUSE);
});

test("servers that do not start get the command that changes a parameter, and no restore if none is missing", () => {
  const failing = { postgres: STOPPED, startProblem: "no memory" } as const;
  const way = (snapshot: ClusterSnapshot) => remedyForObstacles(snapshot, "waiting-for-pledges", "usual");
  expect(way(seeing({}, failing))).toMatch(/ on m2: .*guacamole config set.* usual$/);
  expect(way(seeing({}, failing, false))).toBe("usual");
  expect(way(seeing({}, { startProblem: `no memory; ${OLD_PARAMETERS_SUFFIX}` }))).toBe("usual");
  const everywhere = { ...seeing(failing, failing), selfStatus: statusOf(M3, failing.postgres, failing) };
  expect(way(everywhere)).toContain("guacamole config set");
  expect(way(everywhere)).not.toContain("usual");
});

test("nothing is said by an old report, or of a primary that does not run", () => {
  expect(codesOf(seeing({}, { obstacles: { upstream, names } }, false))).toEqual([]);
  const starting = { postgres: { kind: "starting", detail: "" } } as const;
  expect(codesOf(seeing(starting, { obstacles: { upstream } }))).toEqual([]);
});

test("a long recovery is named before the advice to start members, and a paused one is not", () => {
  const way = (postgres: MemberStatus["postgres"], isConnected = true) =>
    remedyForObstacles(seeing({}, { postgres }, isConnected), "waiting-for-pledges", "usual");
  expect(way({ ...STANDBY, isReplayingOwnWal: true })).toMatch(
    regex`^${wording("wait-postgresql-on", "m2")}.* usual$`,
  );
  expect(way({ kind: "starting", detail: "" })).toStartWith("Wait");
  expect(way({ kind: "starting", detail: "" }, false)).toBe("usual");
  expect(way({ ...STANDBY, isReplayingOwnWal: true, isPaused: true })).toBe("usual");
});

test("a start that fails by ALTER SYSTEM is not blamed on the cluster's parameters", () => {
  const startProblem = 'unrecognized configuration parameter "x" in file "/d/postgresql.auto.conf" line 3';
  const snapshot = { ...seeing({}, { startProblem }), raft: createFake().ports.consensus()?.raft };
  const warnings = describeWarnings(snapshot as ClusterSnapshot, "2027-01-01T00:00:00Z");
  expect(warnings.find(({ code }) => code === "start-refused")?.hint).toStartWith(
    wording("remove-that-line"),
  );
});

test("a configuration file that PostgreSQL rejects is a warning about its member", () => {
  const snapshot = { ...seeing({}, { configProblem: "a typo" }), raft: createFake().ports.consensus()?.raft };
  const warnings = describeWarnings(snapshot as ClusterSnapshot, "2027-01-01T00:00:00Z");
  expect(warnings.filter(({ code }) => code === "config-rejected")).toMatchObject([{ text: "m2: a typo." }]);
});

test("rules that are not in force are a warning, while the server runs", () => {
  const access = { revision: 1, askedRevision: null, problem: "a typo" };
  const warningsWith = (m2: Partial<MemberStatus>) =>
    describeRulesNotInForce({
      ...seeing({}, m2),
      raft: createFake().ports.consensus()?.raft,
    } as ClusterSnapshot);
  expect(warningsWith({ access })).toMatchObject([{ code: "rules-not-in-force", member: "m2" }]);
  expect(warningsWith({ access, postgres: { kind: "absent" } })).toEqual([]);
  expect(warningsWith({ access: { ...access, problem: null } })).toEqual([]);
});

test("values of ALTER SYSTEM that differ are advised of, and only plain ones are quoted", () => {
  const altered = [
    ["work_mem", "9MB"],
    ["archive_command", null],
    ["app.tenant", "acme"],
    ["jit", "off"],
  ] as const;
  const [advice] = adviceOnAlterSystem(
    seeing(
      { altered },
      {
        altered: [
          ["jit", "off"],
          ["work_mem", "1MB"],
        ],
      },
    ),
  );
  expect(advice?.text).toEndWith("work_mem (m1, m2), archive_command (m1), app.tenant (m1).");
  expect(advice?.hint).toStartWith(
    "'guacamole config set work_mem=9MB archive_command=VALUE app.tenant=VALUE --declare'",
  );
  expect(adviceOnAlterSystem(seeing({ altered }, { altered }))).toEqual([]);
  // The other member has not reported its values.
  expect(adviceOnAlterSystem(seeing({ altered }))).toEqual([]);
});

test("a full disk chooses the hint of a start that fails, and the way out where commits wait", () => {
  const hintOf = (over: Partial<MemberStatus>) => {
    const snapshot = { ...seeing({}, over), raft: createFake().ports.consensus()?.raft };
    const warnings = describeWarnings(snapshot as ClusterSnapshot, "2027-01-01T00:00:00Z");
    return warnings.find(({ code }) => code === "start-refused")?.hint;
  };
  const full = {
    path: "/d",
    lacks: "bytes",
    freeBytes: 0,
    usedBytes: 1,
    freeInodes: 1,
    totalInodes: 2,
  } as const;
  const ofWal = { lowDisks: [{ ...full, places: ["wal"] }] } as const;
  const ofBackups = { lowDisks: [{ ...full, places: ["backups"] }] } as const;
  const ofSharedMemory = "could not resize shared memory segment: No space left on device";
  expect(hintOf({ startProblem: ofSharedMemory })).toContain(wording("if-that-is-parameter"));
  expect(hintOf({ startProblem: "could not map anonymous shared memory" })).toContain("frees no memory");
  expect(hintOf({ ...ofWal, startProblem: "in another language" })).toContain(wording("free-space"));
  expect(hintOf({ ...ofBackups, startProblem: `no huge pages; ${OLD_PARAMETERS_SUFFIX}` })).toStartWith(
    wording("correct-parameter"),
  );
  const way = (snapshot: ClusterSnapshot) => remedyForObstacles(snapshot, "quorum-lost", "usual");
  expect(way(seeing({}, ofWal))).toBe(
    wording("enlarge-full-disk", "m2", wording("usual-remedy-otherwise", "usual")),
  );
  expect([way(seeing({}, ofBackups)), way(seeing({}, ofWal, false))]).toEqual(["usual", "usual"]);
});

function ages(transaction: number, multixact = 0, holderAge = transaction): TransactionIdAges {
  return {
    transaction: { database: "orders", age: transaction },
    multixact: { database: "queue", age: multixact },
    holder: { kind: "prepared", name: "it's", database: "orders", role: null, xid: "7", age: holderAge },
    changedRows: 0,
    holdingSlots: [],
  };
}

function near(of: TransactionIdAges): ClusterSnapshot {
  const wraparound = wraparoundOf(of);
  return seeing(wraparound === null ? {} : { obstacles: { wraparound } });
}

test("a wraparound is told before it stops writes, with what is to blame", () => {
  expect(codesOf(near(ages(200e6)))).toEqual([]);
  expect(describeObstacles(near(ages(2e9)))[0]?.hint).toContain("ROLLBACK PREPARED 'it''s'");
  expect(describeObstacles(near(ages(2e9, 0, 50)))[0]?.hint).not.toContain("PREPARED");
  expect(describeObstacles(near(ages(0, 2e9)))[0]?.text).toMatch(
    regex`${wording("more-ids", "multixact")}.*queue`,
  );
  expect(writability(near(ages(2e9))).reason).not.toContain("wraparound");
  expect(writability(near(ages(0, 2_145e6))).reason).not.toContain("wraparound");
  expect(writability(near(ages(2_145e6))).isWritable).toBe(false);
  expect(writability(near(ages(2_145e6))).reason).toContain("wraparound");
});

test("an invalidated logical slot is a warning on the primary, and its copy on a standby is none", () => {
  const lostSlots = [{ name: "feed", database: "orders" }];
  expect(describeLostSlots(seeing({ lostSlots }))[0]?.hint).toContain(
    "pg_drop_replication_slot('feed') on m1",
  );
  expect(describeLostSlots(seeing({}, { lostSlots }))).toEqual([]);
});

test("a primary is not called writable while it is cut off, or its standbys confirm nothing", () => {
  const stuck = (...stuckMs: number[]) => {
    const standbys = PRIMARY.standbys.map((each, index) => ({ ...each, stuckMs: stuckMs[index] ?? 0 }));
    return writability(seeing({ postgres: { ...PRIMARY, standbys } }));
  };
  expect(stuck(9_000, 0).isWritable).toBe(true);
  expect(stuck(9_000, 2_000)).toMatchObject({
    isWritable: false,
    reason: expect.stringContaining("acknowledge"),
  });
  expect(writability(seeing({ reason: "cut-off" })).reason).toContain("read-only");
});
