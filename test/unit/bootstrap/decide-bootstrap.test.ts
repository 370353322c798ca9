/** What an empty member does, with what it says about it. Histories are in test/simulation/bootstrap. */
import { describe, expect, test } from "bun:test";
import {
  type BootstrapView,
  decideBootstrap,
  type HostAnswer,
} from "../../../src/bootstrap/decide-bootstrap.ts";
import { decideInitialization } from "../../../src/bootstrap/decide-initialization.ts";
import type { HostSelfReport, HostState } from "../../../src/bootstrap/presence.ts";
import { wording } from "../../support/wording/wording.ts";
import { stateOf } from "../api/fixture.ts";

function presence(name: string, standing: HostState = { kind: "empty", appoints: "i1" }): HostSelfReport {
  return { instance: name.replace("m", "i"), name, clusterName: "orders", standing };
}

function heard(said: HostSelfReport): HostAnswer {
  return { address: `${said.name}:8008`, presence: said, problem: null };
}

const SILENT: HostAnswer = { address: "m3:8008", presence: null, problem: "nothing answers" };
const ALL = ["m1", "m2", "m3"].map((name) => heard(presence(name)));
const member = (clusterId: string, isInitialized: boolean): HostState => ({
  kind: "member",
  clusterId,
  isInitialized,
});

function decide(heardOf: readonly HostAnswer[], over: Partial<BootstrapView> = {}) {
  const view = {
    instance: "i1",
    clusterName: "orders",
    size: 3,
    formerCluster: null,
    heard: heardOf,
  };
  return decideBootstrap({ ...view, ...over });
}

describe("an empty member", () => {
  test("forms the cluster where all are empty and all appoint it", () => {
    expect(decide(ALL)).toEqual({ kind: "form" });
    expect(decide(ALL, { instance: "i2" })).toEqual({
      kind: "wait",
      why: wording("forms-cluster", "m1"),
      appoints: "i1",
    });
    const [, ...others] = ALL;
    const undecided = heard(presence("m1", { kind: "empty", appoints: null }));
    expect(decide([undecided, ...others])).toMatchObject({ kind: "wait", appoints: "i1" });
  });

  test("joins a cluster with data, whoever is silent", () => {
    const there = heard(presence("m2", member("c1", true)));
    expect(decide([there, SILENT])).toEqual({ kind: "join", addresses: ["m2:8008"] });
  });

  test("joins a cluster without data only where everybody is heard", () => {
    const there = heard(presence("m2", member("c1", false)));
    const self = heard(presence("m1"));
    expect(decide([self, there, SILENT])).toMatchObject({ kind: "wait" });
    expect(decide([self, there, heard(presence("m3"))])).toMatchObject({ kind: "join" });
  });

  test.each<[string, readonly HostAnswer[], Partial<BootstrapView>, object]>([
    ["somebody is silent", [...ALL.slice(0, 2), SILENT], {}, { kind: "wait", appoints: null }],
    ["two addresses are of one member", [...ALL.slice(0, 2), ...ALL.slice(0, 1)], {}, { kind: "wait" }],
    ["it is not in the list", ALL, { instance: "i9" }, { kind: "wait" }],
    ["somebody is starting", [...ALL, heard(presence("m4", { kind: "entering" }))], {}, { kind: "wait" }],
    ["it sees a backup", ALL, { formerCluster: { kind: "ask", why: "a backup" } }, { kind: "ask" }],
    ["it still looks for one", ALL, { formerCluster: { kind: "wait", why: "it looks" } }, { appoints: null }],
    [
      "another host sees one",
      [...ALL.slice(0, 2), heard(presence("m3", { kind: "empty", appoints: null, objection: "a backup" }))],
      {},
      { kind: "wait", why: "on m3, a backup", appoints: null },
    ],
    [
      "two have the same name",
      [...ALL, heard({ ...presence("m1"), instance: "i9" })],
      {},
      { kind: "ask", why: wording("two-hosts-have-name-change", "m1") },
    ],
    ["another cluster is looked for there", ALL, { clusterName: "billing" }, { kind: "ask" }],
    [
      "two clusters have data",
      [heard(presence("m2", member("c1", true))), heard(presence("m3", member("c2", true)))],
      {},
      { kind: "ask" },
    ],
  ])("neither forms nor joins where %s", (_, heardOf, over, expected) => {
    expect(decide(heardOf, over)).toMatchObject(expected);
  });
});

describe("a member of a cluster", () => {
  test("has data made once all have joined, and none has data", () => {
    const state = stateOf({ initialization: null, reign: null });
    const view = { state, size: 3, postgresOf: () => ({ kind: "absent" }) as const, heard: [] };
    expect(decideInitialization(view)).toEqual({ kind: "initialize" });
    expect(decideInitialization({ ...view, state: stateOf() })).toEqual({ kind: "done" });
    expect(decideInitialization({ ...view, size: 4 })).toMatchObject({ kind: "wait" });
    expect(decideInitialization({ ...view, postgresOf: () => null })).toMatchObject({ kind: "wait" });
    const foreign = { kind: "foreign", detail: "files of somebody" } as const;
    expect(decideInitialization({ ...view, postgresOf: () => foreign })).toMatchObject({ kind: "wait" });
    const stranger = heard(presence("m3", member("another", false)));
    expect(decideInitialization({ ...view, heard: [stranger] })).toMatchObject({ kind: "ask" });
  });
});
