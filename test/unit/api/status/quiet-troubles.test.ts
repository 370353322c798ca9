/** Warnings of read-only sessions and of slots, where every server is healthy. */
import { expect, test } from "bun:test";
import { describeWarnings } from "../../../../src/api/status/warnings.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { M1, M2, M3, observed, PRIMARY, STANDBY, stateOf, statusOf } from "../fixture.ts";

/** As the primary m1 sees it, where it and m2 report this. */
function warningsOf(code: string, told: Partial<MemberStatus>, spec: Partial<ClusterState["spec"]> = {}) {
  const state = stateOf();
  const snapshot = {
    selfId: M1,
    selfStatus: statusOf(M1, PRIMARY, told),
    state: { ...state, spec: { ...state.spec, ...spec } },
    raft: { leaderId: M1, voterIds: [M1, M2, M3] },
    observations: new Map([[M2, observed(statusOf(M2, STANDBY, told))]]),
  } as unknown as ClusterSnapshot;
  return describeWarnings(snapshot, "2027-01-01T00:00:00Z").filter((each) => each.code === code);
}

test("guacamole's own file warns once if it is configured so, and not for standbys or a primary that is cut off", () => {
  const told = { readOnly: { file: "/srv/data.guacamole/postgresql.conf", overrides: [] } };
  const on = { default_transaction_read_only: "on" };
  const warned = (parameters: object) =>
    warningsOf("read-only-by-default", told, { postgres: { parameters } });
  expect(warned({ cluster: on })).toMatchObject([
    { text: expect.stringContaining(wording("primary-refuses")) },
  ]);
  expect(warned({ standby: on })).toEqual([]);
  expect(warned({})).toEqual([]);
});

test("lost slots that were made by hand are told", () => {
  const lostSlots = [{ name: "barman" }, { name: "cdc", database: "shop" }];
  expect(warningsOf("slot-lost", { lostSlots }).map(({ text }) => text)).toEqual([
    expect.stringContaining(wording("replication-slot", "barman")),
    expect.stringContaining(wording("logical-replication-slot", "cdc")),
  ]);
});

test("a declared logical slot is removed first, whether it is invalidated or gone", () => {
  const logicalSlots = { cdc: { plugin: "wal2json" } };
  const spec = { declared: { revision: 1, databases: { shop: { since: 1, logicalSlots } } } };
  const declared = { revision: 1, impossible: 1, drift: 0, pending: 0, missingSlots: ["cdc"] };
  const lostSlots = [{ name: "cdc", database: "shop" }];
  for (const told of [{ lostSlots }, { declared }, { lostSlots, declared }])
    expect(
      warningsOf("slot-lost", told, spec).map(({ hint }) => hint.match(/'guacamole.*?'|SELECT/g)),
    ).toEqual([
      ["'guacamole slot remove cdc'", "'guacamole slot add cdc --database shop --plugin wal2json'"],
    ]);
});

test("nobody is advised to declare a slot that is declared", () => {
  const idleSlots = [{ name: "cdc", database: "shop", keptBytes: 2 ** 31 }];
  const declared = { revision: 1, databases: { shop: { since: 1, logicalSlots: { cdc: {} } } } };
  expect(warningsOf("slot-unused", { idleSlots }, { declared }).map(({ hint }) => hint)).toEqual([
    expect.stringContaining("'guacamole slot remove cdc'"),
    expect.stringMatching(regex`${wording("it-is-declared-so-each", wording("if-it-is-not-needed", "m2"))}$`),
  ]);
});
