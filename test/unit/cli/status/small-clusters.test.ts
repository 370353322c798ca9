/** What a person reads about a pair, two servers with a witness, an outage, and data that is foreign or gone. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import {
  applyCommands,
  M1,
  M2,
  M3,
  memberOf,
  observed,
  PRIMARY,
  reignOf,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
});
afterEach(() => member.close());

const read = async (...args: string[]) => (await member.guacamole(args)).out;
const count = (text: string, part: string) => text.split(part).length - 1;

const DURABILITIES = {
  block: SHORT_SPEC.durability,
  degrade: { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" },
  async: { mode: "async", maxLagBytes: 2 ** 24 },
} satisfies Record<string, ClusterSpec["durability"]>;

function twoServers(mode: keyof typeof DURABILITIES, voters: readonly MemberId[]): void {
  const { fake } = member;
  const witness = voters.includes(M3) ? [memberOf(M3, "m3", { kind: "witness" })] : [];
  fake.state = stateOf({
    spec: { ...SHORT_SPEC, durability: DURABILITIES[mode] },
    members: [memberOf(M1, "m1"), memberOf(M2, "m2"), ...witness],
    reign: reignOf({
      cohort: mode === "async" ? { standbyIds: [], k: 0, isLeased: true } : { standbyIds: [M2], k: 1 },
    }),
  });
  fake.local = statusOf(M1, PRIMARY, { instance: "1" });
  fake.observations.set(M2, observed(statusOf(M2, STANDBY, { instance: "2" })));
  if (witness.length === 0) fake.observations.delete(M3);
  else fake.observations.set(M3, observed(statusOf(M3, { kind: "witness" })));
  Object.assign(fake.ports.consensus()?.raft ?? {}, { voterIds: voters });
}

test.each([
  ["block", M1, "m1 or m2"],
  ["block", M2, "m1 or m2"],
  ["degrade", M1, "m1"],
  ["degrade", M2, "m2"],
  ["async", M1, "m1"],
  ["async", M2, "m2"],
] as const)("a pair names the hosts that writes depend on: %s, case %#", async (mode, voterId, needed) => {
  twoServers(mode, [voterId]);
  const status = await read("status");
  expect(status).toContain(`warning: Writes stop if the host of ${needed} is lost.`);
  expect(status.match(/promote-voter \w+/)?.[0]).toBe(voterId === M2 ? "promote-voter m1" : undefined);
  expect(status.includes("--on-quorum-loss degrade")).toBe(mode === "block");
});

test("beside a witness, the warning, the prediction and a refused restart name degrade, which allows the restart", async () => {
  twoServers("block", [M1, M2, M3]);
  expect(await read("status")).toContain("--on-quorum-loss degrade");
  const predicted = await read("explain", "--lost", "m1");
  expect(predicted).toContain("--on-quorum-loss degrade");
  expect(predicted).not.toContain("any 1 of");
  const restart = () => member.guacamole(["member", "restart", "m2", "--yes", "--no-wait"]);
  expect((await restart()).err).toContain("--on-quorum-loss degrade");
  expect(member.fake.commands).toEqual([]);
  twoServers("degrade", [M1, M2, M3]);
  await restart();
  expect(member.fake.commands).toHaveLength(1);
});

test("while commits wait for no standby, the warning says so, and does not call the primary missing", async () => {
  twoServers("degrade", [M1, M2, M3]);
  Object.assign(member.fake.state ?? {}, { reign: reignOf({ cohort: { standbyIds: [], k: 0 } }) });
  const status = await read("status");
  expect(status).toContain("only the primary m1 is sure to have them all");
  expect(status).not.toContain("missing: m1");
});

test("an outage has its cause once and no advice, while programs get every warning", async () => {
  member.fake.local = statusOf(M1, { ...PRIMARY, standbys: [] });
  const status = await read("status");
  expect(count(status, "a commit needs 1 standby")).toBe(1);
  expect(status).not.toContain("advice:");
  expect(await read("status", "--verbose")).toContain("advice:");
  expect(await read("status", "-o", "json")).toContain('"not-writable"');
  expect(count(await read("explain"), "Too few synchronous standbys")).toBe(1);
});

test("foreign data is not rebuilt, and the refusal and the status say what to do", async () => {
  const foreign = statusOf(M3, { kind: "foreign", detail: "not ours" }, { reason: "data-directory-foreign" });
  member.fake.observations.set(M3, observed(foreign));
  expect((await member.guacamole(["member", "reinit", "m3", "--yes"])).err).toContain(
    "move the directory away",
  );
  expect(member.fake.commands).toEqual([]);
  expect(await read("status")).toContain("move the directory away");
});

test("all data counts as missing only if every member is seen without it", async () => {
  member.fake.local = statusOf(M1, { kind: "absent" });
  member.fake.observations.set(M1, observed(member.fake.local));
  member.fake.observations.set(M2, observed(statusOf(M2, { kind: "absent" })));
  expect((await member.guacamole(["member", "reinit", "m3", "--yes"])).err).toContain("other than m3");
  member.fake.observations.set(M3, observed(statusOf(M3, { kind: "absent" }), { isConnected: false }));
  expect(await read("status")).not.toContain("every member");
  member.fake.observations.set(M3, observed(statusOf(M3, { kind: "absent" })));
  expect(count(await read("status"), "every member is missing or empty")).toBe(1);
  expect((await member.guacamole(["member", "reinit", "m2", "--yes"])).err).toContain("not mounted");
  expect(member.fake.commands).toEqual([]);
});

test("stopping a pair's voter is no risk unless maintenance cannot hand the vote over", async () => {
  twoServers("degrade", [M2]);
  const preview = async () => (await member.guacamole(["maintenance", "on", "m2", "--yes", "--no-wait"])).err;
  expect(await preview()).toContain("Maintenance mode hands it to m1");
  expect(await preview()).not.toContain("keeps the only vote");
  const members = [memberOf(M1, "m1", { voting: "learner" }), memberOf(M2, "m2")];
  Object.assign(member.fake.state ?? {}, { members });
  expect(await preview()).toContain("Risk: m2 keeps the only vote");
});

test.each([
  ["a pair after maintenance", [M1], { isHostAway: true }, "auto"],
  ["a pair after a plain stop", [M2], {}, "voter"],
  ["a larger cluster", [M1, M2, M3], { isHostAway: true }, "voter"],
] as const)(
  "a promotion ends only where it would pull the vote back: %s",
  async (_, voters, away, voting) => {
    twoServers("degrade", voters);
    applyCommands(member.fake);
    const stopped = { by: "local", atMs: 0, ...away };
    Object.assign(member.fake.state?.members[1] ?? {}, { voting: "voter", stopped });
    await member.guacamole(["maintenance", "off", "m2", "--no-wait"]);
    expect(member.fake.state?.members[1]?.stopped).toBeUndefined();
    expect(member.fake.state?.members[1]?.voting ?? "auto").toBe(voting);
  },
);

test("a member without its data is told to clone only while another one is the primary", async () => {
  const missing = (id: MemberId) => statusOf(id, { kind: "absent" }, { reason: "data-directory-missing" });
  member.fake.observations.set(M3, observed(missing(M3)));
  expect(await read("status")).toContain("mount it. Otherwise run 'guacamole member reinit m3'");
  member.fake.local = missing(M1);
  member.fake.observations.set(M1, observed(member.fake.local));
  expect(await read("status")).not.toContain("missing data:");
});
