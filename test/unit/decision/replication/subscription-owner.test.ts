import { expect, test } from "bun:test";
import type { SubscriptionOwnership } from "../../../../src/cluster/replication/subscriptions.ts";
import { nextOwner, whyTablesNotWritable } from "../../../../src/decision/replication/plan-subscriptions.ts";

const OWN: SubscriptionOwnership = {
  role: "own",
  owner: "role",
  runsAsOwner: false,
  tableOwners: ["app"],
  powerfulOwners: [],
  memberOf: ["app"],
  closedSchemas: [],
  isReady: true,
};
const POWERFUL = { tableOwners: ["postgres"], powerfulOwners: ["postgres"] };

test("one that has never had an ordinary role's table goes to the superuser for a powerful role's", () => {
  expect(nextOwner({ ...OWN, ...POWERFUL, memberOf: [] })).toEqual({ to: null });
});

test("no series of changes of its tables leads another one there", () => {
  expect(nextOwner({ ...OWN, tableOwners: [] })).toBeNull();
  expect(nextOwner({ ...OWN, ...POWERFUL })).toBeNull();
  expect(whyTablesNotWritable("all", { ...OWN, ...POWERFUL })).toHaveLength(1);
});

test("it goes on if an admin gives powers to the owner of its tables", () => {
  const raised = { ...OWN, powerfulOwners: ["app"] };
  expect([nextOwner(raised), whyTablesNotWritable("all", raised)]).toEqual([null, []]);
});

test("what somebody has chosen with SQL stays", () => {
  expect(nextOwner({ ...OWN, owner: "other", isReady: false })).toBeNull();
  expect(nextOwner({ ...OWN, owner: "superuser", runsAsOwner: true })).toBeNull();
});
