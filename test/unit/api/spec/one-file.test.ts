/** One document for a cluster's whole life: with members' tags, on a site that follows, and tried first. */
import { describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { SpecAppliedDocument, SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import type { Epoch } from "../../../../src/base/ids.ts";
import { ok } from "../../../../src/base/result.ts";
import { scramVerifier } from "../../../../src/base/scram.ts";
import { planAdoption } from "../../../../src/cluster/adopt/plan.ts";
import type { MachineFacts } from "../../../../src/cluster/parameters/machine-facts.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { after, linkedStates } from "../../../support/site/linked-states.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  type Fake,
  living,
  M1,
  MACHINE,
  OPERATOR,
  read,
  request,
  stateOf,
  statusOf,
  VIEWER,
} from "../fixture.ts";

const FOLLOWING = { ...linkedStates().second, tokens: stateOf().tokens };

const put = (fake: Fake, body: object, query = "", caller?: string) =>
  request(fake, "PUT", `/v1/spec${query}`, body, {}, caller);
const applied = async (...asked: Parameters<typeof put>) => read<SpecAppliedDocument>(await put(...asked));
const tagsOf = (fake: Fake) => fake.state?.members.map(({ tags }) => [tags.zone, tags.failoverPriority]);
const UNTAGGED = [undefined, 0];

/** The code with which both the dry run and the real one are refused. */
async function refusal(fake: Fake, method: string, path: string, body: object, caller?: string) {
  const before = fake.state;
  const codes: string[] = [];
  for (const query of ["?dryRun=true", ""])
    codes.push(
      (await read<ProblemDocument>(await request(fake, method, path + query, body, {}, caller))).code,
    );
  expect(fake.state?.spec).toBe(before?.spec);
  expect(fake.state?.members).toBe(before?.members);
  expect(codes[0]).toBe(codes[1]);
  return codes[0];
}

describe("the section members", () => {
  const file = { members: { m2: { zone: "b", failoverPriority: 10 } }, placement: { preferredZone: "b" } };

  test("is one change with a placement that needs it, and is not shown", async () => {
    const fake = living();
    const tried = await applied(fake, file, "?dryRun=true");
    expect(tried.changes.map(({ path, after }) => [path, after])).toEqual([
      ["members.m2.failoverPriority", 10],
      ["members.m2.zone", "b"],
      ["placement.preferredZone", "b"],
    ]);
    expect(fake.commands).toEqual([]);
    expect((await applied(fake, file, "", OPERATOR)).changes).toEqual(tried.changes);
    expect(tagsOf(fake)).toEqual([UNTAGGED, ["b", 10], UNTAGGED]);
    expect((await applied(fake, file, "", VIEWER)).changes).toEqual([]);
    expect(fake.commands).toHaveLength(1);
    expect((await read<SpecDocument>(await request(fake, "GET", "/v1/spec"))).spec).not.toHaveProperty(
      "members",
    );
  });

  test("leaves the tags that it does not name", async () => {
    const fake = living();
    await put(fake, file);
    await put(fake, { placement: null });
    await put(fake, { members: { m2: { failoverPriority: 3 } } });
    expect(tagsOf(fake)?.[1]).toEqual(["b", 3]);
    await put(fake, { members: { m2: { zone: null } } });
    expect(tagsOf(fake)?.[1]).toEqual([undefined, 3]);
  });

  test("tells of a name that no member has, and applies the rest", async () => {
    const fake = living();
    const { notices } = await applied(fake, { members: { m1: { zone: "a" }, m9: { zone: "c" } } });
    expect(notices).toEqual([
      expect.stringContaining(wording("was-skipped-because-members-are", '"m9"', "m1, m2, m3")),
    ]);
    expect(tagsOf(fake)).toEqual([["a", 0], UNTAGGED, UNTAGGED]);
  });

  test("is refused with the rest, and without its scope", async () => {
    const [fake, tags] = [living(), { members: file.members }];
    const elsewhere = { ...tags, placement: { preferredZone: "c" } };
    expect(await refusal(fake, "PUT", "/v1/spec", elsewhere)).toBe("invalid-request");
    expect(await refusal(fake, "PUT", "/v1/spec", tags, VIEWER)).toBe("scope-insufficient");
  });
});

describe("a site that follows a linked one", () => {
  const rule = { type: "host", databases: ["all"], users: ["all"], address: "all", method: "reject" };

  test("skips what it copies, and names it if it differs", async () => {
    const declared = { revision: 1, roles: { app: { since: 1, login: true } } };
    const fake = living({ ...FOLLOWING, spec: { ...FOLLOWING.spec, declared } });
    const same = await applied(fake, { access: null, declared: { roles: { app: { login: true } } } });
    expect([same.changes, same.notices]).toEqual([[], []]);
    const { changes, notices } = await applied(fake, {
      consensus: { votersMax: 3 },
      access: { rules: [{ ...rule, members: ["only-there"] }] },
      declared: { roles: { other: {} } },
    });
    expect(changes.map(({ path }) => path)).toEqual(["consensus.votersMax"]);
    expect(notices).toEqual([expect.stringContaining(wording("skipped-and-different", "access, declared"))]);
    expect([fake.state?.spec.access, fake.state?.spec.declared]).toEqual([undefined, declared]);
  });

  test("does not take a password that it has for a difference", async () => {
    const app = { since: 1, password: await scramVerifier("the same", new Uint8Array(16), 4096) };
    const fake = living({
      ...FOLLOWING,
      spec: { ...FOLLOWING.spec, declared: { revision: 1, roles: { app } } },
    });
    const noticesFor = async (password: string) =>
      (await applied(fake, { declared: { roles: { app: { password } } } }, "?passwords=true")).notices;
    expect(await noticesFor("the same")).toEqual([]);
    expect(await noticesFor("another")).toEqual([
      expect.stringContaining(wording("skipped-and-different", "declared")),
    ]);
  });

  test("refuses their own routes, also in a dry run", async () => {
    expect(await refusal(living(FOLLOWING), "PUT", "/v1/access/hba", { rules: [rule] })).toBe(
      "site-mirrored",
    );
  });
});

describe("the same file, applied again", () => {
  test("after a handover keeps a rule for a member of the other site", async () => {
    const rule = {
      type: "host",
      databases: ["all"],
      users: ["all"],
      address: "all",
      method: "reject",
    } as const;
    const access = { revision: 1, hba: [{ ...rule, members: ["other-site:e1"] }] };
    const fake = living({ spec: { ...stateOf().spec, access } });
    const naming = (name: string) => ({ access: { rules: [{ ...rule, members: [name] }] } });
    expect((await applied(fake, naming("e1"))).changes).toEqual([]);
    expect((await put(fake, naming("e2"))).status).toBe(422);
  });

  test.each([
    [{ declaredUnsureAtMs: 1 }, "report"],
    [{ epochFloor: 1 as Epoch }, "report"],
    [{}, undefined],
  ] as const)("with %j leaves the drift at %s", async (past, drift) => {
    const fake = living({ ...past, spec: { ...stateOf().spec, declared: { revision: 1, drift: "report" } } });
    await put(fake, { declared: { roles: { app: {} } } });
    expect(fake.state?.spec.declared?.drift).toBe(drift);
    await put(fake, { declared: { drift: "correct", roles: { app: {} } } });
    expect(fake.state?.spec.declared?.drift).toBeUndefined();
  });

  test("leaves the drift that came from the other site, once this one writes", async () => {
    const { link, generation } = FOLLOWING;
    const step = { declares: { roles: { app: {} }, drift: "report" } } as const;
    const mirrored = after(FOLLOWING, { kind: "mirror-site", linkId: link?.id ?? "", generation, step });
    const fake = living({
      ...mirrored,
      ...stateOf({ spec: mirrored.spec }),
      following: null,
    });
    await applied(fake, { declared: { roles: { app: {} } } });
    expect(fake.state?.spec.declared?.drift).toBe("report");
  });
});

describe("a spec before there is data", () => {
  const EMPTY = { initialization: null, reign: null, systemIdentifier: null };

  test("drops nothing of a server that is taken over", () => {
    const declared = {
      revision: 1,
      databases: {
        old: { since: 1, isAbsent: true as const },
        shop: { since: 1, publications: { all: null }, subscriptions: { feed: null } },
      },
    };
    const state = stateOf({ ...EMPTY, spec: { ...stateOf().spec, declared } });
    const options = { encoding: "UTF8", locale: "C", isExisting: true } as const;
    const adopted = after(state, { kind: "initialize", memberId: M1, operationId: "adopt", options });
    expect(Object.values(adopted.dropTargets ?? {})).toEqual([null, null, null]);
    expect(planAdoption({ ...takeoverOf(), state }).warnings.join()).toContain(
      wording("cluster-spec-declares-those", "database old, database shop"),
    );
  });

  test("is compared with the size of WAL segments before any is made", async () => {
    const postgres = { parameters: { standby: { min_wal_size: "16MB" } } };
    const fake = living({ ...EMPTY, spec: { ...stateOf().spec, postgres } });
    fake.local = statusOf(M1, { kind: "absent" });
    const init = (walSegmentMb: number) => request(fake, "POST", "/v1/cluster/initialize", { walSegmentMb });
    expect((await read<ProblemDocument>(await init(16))).detail).toContain(
      wording("is-mb-and-postgresql-needs", "min_wal_size", "16"),
    );
    expect((await init(8)).status).toBe(202);
  });

  test("is tuned only for new data, when every member reports its hardware", async () => {
    const init = async (machine: MachineFacts | null, more = {}) => {
      const fake = living(EMPTY);
      fake.local = statusOf(M1, { kind: "absent" });
      if (machine !== null) fake.hosts["describe-machine"] = () => ok(machine);
      const { status } = await request(fake, "POST", "/v1/cluster/initialize", { tune: "web", ...more });
      return [status, fake.state?.initialization?.options.parameters?.["shared_buffers"]];
    };
    const shared = { ...MACHINE, memoryBytes: 12 * 1024 ** 3 };
    expect(await init(shared)).toEqual([202, "1GB"]);
    expect(await init(shared, { method: "existing" })).toEqual([422, undefined]);
    expect(await init(null)).toEqual([409, undefined]);
  });
});
