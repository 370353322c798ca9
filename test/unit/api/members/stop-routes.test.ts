import { describe, expect, test } from "bun:test";
import type { OperationDocument } from "../../../../src/api/http/operation-document.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  type Fake,
  living,
  M1,
  M2,
  M3,
  memberOf,
  OPERATOR,
  observed,
  PRIMARY,
  pollingClock,
  read,
  reignOf,
  request,
  STANDBY,
  type stateOf,
  statusOf,
  VIEWER,
} from "../fixture.ts";

const post = (fake: Fake, path: string, body: unknown = {}, key = path, token = OPERATOR) =>
  request(fake, "POST", `/v1/members/${path}`, body, { "idempotency-key": key }, token);

async function problem(fake: Fake, path: string, body: unknown = {}, token = OPERATOR) {
  const answer = await post(fake, path, body, path, token);
  return [answer.status, (await read<ProblemDocument>(answer)).code];
}

const standbysOf = (...names: readonly string[]) =>
  PRIMARY.standbys.filter(({ name }) => names.some((each) => name === `guacamole:${each}`));

function ready(over: Parameters<typeof stateOf>[0] = {}): Fake {
  const fake = living(over);
  fake.local = statusOf(M1, { ...PRIMARY, standbys: standbysOf("m2", "m3") });
  return fake;
}

describe("POST /v1/members/{name}/stop and start", () => {
  test("stop and start a member, and the cluster shows who did it", async () => {
    const fake = ready();
    const stopped = await post(fake, "m2/stop", { reason: "new disk", isHostAway: true });
    expect(stopped.status).toBe(202);
    expect(await read<OperationDocument>(stopped)).toMatchObject({ kind: "stop", member: "m2" });
    const shown = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
    expect(shown.members[1]?.stopped).toMatchObject({
      by: "operator-1",
      reason: "new disk",
      isHostAway: true,
    });
    expect(shown.warnings.find(({ code }) => code === "member-stopped")).toMatchObject({
      text: expect.stringContaining(wording("by-since", wording("host-of-is-out", "m2"), "operator-1")),
      hint: recorded("guacamole-maintenance-off-brings"),
    });
    const started = await read<OperationDocument>(await post(fake, "m2/start"));
    expect(started).toMatchObject({ kind: "start", member: "m2" });
  });

  test("give a repeated request the first answer", async () => {
    const fake = ready();
    const [first, second] = [await post(fake, "m2/stop"), await post(fake, "m2/stop")];
    const { price: _price, ...begun } = await read<OperationDocument>(first);
    expect(await read<OperationDocument>(second)).toEqual(begun);
    expect(second.status).toBe(202);
  });

  test("stop a primary only if a standby can take over", async () => {
    const tags = { failoverPriority: 0, isNoFailover: true };
    const members = [memberOf(M1, "m1"), memberOf(M2, "m2", { tags }), memberOf(M3, "m3", { tags })];
    expect(await problem(ready({ members }), "m1/stop")).toEqual([409, "member-unsuitable"]);
    expect((await post(ready(), "m1/stop")).status).toBe(202);
  });

  test("stop a primary also if each standby lacks one database, which only a switchover without a name refuses", async () => {
    const fake = ready();
    const troubles = [{ database: "shop", kind: "library", name: "postgis", why: "no such file" }] as const;
    for (const id of [M2, M3])
      fake.observations.set(id, observed({ ...statusOf(id, STANDBY), databases: { troubles } }));
    fake.observations.set(M1, observed({ ...statusOf(M1, PRIMARY), databases: { troubles: [] } }));
    const refused = await read<ProblemDocument>(await request(fake, "POST", "/v1/switchover", {}));
    expect(refused.hint).toContain(
      `m2 ${wording("and-takes-over-only-if", wording("fitness-cannot-use-database", "shop", troubles[0].why))}`,
    );
    expect((await post(fake, "m1/stop")).status).toBe(202);
  });

  test("refuse a stop that would make commits wait, unless the settings allow fewer copies", async () => {
    const cohort = { standbyIds: [M2, M3], k: 2 };
    expect(await problem(ready({ reign: reignOf({ cohort }) }), "m2/stop")).toEqual([
      409,
      "stop-would-block",
    ]);
    const durability = { mode: "quorum", synchronousStandbys: 2, onQuorumLoss: "degrade" } as const;
    const spec = { ...SHORT_SPEC, durability };
    expect((await post(ready({ reign: reignOf({ cohort }), spec }), "m2/stop")).status).toBe(202);
  });

  test("wait for a standby that is about to become synchronous, as after a switchover", async () => {
    const fake = ready({ reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
    const admit = () => {
      fake.state = ready().state;
    };
    Object.assign(fake.ports, { clock: pollingClock(admit) });
    expect((await post(fake, "m2/stop")).status).toBe(202);
  });

  test("refuse a stop while the other standby does not stream", async () => {
    const fake = ready();
    Object.assign(fake.ports, { clock: pollingClock() });
    fake.local = statusOf(M1, { ...PRIMARY, standbys: standbysOf("m2") });
    fake.observations.set(M3, observed(statusOf(M3, { ...STANDBY, walReceiver: null })));
    expect(await problem(fake, "m2/stop")).toEqual([409, "stop-would-block"]);
    expect((await post(fake, "m3/stop")).status).toBe(202);
  });

  test("refuse to let a host go whose vote the primary's lease needs", async () => {
    const fake = ready({ reign: reignOf({ cohort: LEASED_SYNC_STANDBYS }) });
    const away = { isHostAway: true };
    expect((await post(fake, "m2/stop?dryRun=true", away)).status).toBe(202);
    fake.observations.delete(M3);
    expect(await problem(fake, "m2/stop", away)).toEqual([409, "stop-would-block"]);
    expect((await post(fake, "m2/stop")).status).toBe(202);
  });

  test("refuse what cannot be, and callers without the scope", async () => {
    const witness = memberOf(M3, "m3", { kind: "witness" });
    const fake = ready({ members: [memberOf(M1, "m1"), memberOf(M2, "m2"), witness] });
    expect(await problem(fake, "m3/stop")).toEqual([409, "member-unsuitable"]);
    expect(await problem(fake, "m9/stop")).toEqual([409, "member-unknown"]);
    expect(await problem(fake, "m2/start")).toEqual([409, "member-not-stopped"]);
    expect(await problem(fake, "m2/stop", { reason: "" })).toEqual([422, "invalid-request"]);
    expect(await problem(fake, "m2/stop", {}, VIEWER)).toEqual([403, "scope-insufficient"]);
    expect(fake.state?.members.some(({ stopped }) => stopped !== undefined)).toBe(false);
  });
});
