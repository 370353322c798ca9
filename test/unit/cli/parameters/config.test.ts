import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { ok } from "../../../../src/base/result.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { applyCommands, CONNECTIONS, M2, NO_FINDINGS, WORK_MEM } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const RANGE = `${wording("value-range", "64", "2147483647")}${wording("value-unit", "kB")}`;

let member: FakeMember;
let pending = false;
beforeEach(async () => {
  member = await startFakeMember();
  pending = false;
  applyCommands(member.fake);
  member.fake.hosts["read-settings"] = (id: string) =>
    ok({
      ...NO_FINDINGS,
      settings: [WORK_MEM, { ...CONNECTIONS, pendingRestart: pending && id === M2 }],
    });
});
afterEach(() => member.close());

/** Each command line is a wish of its own. */
let keys = 0;
const guacamole = (argv: readonly string[]) => member.guacamole(argv, { newId: () => `key-${++keys}` });

describe("config", () => {
  test("shows the value in effect and its source, and for a named parameter also the allowed values", async () => {
    const { code, out } = await guacamole(["config", "show", "work_mem"]);
    expect(code).toBe(0);
    expect(out.split("\n").slice(0, 2)).toEqual([
      "PARAMETER  MEMBERS  CONFIGURED  FOR  ACTIVE  SOURCE",
      "work_mem   all      -                4MB     default",
    ]);
    expect(out).toContain(
      [RANGE, wording("takes-effect-at-once"), wording("scope-changes-it", "operator")].join("; "),
    );
  });

  test("3: the parameter does not exist", async () => {
    const { code, err } = await guacamole(["config", "show", "work_mem", "work_memory"]);
    expect(code).toBe(3);
    expect(err).toContain(wording("unknown-parameter", "work_memory"));
  });

  test("sets values for the cluster, a role and a member, and removes them", async () => {
    // These servers never take a value, so each change is committed and not in force.
    expect(await guacamole(["config", "set", "work_mem=64MB"])).toMatchObject({
      code: 6,
      err: expect.stringContaining(
        wording("change-is-committed-but", wording("is-not-in-force", "work_mem")),
      ),
    });
    expect((await guacamole(["config", "set", "work_mem=32MB", "--role", "standby"])).code).toBe(6);
    const { out } = await guacamole(["config", "set", "work_mem=16MB", "--member", "m2"]);
    expect(out).toContain("work_mem   m2       16MB        member   4MB");
    expect(out).toContain(wording("not-as-configured"));
    expect((await guacamole(["config", "reset", "work_mem", "--member", "m2"])).code).toBe(6);
    const seen = await guacamole(["config", "show", "--output", "json"]);
    expect(JSON.parse(seen.out)).toMatchObject({
      desired: { cluster: { work_mem: "64MB" }, standby: { work_mem: "32MB" }, members: {} },
    });
  });

  test("lists pending restarts and values that differ from the desired ones", async () => {
    const { out } = await guacamole(["config", "set", "max_connections=200"]);
    expect(out).toContain(wording("pending-until-postgresql-restarts"));
    await guacamole(["config", "reset", "max_connections"]);
    expect((await guacamole(["config", "diff"])).out).toBe(wording("all-parameters-are-active"));
    pending = true;
    const diff = await guacamole(["config", "diff"]);
    expect(diff.out).toContain(wording("pending-restart-for", "m2", "max_connections"));
    expect(diff.out.split("\n")[1]).toMatch(regex`^max_connections +m2 .*${wording("pending-restart")}$`);
  });

  test("lists each member's values of ALTER SYSTEM", async () => {
    const altered = [{ name: "app.tenant", value: "7" }];
    const said = { ...NO_FINDINGS, settings: [] };
    member.fake.hosts["read-settings"] = (id: string) => ok({ ...said, altered: id === M2 ? altered : [] });
    expect((await guacamole(["config", "diff"])).out).toBe(
      `${wording("alter-system-has-set", "m2", "app.tenant", "7")}\n`,
    );
  });

  test("keeps ALTER SYSTEM changes if the policy says so, and lists them", async () => {
    const policy = async () => JSON.parse((await guacamole(["config", "--output", "json"])).out).drift;
    expect(await policy()).toBe("correct");
    expect((await guacamole(["config", "drift", "report"])).out).toBe(
      wording("alter-system-changes-are-kept"),
    );
    expect(await policy()).toBe("report");
    expect(member.fake.state?.spec.postgres).toEqual({ drift: "report" });
    expect((await guacamole(["config", "drift", "correct"])).out).toContain(
      wording("alter-system-changes-of-configured"),
    );
    expect(member.fake.state?.spec.postgres).toBeUndefined();
    expect((await guacamole(["config", "drift", "ignore"])).code).toBe(2);
  });

  test("2: not an assignment; 3: PostgreSQL refuses the value, with the allowed ones", async () => {
    expect((await guacamole(["config", "set", "work_mem"])).code).toBe(2);
    expect((await guacamole(["config", "set", "a=1", "--role", "standby", "--member", "m1"])).code).toBe(2);
    const refused = await guacamole(["config", "set", "work_mem=1kB"]);
    expect(refused.code).toBe(3);
    expect(refused.err).toContain(RANGE);
    const owned = await guacamole(["config", "set", "synchronous_standby_names=*"]);
    expect(owned.err).toContain("guacamole topology set");
  });
});

test("options after a subcommand belong to it, and work for the default subcommand too", async () => {
  for (const argv of [
    ["config", "show", "--output", "json"],
    ["config", "--output", "json"],
    ["topology", "show", "--output", "json"],
    ["topology", "--output", "json"],
  ])
    expect(JSON.parse((await guacamole(argv)).out)).toHaveProperty("generation");
});
