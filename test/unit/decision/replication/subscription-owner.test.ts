import { expect, test } from "bun:test";
import type { SubscriptionOwnership } from "../../../../src/cluster/replication/subscriptions.ts";
import {
  decideSubscriptionOwner,
  whyTablesNotWritable,
} from "../../../../src/decision/replication/plan-subscriptions.ts";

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
  expect(decideSubscriptionOwner({ ...OWN, ...POWERFUL, memberOf: [] })).toEqual({ to: null });
});

test("no series of changes of its tables leads another one there", () => {
  expect(decideSubscriptionOwner({ ...OWN, tableOwners: [] })).toBeNull();
  expect(decideSubscriptionOwner({ ...OWN, ...POWERFUL })).toBeNull();
  expect(whyTablesNotWritable("all", { ...OWN, ...POWERFUL })).toHaveLength(1);
});

test("it goes on if an admin gives powers to the owner of its tables", () => {
  const raised = { ...OWN, powerfulOwners: ["app"] };
  expect([decideSubscriptionOwner(raised), whyTablesNotWritable("all", raised)]).toEqual([null, []]);
});

test("what somebody has chosen with SQL stays", () => {
  expect(decideSubscriptionOwner({ ...OWN, owner: "other", isReady: false })).toBeNull();
  expect(decideSubscriptionOwner({ ...OWN, owner: "superuser", runsAsOwner: true })).toBeNull();
});
