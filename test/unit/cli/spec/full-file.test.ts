/** `spec export --full`, read again as the sites would read it. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SPEC_FILE_VALIDATOR } from "../../../../src/api/spec/spec-form.ts";
import { err } from "../../../../src/base/result.ts";
import { scramVerifier } from "../../../../src/base/scram.ts";
import { parseSpecFile } from "../../../../src/cli/spec/read-spec.ts";
import { specOfSite } from "../../../../src/cli/spec/spec-of-site.ts";
import type { HbaRule } from "../../../../src/cluster/hba/hba-rule.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { linkedStates } from "../../../support/site/linked-states.ts";
import { applyCommands, stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;
beforeEach(async () => {
  member = await startFakeMember();
  directory = mkdtempSync(join(tmpdir(), "full-file-"));
  mkdirSync(join(directory, "secrets"));
  applyCommands(member.fake);
});
afterEach(async () => {
  await member.close();
  rmSync(directory, { recursive: true, force: true });
});

const SECRET = "a secret of twenty characters";
const RULE: HbaRule = { type: "host", databases: ["all"], users: ["all"], address: "all", method: "reject" };

/** Provides each file that the comment names. */
async function exported(state: ClusterState): Promise<string> {
  member.fake.state = state;
  const { out, err } = await member.guacamole(["spec", "export", "--full"]);
  expect(err).toBe("");
  for (const [, file = ""] of out.matchAll(/^# {3}(secrets\/\S+): /gm))
    writeFileSync(join(directory, file), SECRET);
  return out;
}

const siteOf = (text: string, name: string) =>
  specOfSite(parseSpecFile(text, "spec.yaml", directory), SPEC_FILE_VALIDATOR, name, true);

test("has a file of its own for each secret, whatever the names are", async () => {
  const role = { since: 1, password: await scramVerifier("hush", new Uint8Array(16), 4096) };
  const spec = {
    ...stateOf().spec,
    postgres: { parameters: { cluster: { "app.place": "host=x password=hush" } } },
    access: { revision: 1, hba: [{ ...RULE, method: "ldap", options: { ldapbindpasswd: "hush" } }] },
    declared: { revision: 1, roles: { "../a\nb": role, ".._a_b": role } },
  };
  const text = await exported(stateOf({ spec }));
  expect(text).not.toMatch(/hush|SCRAM|\*\*\*/);
  expect(new Set(text.match(/file: secrets\/[\w.~-]+$/gm)).size).toBe(4);
  const { sections, initialize } = siteOf(text, "any");
  expect(initialize).toEqual({ encoding: "UTF8", locale: "C.UTF-8", walSegmentMb: 16 });
  expect(JSON.stringify(sections).split(SECRET)).toHaveLength(5);
});

test("of either linked site says who follows whom, with the same rules, and nothing of the other's settings", async () => {
  const { first, second } = linkedStates();
  const ruled = (state: ClusterState, name: string) => ({
    ...state,
    spec: { ...state.spec, access: { revision: 1, hba: [{ ...RULE, members: [name] }] } },
  });
  for (const state of [ruled(first, "m2"), ruled(second, "other-site:m2")]) {
    const text = await exported(state);
    const [east, west] = [siteOf(text, "east"), siteOf(text, "west")];
    expect(east.follow).toBeNull();
    expect(east.followers.map(({ site, readSecret }) => [site, readSecret()])).toEqual([["west", SECRET]]);
    expect(west.follow).toMatchObject({
      site: "east",
      hosts: first.members.map(({ apiAddress }) => apiAddress),
    });
    expect(east.sections["access"]).toMatchObject({ rules: [{ members: ["m2"] }] });
    const [own, other] = state.name === "east" ? [east, west] : [west, east];
    expect(own.sections).toContainKeys(["members", "durability", "postgres"]);
    expect(Object.keys(other.sections)).toEqual(["access", "declared"]);
  }
});

test("of a cluster that follows a plain server gives the same source again", async () => {
  const { link: _, following, ...rest } = linkedStates().second;
  const login = { hosts: ["db1:5432", "[::1]:5433"], user: "it's me", tls: "require", slot: "west" } as const;
  const source = { ...login, password: "hush" };
  const text = await exported({ ...rest, following: following ? { ...following, source } : null });
  expect(text).not.toContain("hush");
  const { follow } = siteOf(text, "west");
  expect(follow?.kind === "server" && (await follow.readSource())).toEqual({
    ...login,
    hosts: [...login.hosts],
    password: SECRET,
  });
});

test("turns off the warming of a new cluster, if this one has none", async () => {
  expect(siteOf(await exported(stateOf()), "any").sections["cache"]).toBeNull();
});

test("is refused while no server says which locale the data has, and for an earlier version", async () => {
  member.fake.hosts["read-origin"] = () => err("it is stopped");
  const silent = await member.guacamole(["spec", "export", "--full"]);
  expect([silent.out, silent.err]).toEqual(["", expect.stringContaining("m1: it is stopped")]);
  expect((await member.guacamole(["spec", "export", "--full", "1"])).code).toBe(2);
});
