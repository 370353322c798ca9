/** The price of planned changes, from the facts of the hosts through the routes to the command line. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import type { ExplanationDocument } from "../../../../src/api/failover/failover-documents.ts";
import type { ImpactDocument } from "../../../../src/api/http/impact-document.ts";
import type { OperationDocument } from "../../../../src/api/http/operation-document.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { renderExplanation } from "../../../../src/cli/failover/failover-commands.ts";
import { describeImpact } from "../../../../src/cluster/failover/impact.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { wording, wordingLike } from "../../../support/wording/wording.ts";
import {
  applyCommands,
  M1,
  M2,
  M3,
  observed,
  PRIMARY,
  read,
  reignOf,
  request,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;

const CARTS = { count: 2, filled: 1, first: ["shop.public.carts", "shop.public.bare"], unreadDatabases: 0 };
const EMPTIES = wording("empties-these-unlogged-tables-alter", "shop.public.carts");
const SLOT = { name: "warehouse", database: "sales", isActive: true, isKept: true, isLost: false };

function report(ofPrimary: Partial<MemberStatus> = {}, ofM2: Partial<MemberStatus> = {}): void {
  const local = statusOf(M1, PRIMARY, { instance: "a", ...ofPrimary });
  member.fake.local = local;
  member.fake.observations = new Map([
    [M1, observed(local)],
    [M2, observed(statusOf(M2, STANDBY, { instance: "b", ...ofM2 }))],
    [M3, observed(statusOf(M3, STANDBY, { instance: "c" }))],
  ]);
}

const price = async (query: string) =>
  read<ImpactDocument>(await request(member.fake, "GET", `/v1/price?${query}`));

/** @returns the questions that a terminal asked. */
async function onTerminal(
  argv: readonly string[],
  answer: string,
  wait = ["--no-wait"],
): Promise<readonly string[]> {
  const questions: string[] = [];
  const terminal = { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err() {} };
  const readLine = async (question: string) => (questions.push(question) > 0 ? answer : null);
  await member.guacamole([...argv, ...wait], { terminal, readLine });
  return questions;
}

beforeEach(async () => {
  member = await startFakeMember();
  const { fake } = member;
  fake.state = stateOf({
    reign: reignOf({ lineage: { timeline: PRIMARY.timeline, ancestors: [] } }),
  });
  applyCommands(fake);
  fake.hosts["unlogged-tables"] = () => ok(CARTS);
  fake.hosts["server-users"] = (id) => ok({ sessions: id === M1 ? 12 : 3, slots: [] });
  report();
});

afterEach(() => member.close());

test.each([
  ["switchover m2", "switchover"],
  ["switchover --at 2999-01-01T00:00:00Z", "switchover"],
  ["member stop m1", "switchover"],
  ["maintenance on m1", "switchover"],
  ["member restart m1 --strategy switchover", "switchover"],
  ["restart --strategy switchover", "switchover"],
  ["restart", "in-place"],
  ["member restart m1", "in-place"],
  ["member stop m2", "standbys"],
  ["member remove m3", "standbys"],
])("'%s' has a dry run, and tells a script the price of the kind %s first", async (line, kind) => {
  const argv = [...line.split(" "), "--output", "json"];
  const tried = await member.guacamole([...argv, "--dry-run"]);
  expect(tried.err).toBe("");
  const shown: ImpactDocument = JSON.parse(tried.out);
  expect(shown).toMatchObject({ kind, isLoss: kind === "switchover" });
  expect(member.fake.commands).toEqual([]);
  const ran = await member.guacamole([...argv, "--no-wait"]);
  expect(ran.code).toBe(0);
  expect(ran.err).toContain(shown.sentences.join("\n"));
  expect(ran.err.includes(EMPTIES)).toBe(kind === "switchover");
  expect(JSON.parse(ran.out).price).toEqual(shown);
});

test("a terminal asks only before a loss, and any answer but yes changes nothing", async () => {
  expect(await onTerminal(["switchover", "m2"], "")).toEqual([expect.stringContaining(EMPTIES)]);
  expect(member.fake.commands).toEqual([]);
  member.fake.hosts["unlogged-tables"] = () => ok({ ...CARTS, filled: 0 });
  expect(await onTerminal(["switchover", "m2"], "")).toEqual([]);
  expect(member.fake.commands).toHaveLength(1);
});

test("a failover of a primary that accepts writes asks on a terminal, with the impact", async () => {
  const [question] = await onTerminal(["failover"], "", []);
  expect(question).toContain(EMPTIES);
  expect(question).toContain(wording("replaces-primary"));
  expect(question).toContain("guacamole switchover");
  expect(member.fake.commands).toEqual([]);
  await onTerminal(["failover"], "y", []);
  expect(member.fake.commands).toMatchObject([{ change: { kind: "fence" } }]);
});

test("a script gets the impact of such a failover, and of a refused one only the problem", async () => {
  const refused = await member.guacamole(["failover", "m9", "--output", "json"]);
  expect(JSON.parse(refused.err)).toMatchObject({ code: "member-unknown" });
  const { code, err } = await member.guacamole(["failover"]);
  expect([code, err]).toEqual([0, expect.stringContaining(EMPTIES)]);
  expect(member.fake.commands).toMatchObject([{ change: { kind: "fence" } }]);
});

test("a failover of a primary that is down asks neither a person nor a server", async () => {
  let looks = 0;
  member.fake.hosts["unlogged-tables"] = () => ok({ ...CARTS, count: ++looks });
  report({ postgres: { kind: "absent" } });
  expect(await onTerminal(["failover"], "", [])).toEqual([]);
  expect([looks, member.fake.commands]).toMatchObject([0, [{ change: { kind: "fence" } }]]);
});

test("a dry run is refused like the change, and runs no hook", async () => {
  const { fake } = member;
  expect((await member.guacamole(["member", "remove", "m1", "--dry-run"])).code).toBe(3);
  report({ hooks: { guardsSwitchover: true, last: null } });
  expect((await member.guacamole(["switchover", "m3", "--dry-run"])).code).toBe(0);
  expect(fake.commands).toEqual([]);
});

test("facts that are missing are called unknown, and hold no change up", async () => {
  const { fake } = member;
  fake.hosts["unlogged-tables"] = () => err("logins wait for a lock on a catalog");
  fake.hosts["server-users"] = () => err("no such method");
  expect(await price("")).toMatchObject({ isLoss: false, emptied: null, areSlotsKnown: false });
  const answer = await request(fake, "POST", "/v1/switchover", {});
  expect(answer.status).toBe(202);
  expect((await read<OperationDocument>(answer)).price?.losses).toHaveLength(2);
});

test("slots are lost where the next primary lacks them", async () => {
  const logical = { membersWithSlot: [], slots: [SLOT] };
  const slots = [
    { name: "barman", isLogical: false },
    { name: "warehouse", isLogical: true },
  ];
  member.fake.hosts["server-users"] = () => ok({ sessions: 0, slots });
  report({ logical, postgresMajor: 17 }, { logical });
  const lost = async (query: string) =>
    (await price(query)).slots.map(({ name, lostOn }) => `${name} ${lostOn}`.trim());
  expect(await lost("members=m2")).toEqual(["barman"]);
  expect(await lost("")).toEqual(["barman", "warehouse m3"]);
  expect(await lost("change=handover")).toEqual(["barman", "warehouse"]);
  expect(await lost("change=upgrade")).toEqual(["barman"]);
  expect(await lost("change=restart")).toEqual([]);
  expect((await member.guacamole(["explain"])).out).toContain(
    wording("copy-everything-anew", wording("slot-lost-on", "warehouse", "m3")),
  );
});

test("the pause has its basis", async () => {
  const receivedLsn = (STANDBY.replayedLsn + 30_000_000) as Lsn;
  report({}, { postgres: { ...STANDBY, receivedLsn, pace: { bytesPerSecond: 10_000_000 } } });
  expect((await price("members=m2")).pause).toMatchObject({
    ms: 3_300,
    basis: "forecast",
    replay: { member: "m2" },
  });
  expect((await price("change=stop&members=m3")).pause).toMatchObject({ ms: 0, basis: "none" });
  expect((await price("change=upgrade")).pause).toMatchObject({ ms: null, basis: "unknown" });
});

test("the stop of a standby that commits need stops writes, and its removal does not", async () => {
  const { state } = member.fake;
  if (state?.reign == null) throw new Error("there is a primary");
  member.fake.state = { ...state, reign: { ...state.reign, cohort: { standbyIds: [M2, M3], k: 2 } } };
  expect((await price("change=stop&members=m3")).pause.basis).toBe("unknown");
  const { out, err } = await member.guacamole(["member", "remove", "m3", "--no-wait", "--output", "json"]);
  expect(err).toContain(wording("price-no-write-has-to-wait"));
  expect(JSON.parse(out).price.pause.basis).toBe("none");
});

test("a removal while commits wait already says whether it frees them", async () => {
  const { state } = member.fake;
  if (state?.reign == null) throw new Error("there is a primary");
  report({ postgres: { ...PRIMARY, standbys: [] } });
  const stays = await price("change=remove&members=m2");
  expect(stays.pause).toMatchObject({ basis: "unknown", endsWait: false });
  expect(stays.sentences.at(-1)).toContain(wording("removal-does-not-end-that"));

  const members = state.members.map((each) =>
    each.id === M3 ? { ...each, kind: "witness" as const } : each,
  );
  member.fake.state = { ...state, members, reign: { ...state.reign, cohort: { standbyIds: [M2], k: 1 } } };
  const frees = await price("change=remove&members=m2");
  expect(frees.pause).toMatchObject({ basis: "none", endsWait: true });
  expect(frees.sentences.at(-1)).toContain(wording("removal-lets-them-go-on"));
  expect((await price("change=remove&members=m3")).pause.endsWait).toBe(false);
});

test("a window, a return and a zone that leads to one tell today's price", async () => {
  const said = async (line: string) => (await member.guacamole(line.split(" "))).err;
  const window = ["maintenance", "window", "set", "--schedule", "0 3 * * sun", "--duration", "2h"];
  const restart = wording("restart-in-window");
  const sessions = wording(
    "sessions-that-end",
    wording("price-on", "12", wording("impact-on-primary"), "m1"),
  );
  expect((await member.guacamole(window)).err).toContain(wording("at-today-price", restart, sessions));
  expect(await said("member set m1 --zone a")).toBe("");
  expect(await said("topology set --preferred-zone a --return-after 5m")).toContain(EMPTIES);
  expect(await said("member set m2 --zone a")).toBe("");
  expect(await said("member set m1 --zone b")).toContain(wording("it-for-as-long", "waits"));
});

test("a window that cannot restart in place fails rather than lose rows", async () => {
  report({ mayStartAlone: true });
  const window = ["maintenance", "window", "set", "--schedule", "0 3 * * sun", "--duration", "2h"];
  expect((await member.guacamole(window)).err).toContain(wording("it-for-as-long", "fails"));
});

test("a change is committed while its look still runs", async () => {
  const committed = Promise.withResolvers<void>();
  member.fake.beforeApply = async () => committed.resolve();
  member.fake.hosts["unlogged-tables"] = () => committed.promise.then(() => ok(CARTS));
  expect((await request(member.fake, "POST", "/v1/switchover", {})).status).toBe(202);
});

test("explain does not say why a member that is assumed lost is passed over", async () => {
  const explanation = await read<ExplanationDocument>(await request(member.fake, "GET", "/v1/explain"));
  const passedOver = ["m1", "m3"].map((name) => ({ member: name, reason: "silent" }));
  const said = renderExplanation({ ...explanation, lost: ["m1"], passedOver });
  expect(
    said.split("\n").filter((line) => wordingLike("candidate-passed-over", /\w+/, /\w+/).test(line)),
  ).toEqual([wording("candidate-passed-over", "m3", "silent")]);
});

test.each([["switchover"], ["failover"], ["maintenance on"], ["member restart"]])(
  "%s refuses an unknown member before it announces anything",
  async (command) => {
    const { code, err } = await member.guacamole([...command.split(" "), "m9"]);
    expect(code).toBe(3);
    expect(err).toStartWith(
      `Cluster: orders\nguacamole: ${wording("read-snapshot-no-member-has-this-name")}`,
    );
  },
);

test("the stop of the primary says that it switches over, and that of a standby does not", async () => {
  const moves = wording("primary-switches-over-first", "m1");
  expect((await member.guacamole(["maintenance", "on", "m1", "--dry-run"])).out).toStartWith(moves);
  expect((await price("change=stop&members=m3")).sentences.join()).not.toContain(moves);
  expect((await price("change=switchover")).sentences.join()).not.toContain(moves);
});

test("the impact does not mention sessions where there are none", async () => {
  const none = { ...(await price("change=stop&members=m3")), pooled: { clients: 0, fate: "held" as const } };
  const sessions = [{ member: "m3", isPrimary: false, count: 0 }];
  expect(describeImpact({ ...none, sessions })).toEqual([wording("price-no-write-has-to-wait")]);
});
