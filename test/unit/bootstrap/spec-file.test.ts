/** What a spec file makes of a cluster without data, and whom its secret links. */
import { afterAll, describe, expect, spyOn, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { TimelineId } from "../../../src/base/ids.ts";
import { err, ok } from "../../../src/base/result.ts";
import type { BootstrapperOptions, ResolvedSiteSpec } from "../../../src/bootstrap/bootstrapper-options.ts";
import { decideFirstStart, type FirstStartView } from "../../../src/bootstrap/decide-first-start.ts";
import { decideLink } from "../../../src/bootstrap/decide-link.ts";
import { LinkResponder } from "../../../src/bootstrap/link-responder.ts";
import type { BootstrapRequest, HostSelfReport, SpecFileStatus } from "../../../src/bootstrap/presence.ts";
import { SharedSecretCipher } from "../../../src/bootstrap/sealed.ts";
import * as reader from "../../../src/cli/spec/read-spec.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { describeOwnSite } from "../../../src/cluster/site/exchange.ts";
import { decideCluster } from "../../../src/decision/decide-cluster.ts";
import { readBootstrapPlan } from "../../../src/host/members/read-plan.ts";
import { commandOf } from "../../support/applied-commands.ts";
import { after as changed, linkedStates } from "../../support/site/linked-states.ts";
import { clusterState, clusterView, id, observation } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";
import { reignOf, stateOf } from "../api/fixture.ts";

const WEST = { site: "west", secret: "the-secret-of-the-link" };
const PLAN: ResolvedSiteSpec = {
  mark: "a",
  sections: { timing: {} },
  initialize: {},
  hasPasswords: false,
  follow: null,
  followers: [],
  files: [],
  explainRefusal: () => "",
};

describe("the leader of a cluster without data", () => {
  const host = (name: string, file: Partial<SpecFileStatus> | null = {}): HostSelfReport => ({
    instance: name,
    name,
    clusterName: "east",
    standing: { kind: "member", clusterId: "id", isInitialized: false },
    ...(file === null ? {} : { file: { mark: "a", says: "line 3", emptySites: [], ...file } }),
  });
  const decide = (other: HostSelfReport | null, view: Partial<FirstStartView> = {}) =>
    decideFirstStart({
      plan: ok(PLAN),
      own: host("m1"),
      hostAnswers: [{ address: "m2:8008", presence: other, problem: other === null ? "silent" : null }],
      size: 2,
      appliedPlanHash: "a",
      ...view,
    });
  const holds = (words: string) => ({ why: expect.stringContaining(words) });

  test("applies the present file before it initializes", () => {
    expect(decide(host("m2"), { appliedPlanHash: null }).kind).toBe("apply");
    expect(decide(host("m2"), { appliedPlanHash: "earlier" }).kind).toBe("apply");
    expect(decide(host("m2")).kind).toBe("initialize");
    expect(decide(host("m2", null), { plan: ok(null), own: host("m1", null) }).kind).toBe("initialize");
  });

  test("does neither unless every host has the same", () => {
    expect(decide(host("m2"), { plan: err("line 7") })).toMatchObject(holds("on m1, line 7"));
    expect(decide(host("m2", { mark: null }))).toMatchObject(holds("on m2, line 3"));
    expect(decide(host("m2", { mark: "b" }))).toMatchObject(holds("m1 and m2 differ"));
    expect(decide(host("m2", null))).toMatchObject(holds(wording("has-no-spec-file", "m2")));
    expect(decide(host("m2"), { plan: ok(null), own: host("m1", null) })).toMatchObject(
      holds(wording("has-no-spec-file", "m1")),
    );
    expect(decide(null)).toMatchObject(holds("m2:8008: silent"));
  });

  test("follows instead, and waits for a follower's word that it is empty", () => {
    expect(decide(host("m2"), { plan: ok({ ...PLAN, follow: { source: {} } }) }).kind).toBe("follow");
    const plan = ok({ ...PLAN, followers: [WEST] });
    expect(decide(host("m2"), { plan })).toMatchObject(holds(wording("must-not-begin-empty")));
    expect(decide(host("m2", { emptySites: ["west"] }), { plan }).kind).toBe("initialize");
  });
});

test.each([
  ['initdb: error: invalid locale name "xx"', "propose"],
  ["initdb: error: could not create directory: No space left on device", "hold"],
])("an initialization ends only for options that cannot work: %s", (detail, kind) => {
  const initialization = {
    memberId: id("m1"),
    operationId: "op",
    options: { locale: "xx", encoding: "UTF8" },
  };
  const seen = observation("m1", { postgres: { kind: "absent" } });
  const view = clusterView(clusterState({ initialization, reign: null, systemIdentifier: null }), {});
  const observations = new Map([
    [id("m1"), { ...seen, status: { ...seen.status, reason: "initdb", detail } }],
  ]);
  expect(decideCluster({ ...view, observations })).toMatchObject({ kind });
});

const ASKED = { kind: "link", from: "west", fromId: "west-id", to: "east", toId: null } as const;

describe("a shared secret", () => {
  const reign = reignOf({ lineage: { timeline: 1 as TimelineId, ancestors: [] } });
  const east = stateOf({ name: "east", reign });
  const add = { kind: "add-link", linkId: "l", secret: "s", sharedHash: "one" } as const;
  const use = {
    kind: "update-link",
    linkId: "l",
    other: describeOwnSite(linkedStates().second),
    secret: "t",
  } as const;
  const kindOf = (state: typeof east, hash = "one") => decideLink(state, ASKED, hash).kind;

  test("gets tokens until one is used, and never again", () => {
    expect([east, changed(east, add)].map((state) => kindOf(state))).toEqual(["link", "link"]);
    expect(kindOf(changed(east, add, use), "two")).toBe("refused");
    const unlinked = changed(east, add, use, { kind: "remove-link", linkId: "l" });
    expect([kindOf(unlinked), kindOf(unlinked, "two")]).toEqual(["refused", "link"]);
    expect(apply(unlinked, commandOf(add)).outcome.ok).toBe(false);
  });

  test("ends with an unlink while the file has it", () => {
    const unlinked = changed(east, add, use, { kind: "remove-link", linkId: "l", spentHashes: ["two"] });
    expect([kindOf(unlinked, "two"), kindOf(unlinked, "three")]).toEqual(["refused", "link"]);
  });

  test("links only to the named cluster, with a primary", () => {
    expect(kindOf({ ...east, reign: null })).toBe("later");
    for (const other of [{ name: "north" }, { isDrill: true } as const])
      expect(kindOf({ ...east, ...other })).toBe("refused");
  });

  test("opens only the link's question, and shows an empty site only if that names this cluster", async () => {
    const state = { ...east, initialization: null, reign: null };
    const options = { member: () => ({ consensus: { state } }), log: { warn: () => {} } };
    const door = new LinkResponder(options as unknown as BootstrapperOptions, () => "");
    const ask = async (question: BootstrapRequest, seal = new SharedSecretCipher(WEST.secret, "link")) => {
      const asked = seal.encrypt(JSON.stringify(question), "question");
      const answer = await door.answer(asked, ok({ ...PLAN, followers: [WEST] }));
      return answer === null ? null : JSON.parse(seal.decrypt(answer, asked) ?? "").kind;
    };
    expect(await ask(ASKED, new SharedSecretCipher("another secret", "link"))).toBeNull();
    expect(await ask({ kind: "join-token", instance: "i", name: "m9", address: "m9:8008" })).toBe("refused");
    expect(await ask({ ...ASKED, from: "north" })).toBe("refused");
    expect(await ask({ ...ASKED, toId: "an earlier cluster" })).toBe("link-later");
    expect(door.emptySites).toEqual([]);
    await ask({ ...ASKED, toId: state.clusterId });
    expect(door.emptySites).toEqual(["west"]);
  });
});

describe("a host's spec file", () => {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-plan-"));
  afterAll(() => rmSync(directory, { recursive: true }));
  const specFile = join(directory, "spec.yaml");
  const founding = {
    clusterName: "",
    members: [],
    size: 1,
    secret: "the-secret-of-the-cluster",
    backup: null,
    specFile,
  };
  const read = (cluster: string, text: string, secret = WEST.secret) => {
    writeFileSync(specFile, text);
    writeFileSync(join(directory, "link"), secret);
    return readBootstrapPlan({ founding, kubernetes: null }, cluster);
  };
  const SITES =
    "sites:\n  east: {}\n  west:\n    follow: { site: east, hosts: [e1], secret: { file: link } }\n";
  const markOf = async (text: string, secret?: string) => {
    const plan = await read("east", text, secret);
    return defined(plan.ok ? plan.value : null, "it is read").mark;
  };

  test("has another mark with another secret, and not with another comment", async () => {
    const mark = await markOf(SITES);
    expect(await markOf(`# a comment\n${SITES}`)).toBe(mark);
    expect(await markOf(SITES, "another-secret-of-the-link")).not.toBe(mark);
  });

  test("is parsed once for each text, also if it is refused", async () => {
    const parse = spyOn(reader, "parseSpecFile");
    const [good, broken] = [`# once\n${SITES}`, "sites: ["];
    const verdicts: boolean[] = [];
    for (const text of [good, good, broken, broken, good]) verdicts.push((await read("east", text)).ok);
    expect(verdicts).toEqual([true, true, false, false, true]);
    expect(parse.mock.calls.map(([text]) => text)).toEqual([good, broken, good]);
    parse.mockRestore();
  });

  test.each([
    "access:\n",
    "declared: {roles: {app: {password: {file: spec.yaml}}}}\n",
    "declared: {roles: {app: {password: {file: gone}}}}\n",
  ])("gives its links though its settings are refused: %j", async (settings) => {
    expect((await read("east", settings + SITES)).ok).toBe(false);
    const links = await readBootstrapPlan({ founding, kubernetes: null }, "east", "links");
    expect(links.ok && [links.value?.followers, links.value?.sections]).toEqual([[WEST], {}]);
  });

  test("gives the source of a plain server with its password", async () => {
    expect(
      await read("east", 'follow: { source: "host=a,b", password: { file: link }, slot: kept }'),
    ).toMatchObject({
      value: { follow: { source: { hosts: ["a:5432", "b:5432"], password: WEST.secret, slot: "kept" } } },
    });
  });

  test("takes the whole source from a file, which may have the password", async () => {
    expect(
      await read("east", "follow: { source: { file: link } }", "host=a password=kept\n  \n"),
    ).toMatchObject({
      value: { follow: { source: { hosts: ["a:5432"], password: "kept" } } },
    });
  });

  test.each([
    [
      "east",
      'follow: { source: "host=a password=b" }',
      "",
      `line 1: ${wording("spec-cannot-contain-password")}`,
    ],
    [
      "east",
      '# a source\nfollow: { source: "port=1" }',
      "",
      `line 2: ${wording("source-connection-string")}`,
    ],
    ["east", SITES, founding.secret, wording("link-secret-is-also-cluster", "line 4")],
    ["north", SITES, WEST.secret, wording("this-cluster-is-called", "north")],
    ["east", "timing: {}\ninitialize: { local: C }", WEST.secret, "line 2"],
  ])("is refused for %s: %j", async (cluster, text, secret, words) => {
    expect(await read(cluster, text, secret)).toEqual(err(expect.stringContaining(words)));
  });
});
