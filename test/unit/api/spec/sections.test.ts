/** A section's own route and `PUT /v1/spec` accept and refuse the same specs. */
import { describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { DEFAULT_QUORUM, TIMING_PROFILES } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import { living, read, request } from "../fixture.ts";

type Sent = readonly [method: string, path: string, body: object];

/** The status, with the sentence of a refusal. Each request goes to a cluster of its own. */
function answers(state: Partial<ClusterState>, ...requests: readonly Sent[]): Promise<string[]> {
  return Promise.all(
    requests.map(async (sent) => {
      const answer = await request(living(state), ...sent);
      return answer.ok ? "200" : `${answer.status} ${(await read<ProblemDocument>(answer)).detail}`;
    }),
  );
}

const timing = TIMING_PROFILES.wan;

describe("a section's own route and the whole spec", () => {
  test("accept unchanged values that no longer fit the members", async () => {
    const durability = { ...DEFAULT_QUORUM, synchronousStandbys: 3 };
    const replication = { upstreams: { m3: "m8" } };
    const found = await answers(
      { spec: { ...SHORT_SPEC, durability, replication } },
      ["PATCH", "/v1/topology", { timing, durability, ...replication }],
      ["PUT", "/v1/spec", { timing, durability, replication }],
    );
    expect(found).toEqual(["200", "200"]);
  });

  test("drop the upstream of a removed member without checking the others", async () => {
    const found = await answers(
      { spec: { ...SHORT_SPEC, replication: { upstreams: { m3: "m8", m8: "m2" } } } },
      ["PATCH", "/v1/topology", { timing }],
      ["PUT", "/v1/spec", { timing, replication: { upstreams: { m3: "m8" } } }],
    );
    expect(found).toEqual(["200", "200"]);
  });

  test("accept `drift` before PostgreSQL is initialized", async () => {
    const found = await answers(
      { reign: null, initialization: null, systemIdentifier: null },
      ["PATCH", "/v1/parameters", { drift: "report" }],
      ["PUT", "/v1/spec", { postgres: { parameters: {}, drift: "report" } }],
    );
    expect(found).toEqual(["200", "200"]);
  });

  const withSlot = { logicalSlots: { feed: {} } };
  const stored = { since: 1, ...withSlot };

  test("refuse a logical slot with the name of another database's slot", async () => {
    const declared = { revision: 1, databases: { sales: stored, shop: { since: 1 } } };
    const found = await answers(
      { spec: { ...SHORT_SPEC, declared } },
      ["PUT", "/v1/replication/consumers/shop/feed", {}],
      ["PUT", "/v1/access/databases/shop", withSlot],
      ["PUT", "/v1/spec", { declared: { databases: { sales: withSlot, shop: withSlot } } }],
    );
    for (const each of found)
      expect(each).toStartWith(`409 ${wording("slot-is-declared-for-database", "feed", "sales")}`);
  });

  test("accept other changes beside two such slots that are stored", async () => {
    const declared = { revision: 1, databases: { sales: stored, shop: stored } };
    const found = await answers(
      { spec: { ...SHORT_SPEC, declared } },
      ["PATCH", "/v1/access/databases/shop", { owner: "app" }],
      [
        "PUT",
        "/v1/spec",
        { declared: { databases: { sales: withSlot, shop: { ...withSlot, owner: "app" } } } },
      ],
    );
    expect(found).toEqual(["200", "200"]);
  });
});
