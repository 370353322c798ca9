import { describe, expect, test } from "bun:test";
import { PrimaryWatch } from "../../../../src/agent/failover/primary-watch.ts";
import { EMPTY_LOCAL_STATUS, type LocalStatus } from "../../../../src/agent/local-status.ts";
import { IdleCheckSchedule } from "../../../../src/agent/status/health-checks.ts";
import { IdleWatch } from "../../../../src/agent/status/idle-watch.ts";
import type { LogIndex } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Consensus } from "../../../../src/cluster/consensus.ts";
import type { MemberStatus, WalSender } from "../../../../src/cluster/observation.ts";
import type { ChangeIndicators } from "../../../../src/cluster/probed-server.ts";
import { NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { wait } from "../../../../src/decision/plan.ts";
import { clusterState, clusterView, id, lsn, NOW_MS, primary, standby } from "../../../support/situation.ts";

const CALM_MS = 1_300;
const STATE = clusterState({ spec: NEW_CLUSTER_SPEC });
const PRIMARY = primary(1, ["m2", "m3"]);
const STANDBY = standby({ walReceiver: { upstream: "m1:5432", status: "streaming" } });
const REFUSING = {
  connectionFailingMs: null,
  writeFailingMs: null,
  postmasterStoppedMs: null,
  detail: null,
  refusal: { cause: "memory", why: "gone", forMs: 0 },
} as const;

interface Scene {
  readonly own?: Partial<LocalStatus>;
  readonly m1?: Partial<MemberStatus>;
  readonly isLed?: false;
  readonly unheardMs?: number;
}

function clusterOf({ m1, isLed, unheardMs = 0 }: Scene, nowMs: number) {
  const { observations } = clusterView(STATE, {
    m1: { postgres: m1?.postgres ?? PRIMARY, more: m1 ?? {} },
    m2: { postgres: STANDBY },
  });
  return {
    state: STATE,
    raft: { leaderId: isLed === false ? null : id("m3") } as Consensus["raft"],
    observations: new Map(
      [...observations].map(([each, seen]) => [each, { ...seen, heardAtMs: nowMs - unheardMs }]),
    ),
  };
}

/** The standby m2, after ten seconds in which nothing has happened. */
function rested() {
  const watch = new IdleWatch(id("m2"));
  let nowMs = NOW_MS;
  const look = (scene: Scene = {}, afterMs = CALM_MS) => {
    nowMs += afterMs;
    const status = { ...EMPTY_LOCAL_STATUS, postgres: STANDBY, ...scene.own };
    watch.recordProbe(status, wait("streaming"), clusterOf(scene, nowMs), false, nowMs);
    return watch.isAtRest(nowMs);
  };
  const hear = (scene: Scene) => watch.recordOtherMembers(clusterOf(scene, nowMs), nowMs);
  hear({});
  expect([look(), look({}, 10_000)]).toEqual([false, true]);
  return { look, hear, isEvent: (after: ClusterState) => watch.isEvent(STATE, after, nowMs) };
}

describe("IdleWatch", () => {
  test("takes WAL for no event", () => {
    const { look, hear } = rested();
    expect(hear({ m1: { postgres: { ...PRIMARY, writtenLsn: lsn(900) } } })).toBe(false);
    expect(look({ own: { postgres: { ...STANDBY, receivedLsn: lsn(900) } } })).toBe(true);
  });

  test("takes the leader's note of a log for no event, and any other change for one", () => {
    const change = { kind: "note-log", memberId: id("m1"), index: 99 as LogIndex } as const;
    const noted = apply(STATE, { id: "note", atMs: NOW_MS, by: "m3", change }).state ?? STATE;
    expect(noted.members[0]?.logIndex).toBe(change.index);
    const { isEvent } = rested();
    expect([isEvent(noted), isEvent({ ...noted, name: "other" })]).toEqual([false, true]);
  });

  test("rests again five seconds after a change", () => {
    const { look } = rested();
    const own = { settingsHash: "other" };
    expect([look({ own }), look({ own }, 4_900), look({ own }, 100)]).toEqual([false, false, true]);
  });

  test.each<[string, Scene]>([
    ["its stream has ended", { own: { postgres: { ...STANDBY, walReceiver: null } } }],
    ["its postmaster is stopped", { own: { postmasterState: "stopped" } }],
    ["nobody leads", { isLed: false }],
    ["the primary is not heard", { unheardMs: 3_200 }],
    ["the primary refuses sessions", { m1: { checks: REFUSING } }],
  ])("does not rest while %s", (_, scene) => {
    const { look } = rested();
    expect([look(scene), look(scene, 60_000)]).toEqual([false, false]);
  });

  test("is roused at once by another member's trouble", () => {
    expect(rested().hear({ m1: { checks: REFUSING } })).toBe(true);
  });
});

describe("IdleCheckSchedule", () => {
  const SIGNS: ChangeIndicators = {
    wal: "1",
    files: "1",
    settings: "1",
    isFlushOwed: false,
    isLoginTried: false,
    archives: false,
  };

  /** What each look after the first is asked, by its signs. */
  function questions(looks: readonly Partial<ChangeIndicators>[], first: Partial<ChangeIndicators> = {}) {
    const checks = new IdleCheckSchedule();
    return [first, ...looks]
      .map((signs, at) => {
        const look = { isPrimary: true, signs: { ...SIGNS, ...signs }, isWarning: false, paceMs: CALM_MS };
        return checks.dueCheck(look, at * CALM_MS);
      })
      .slice(1);
  }

  test("logs in at every fourth look, and neither writes nor reads parameters", () => {
    expect(questions([{}, { wal: "2" }, { wal: "3" }, { wal: "4" }])).toEqual([
      null,
      null,
      null,
      { isPrimary: true, withParameters: false, isAfterWal: true, writes: false },
    ]);
  });

  test.each([
    [{ files: "2" }, { withParameters: false, writes: false }],
    [{ isLoginTried: true }, { withParameters: false, writes: false }],
    [{ settings: "2" }, { withParameters: true, writes: false }],
    [{ isFlushOwed: true }, { withParameters: false, writes: true }],
  ])("checks at the first look that shows %j", (signs, question) => {
    expect(questions([signs])).toMatchObject([question]);
  });

  test("has commits made for an archive, in a session that stays", () => {
    const archives = true;
    expect(questions([{ archives }], { archives })).toEqual([
      { isPrimary: true, withParameters: false, keepsSession: "any" },
    ]);
  });
});

describe("PrimaryWatch at the calm pace", () => {
  const sender = (replied: string): WalSender => ({
    pid: 1,
    name: "m2",
    role: "guacamole_replicator",
    client: "here",
    state: "streaming",
    syncState: "quorum",
    flushedLsn: lsn(100),
    replayedLsn: lsn(100),
    replied,
  });
  const seen = (replied: string, written = 100) => ({
    writtenLsn: lsn(written),
    standbys: [sender(replied)],
    waitingCommits: [],
  });

  test("misses the reply of a standby that is owed no WAL, until that one is gone", () => {
    const watch = new PrimaryWatch();
    const isMute = (replied: string, nowMs: number) =>
      watch.observe(seen(replied), nowMs) && watch.isAnyReplyOverdue;
    expect([isMute("a", 0), isMute("b", 1_300), isMute("b", 2_600), isMute("b", 20_000)]).toEqual([
      false,
      false,
      true,
      false,
    ]);
  });

  test("does not count the whole pause between two looks against WAL that is on its way", () => {
    const watch = new PrimaryWatch();
    watch.observe(seen("a"), 0);
    expect(watch.observe(seen("b", 200), 2_000).standbys[0]?.stuckMs).toBe(500);
  });
});
