import { expect, test } from "bun:test";
import type { Pool } from "../../../../src/cluster/pooler/pooler.ts";
import {
  changedLogins,
  findUnusedNames,
  includesLogin,
  type LoginTimeValue,
  namesWithoutClients,
} from "../../../../src/cluster/pooler/renewal.ts";

const APP: LoginTimeValue = { kind: "identity", role: "app", database: "", value: "1" };
const SET: LoginTimeValue = { kind: "settings", role: "app", database: "shop", value: "2" };
const LOGINS = ["app shop", "app blog", "bob shop"];

test.each<[string, readonly LoginTimeValue[], readonly string[]]>([
  ["nothing", [SET, APP], []],
  ["a name that means another role", [{ ...APP, value: "9" }, SET], ["app shop", "app blog"]],
  ["a role's last setting in a database is reset", [APP], ["app shop"]],
  ["a database's first setting", [APP, SET, { ...SET, role: "" }], ["app shop", "bob shop"]],
  ["a setting for all", [APP, SET, { ...SET, role: "", database: "" }], LOGINS],
  ["another role is created", [APP, SET, { ...APP, role: "eve" }], []],
])("renewed after: %s", (_, after, renewed) => {
  const changed = changedLogins([APP, SET], after);
  const isRenewed = ([role = "", database = ""]: readonly string[]) =>
    includesLogin(changed, { role, database });
  expect(LOGINS.filter((login) => isRenewed(login.split(" ")))).toEqual([...renewed]);
});

test("a name is deserted if it has server connections, and no role has a client there", () => {
  const pool = (database: string, role: string, over: Partial<Pool>): Pool => ({
    ...{
      database,
      role,
      activeClients: 0,
      waitingClients: 0,
      activeServers: 0,
      idleServers: 0,
      longestWaitMs: 0,
    },
    ...over,
  });
  const pools = [
    pool("left", "app", { idleServers: 1 }),
    pool("empty", "app", {}),
    pool("shared", "app", { idleServers: 1 }),
    pool("shared", "bob", { waitingClients: 1 }),
  ];
  expect(namesWithoutClients(pools, new Set())).toEqual(["left"]);
  expect(namesWithoutClients(pools, new Set(["empty", "shared", "dropped"]))).toEqual(["left", "empty"]);
});

test("clients that come and leave between two looks keep a name in use", () => {
  const uses = (brief: number) => new Map(Object.entries({ brief: String(brief), left: "7" }));
  const first = findUnusedNames(new Map(), uses(1), 0);
  const second = findUnusedNames(first.rests, uses(2), 1_000);
  expect([first.unused, second.unused, findUnusedNames(second.rests, uses(2), 2_000).unused]).toEqual([
    [],
    [],
    ["left"],
  ]);
});
