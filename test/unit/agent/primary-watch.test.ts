import { describe, expect, test } from "bun:test";
import { PrimaryWatch } from "../../../src/agent/failover/primary-watch.ts";
import { REPLICATION_ROLE } from "../../../src/cluster/hba/hba-own.ts";
import type { WalSender } from "../../../src/cluster/observation.ts";
import { lsn } from "../../support/situation.ts";

function connection(name: string, flushed: number, extra: Partial<WalSender> = {}): WalSender {
  return {
    pid: 1,
    role: REPLICATION_ROLE,
    client: "10.0.0.2",
    replied: "1",
    ...extra,
    name,
    state: "streaming",
    flushedLsn: lsn(flushed),
    replayedLsn: lsn(flushed),
    syncState: "quorum",
  };
}

test("PrimaryWatch reports how long the oldest waiting commit has waited", () => {
  const watch = new PrimaryWatch();
  const look = (waitingCommits: readonly string[], nowMs: number) =>
    watch.observe({ writtenLsn: lsn(100), standbys: [], waitingCommits }, nowMs).commitWaitMs;
  expect(look([], 0)).toBeNull();
  expect(look(["a"], 100)).toBe(0);
  expect(look(["a", "b"], 300)).toBe(200);
  expect(look(["b"], 500)).toBe(200);
  expect(look(["c"], 700)).toBe(0);
  watch.forget();
  expect(look(["c"], 900)).toBe(0);
});

test("PrimaryWatch reports how long a standby has flushed nothing although it lacks WAL", () => {
  const watch = new PrimaryWatch();
  const look = (written: number, flushed: number, nowMs: number) =>
    watch.observe(
      { writtenLsn: lsn(written), standbys: [connection("m2", flushed)], waitingCommits: [] },
      nowMs,
    ).standbys[0]?.stuckMs;
  expect(look(100, 100, 0)).toBeUndefined();
  expect(look(100, 100, 5_000)).toBeUndefined();
  expect(look(200, 100, 5_100)).toBe(100);
  expect(look(300, 100, 5_600)).toBe(600);
  expect(look(300, 150, 5_700)).toBeUndefined();
  expect(look(300, 150, 5_800)).toBe(100);
});

describe("PrimaryWatch calls a standby slow", () => {
  const watching = () => {
    const watch = new PrimaryWatch();
    return (writtenLsn: number, standby: WalSender, nowMs: number) =>
      watch.observe({ writtenLsn: lsn(writtenLsn), standbys: [standby], waitingCommits: [] }, nowMs)
        .standbys[0]?.isSlow ?? false;
  };

  test("that stood still, until it has kept up for ten seconds, also on a new connection", () => {
    const look = watching();
    expect(look(100, connection("m2", 100), 0)).toBe(false);
    expect(look(200, connection("m2", 100), 200)).toBe(false);
    expect(look(200, connection("m2", 100), 400)).toBe(true);
    expect(look(200, connection("m2", 200), 600)).toBe(true);
    expect(look(300, connection("m2", 300, { pid: 2 }), 10_300)).toBe(true);
    expect(look(300, connection("m2", 300, { pid: 2 }), 10_400)).toBe(false);
  });

  test("that moves and stays behind, but not one that is only a look behind a busy primary", () => {
    const isSlow = (behind: number) => {
      const look = watching();
      const times = [1_000, 1_200, 1_400, 1_600, 1_800, 2_000];
      return times.map((at) => look(at, connection("m2", at - behind), at)).at(-1);
    };
    expect([isSlow(100), isSlow(900)]).toEqual([false, true]);
  });
});

describe("PrimaryWatch finds other servers with a standby's name", () => {
  const copy = { pid: 2, client: "10.0.0.9" };
  /** Looks half a second apart; `replies` of each connection: what it said last at each of them. */
  const rivalsAfter = (looks: readonly (readonly WalSender[])[]) => {
    const watch = new PrimaryWatch();
    const seen = looks.map((standbys, at) =>
      watch.observe({ writtenLsn: lsn(100), standbys, waitingCommits: [] }, at * 500),
    );
    return seen.at(-1)?.standbys.map(({ rivals }) => rivals);
  };
  const said = (text: string, extra: Partial<WalSender> = {}) =>
    connection("m2", 100, { replied: text, ...extra });

  test("a copied host: both connections are active", () => {
    const looks = ["1", "2", "3", "4", "5"].map((text) => [said(text), said(text, copy)]);
    const both = ["10.0.0.2 as guacamole_replicator", "10.0.0.9 as guacamole_replicator"];
    expect(rivalsAfter([[said("0")], ...looks])).toEqual([both, both]);
  });

  test("a silent remainder of an earlier connection is not a rival", () => {
    const looks = ["1", "2", "3", "4", "5"].map((text) => [said("0"), said(text, copy)]);
    expect(rivalsAfter([[said("0")], ...looks])).toEqual([undefined, undefined]);
  });

  test("a silent remainder is not a rival either if both were there at the first look", () => {
    const looks = ["1", "2", "3", "4", "5"].map((text) => [said("0"), said(text, copy)]);
    expect(rivalsAfter(looks)).toEqual([undefined, undefined]);
  });

  test("a connection of another role is a rival at once, whatever the case of the name", () => {
    const stranger = connection("M2", 100, { pid: 3, role: "app", client: "10.0.0.7" });
    expect(rivalsAfter([[said("1"), stranger]])).toEqual([["10.0.0.7 as app"], ["10.0.0.7 as app"]]);
  });
});

test("PrimaryWatch leaves out a standby that does not reply, until it does, and no other consumer", () => {
  const watch = new PrimaryWatch();
  const others = [
    connection("cdc", 100, { pid: 2, role: "app" }),
    connection("guacamole_clone", 100, { pid: 3 }),
  ];
  const look = (replied: string, nowMs: number) => {
    const standbys = [connection("m2", 100, { replied }), ...others];
    return watch.observe({ writtenLsn: lsn(100), standbys, waitingCommits: [] }, nowMs, 20_000).standbys
      .length;
  };
  expect([look("1", 0), look("1", 19_000), look("1", 20_000)]).toEqual([3, 3, 2]);
  expect(watch.gone.map(({ name }) => name)).toEqual(["m2"]);
  expect(look("2", 21_000)).toBe(3);
});

test("a silent sender stays listed for as long as it counts under a rule that no longer names it", () => {
  const listedUnder = (synchronousStandbyNames: string) => {
    const watch = new PrimaryWatch();
    const observed = {
      writtenLsn: lsn(100),
      standbys: [connection("m2", 100)],
      waitingCommits: [],
      synchronousStandbyNames,
    };
    watch.observe(observed, 0);
    return watch.observe(observed, 3_600_000).standbys.map(({ name }) => name);
  };
  expect(listedUnder('ANY 1 ("m2","m3")')).toEqual([]);
  expect(listedUnder('ANY 1 ("m3")')).toEqual(["m2"]);
});
