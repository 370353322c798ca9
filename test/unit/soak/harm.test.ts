/** The judge of harm excuses what a step can cause, and no more. */
import { expect, test } from "bun:test";
import { type Evidence, type Happened, judgeHarm, type Suffered } from "../../soak/judges/harm.ts";

const cause = (kind: Happened["kind"], hosts = "", seconds = 0): Happened => ({
  kind,
  hosts: hosts.split(" ").filter(Boolean),
  ms: seconds * 1000,
});

type Seen = Partial<Evidence> & Partial<Record<"m1" | "m2" | "m3", Partial<Suffered>>>;

function verdict(causes: readonly Happened[], seen: Seen): string {
  const unharmed = {
    isDelayed: false,
    endedSessions: [],
    isRestarted: false,
    isRewound: false,
    isStreamEnded: false,
    clones: 0,
  };
  const servers = (["m1", "m2", "m3"] as const).map((host) => ({ host, ...unharmed, ...seen[host] }));
  const round = {
    reigns: ["m1"],
    endedElsewhere: [],
    members: 3,
    borneMs: 5_000,
    hasLease: false,
  };
  try {
    judgeHarm({ ...round, causes, servers, ...seen });
    return "excused";
  } catch (error) {
    return /^Finding: each (.*?) has a cause/.exec(String(error))?.[1] ?? String(error);
  }
}

const ENDED = { endedSessions: ["an idle session"] };
const RESTARTED = { ...ENDED, isRestarted: true };
const FAILOVER: Seen = { reigns: ["m1", "m2"], m1: { ...RESTARTED, isRewound: true } };

test.each<[string, Happened[], Seen, string]>([
  ["a quiet round", [], {}, "excused"],
  ["load alone", [], FAILOVER, "failover"],
  ["a pause within the patience", [cause("silences", "m1", 4)], FAILOVER, "failover"],
  ["a pause beyond it", [cause("silences", "m1", 10)], FAILOVER, "excused"],
  ["two short pauses", [cause("silences", "m1", 3), cause("silences", "m1", 3)], FAILOVER, "excused"],
  ["a standby's crash", [cause("breaks", "m3")], FAILOVER, "failover"],
  ["one crash, two failovers", [cause("breaks", "m1")], { reigns: ["m1", "m2", "m3"] }, "failover"],
  ["a switchover", [cause("moves-primary")], FAILOVER, "excused"],
  ["a switchover restarts a bystander", [cause("moves-primary")], { ...FAILOVER, m3: RESTARTED }, "restart"],
  [
    "unless that is delayed",
    [cause("moves-primary")],
    { ...FAILOVER, m3: { ...RESTARTED, isDelayed: true } },
    "excused",
  ],
  ["the successor's sessions", [cause("breaks", "m1")], { ...FAILOVER, m2: ENDED }, "ended session"],
  [
    "a standby that was ahead",
    [cause("breaks", "m1")],
    { ...FAILOVER, m3: { ...RESTARTED, isRewound: true } },
    "excused",
  ],
  ["a rewind without a failover", [cause("breaks", "m3")], { m3: { isRewound: true } }, "rewind"],
  ["a crash is no reason for a clone", [cause("breaks", "m1")], { ...FAILOVER, m1: { clones: 1 } }, "clone"],
  ["an ordered clone", [cause("clones", "m3")], { m3: { ...RESTARTED, clones: 1 } }, "excused"],
  [
    "a clone begins anew after a hiccup",
    [cause("clones", "m3"), cause("silences", "m3", 3)],
    { m3: { clones: 2 } },
    "clone",
  ],
  ["and after a power cut", [cause("clones", "m3"), cause("breaks", "m3")], { m3: { clones: 2 } }, "excused"],
  ["a primary that is left alone ends its sessions", [cause("breaks", "m2 m3")], { m1: ENDED }, "excused"],
  ["but goes on running", [cause("breaks", "m2 m3")], { m1: RESTARTED }, "restart"],
  ["unless its lease ends", [cause("breaks", "m2 m3")], { ...FAILOVER, hasLease: true }, "excused"],
  ["a pooler's client", [], { endedElsewhere: ["a migration"] }, "ended session"],
  ["a killed pooler", [cause("ends-pooled")], { endedElsewhere: ["a migration"] }, "excused"],
  ["a hiccup ends a stream", [cause("silences", "m2", 2)], { m2: { isStreamEnded: true } }, "ended stream"],
  ["a restore", [cause("replaces-data")], { ...FAILOVER, m3: { clones: 1 } }, "excused"],
])("%s", (_, causes, seen, expected) => {
  expect(verdict(causes, seen)).toBe(expected);
});
