/** What a pooler does after a change of a password, and for how long it names a refused role. */
import { expect, test } from "bun:test";
import { REFUSAL_REPORTED_MS } from "../../../../src/cluster/pooler/refusals.ts";
import { AccessWatch } from "../../../../src/supervisor/pooler/access-watch.ts";

const POOL = {
  role: "app",
  database: "orders",
  activeClients: 2,
  waitingClients: 0,
  activeServers: 1,
  idleServers: 0,
  longestWaitMs: 0,
};
const client = (id: string, isLinked = false) => ({ id, role: "app", database: "orders", isLinked });
const login = (password: string, refusal: string | null = null) =>
  new Map([["app", { oid: "1", refusal, password }]]);

function after(...passwords: readonly string[]): AccessWatch {
  const watch = new AccessWatch();
  for (const password of passwords) watch.update(login(password), ["app"], [], 0);
  return watch;
}

test("idle clients go after a grace, and a transaction when it has ended", () => {
  const watch = after("salt$old", "pepper$new");
  const both = [client("1"), client("2", true)];
  expect([0, 5_000].map((atMs) => watch.clientsToDisconnect(both, [POOL], atMs))).toEqual([[], ["1"]]);
  expect(watch.clientsToDisconnect([client("2")], [POOL], 60_000)).toEqual(["2"]);
  expect(watch.turnedAway).toEqual([{ role: "app", why: "password-changed" }]);
});

test("a pool without a server connection gets no grace", () => {
  expect(after("old", "new").clientsToDisconnect([client("1")], [{ ...POOL, activeServers: 0 }], 0)).toEqual([
    "1",
  ]);
});

test("one login with the new password saves the others", () => {
  const watch = after("old", "new");
  watch.clientsToDisconnect([client("1")], [POOL], 0);
  expect(watch.clientsToDisconnect([client("1"), client("2")], [POOL], 9_000)).toEqual([]);
  expect(watch.isWatchingClients).toBe(false);
});

test("the salt alone, of a role that has become powerful, is no change", () => {
  expect(
    [after("salt$keys", "salt$"), after("salt$", "pepper$")].map((each) => each.isWatchingClients),
  ).toEqual([false, true]);
});

test("a refused role is named until it may come, or has stopped trying", () => {
  const watch = new AccessWatch();
  const look = (refusal: string | null, tried: readonly string[], atMs: number) => {
    watch.update(login("", refusal), [], tried, atMs);
    return watch.turnedAway.length;
  };
  expect([look(null, ["app"], 0), look("powerful", ["app"], 0), look(null, [], 1)]).toEqual([0, 1, 0]);
  expect([
    look("powerful", ["app"], 0),
    look("powerful", [], 1),
    look("powerful", [], REFUSAL_REPORTED_MS),
  ]).toEqual([1, 1, 0]);
});
