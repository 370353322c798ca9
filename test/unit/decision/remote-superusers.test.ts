import { expect, test } from "bun:test";
import type { HbaRule } from "../../../src/cluster/hba/hba-rule.ts";
import type { RoleAccess } from "../../../src/cluster/pooler/refusals.ts";
import { remoteSuperuserGaps } from "../../../src/decision/monitoring/remote-superusers.ts";
import { clusterState } from "../../support/situation.ts";

const WITH_PASSWORD: RoleAccess = {
  refusal: "powerful",
  isPowerful: true,
  password: "x",
  groups: [],
  closed: [],
};

function rule(line: string): HbaRule {
  const [type, database, user, address, method] = line.split(" ");
  return { type, databases: [database], users: [user], address, method } as HbaRule;
}

function commandsFor(lines: readonly string[] | null, access: Partial<RoleAccess> = {}, name = "root") {
  const bare = clusterState();
  const state =
    lines === null
      ? bare
      : { ...bare, spec: { ...bare.spec, access: { revision: 1, hba: lines.map(rule) } } };
  return remoteSuperuserGaps(state, [{ name, now: { ...WITH_PASSWORD, ...access } }]).map(
    ({ command }) => command,
  );
}

test("the default rules admit a superuser from anywhere only once it has a password", () => {
  expect(commandsFor(null)).toEqual([
    expect.stringContaining("hba add host all,replication root all reject --at"),
  ]);
  for (const refusal of ["no-password", "expired", "no-login", "own"] as const)
    expect(commandsFor(null, { refusal })).toEqual([]);
});

test("a rule counts if it is the first for a stranger's address, and needs no certificate", () => {
  const everybody = "hostssl all all all scram-sha-256";
  expect(commandsFor(["host all all 10.0.0.0/8 md5", "hostssl all all all cert"])).toEqual([]);
  expect(commandsFor(["host all root 10.0.0.0/8 md5", "host all root all reject", everybody])).toEqual([]);
  expect(commandsFor(["host all root 0.0.0.0/0 reject", everybody])).toEqual([
    expect.stringMatching(/--at 2$/),
  ]);
  expect(
    commandsFor(["hostnossl shop +admins ::/0 trust"], { refusal: "no-password", groups: ["admins"] }),
  ).toHaveLength(1);
});

test("an odd name stays a name", () => {
  expect(commandsFor(null, {}, "all")).toEqual([
    expect.stringContaining(String.raw`replication "\"all\"" all`),
  ]);
});

test("a rule for replication counts too, since it hands out all data", () => {
  expect(commandsFor(["host all root all reject", "host replication all 0.0.0.0/0 md5"])).toHaveLength(1);
});
