import { expect, test } from "bun:test";
import type { StandbyClusterState } from "../../../../src/cluster/site/standby-cluster.ts";
import {
  ADMIN,
  applyCommands,
  checkedApi,
  createFake,
  M1,
  PRIMARY,
  reignOf,
  STANDBY,
  stateOf,
  statusOf,
} from "../fixture.ts";

const { epoch } = reignOf();
const following: StandbyClusterState = {
  epoch,
  sinceMs: 0,
  source: { hosts: ["elsewhere:5432"], user: "follower", password: null, tls: "disable" },
  headId: M1,
  address: "elsewhere:5432",
  history: { timeline: PRIMARY.timeline, ancestors: [], mark: null },
  timelines: [],
  endedEpoch: epoch,
  ending: null,
};

test.each([
  ["POST", "/v1/switchover", {}],
  ["POST", "/v1/switchover", { at: "2030-01-01T00:00:00Z" }],
  ["POST", "/v1/failover", {}],
  ["POST", "/v1/backups", { member: "m1" }],
  ["POST", "/v1/restore", { latest: true, member: "m2" }],
  ["POST", "/v1/restore/adopt", { member: "m2" }],
  ["POST", "/v1/rehearsals", {}],
  ["POST", "/v1/access/break-glass", { reason: "the ledger is stuck", address: "10.0.0.7" }],
  ["PUT", "/v1/replication/slots/nightly", {}],
  ["PUT", "/v1/access/roles/app", { login: false }],
])("%s %s %j is refused in a cluster that follows, and changes nothing", async (method, path, body) => {
  const fake = createFake();
  fake.state = stateOf({ reign: null, following });
  fake.local = statusOf(M1, STANDBY, { backupTool: "pgbackrest" });
  applyCommands(fake);
  const headers = { authorization: `Bearer ${ADMIN}`, "content-type": "application/json" };
  const request = new Request(`http://member.test${path}`, { method, headers, body: JSON.stringify(body) });
  const answer = await checkedApi(fake.ports).handle(request, "network");
  expect(await answer.json()).toMatchObject({
    status: 409,
    code: "following",
    hint: expect.stringContaining("site"),
  });
  expect(fake.state).toMatchObject({ generation: 1, operations: [] });
});
