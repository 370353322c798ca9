/** All that is wanted as a file: exported, applied, edited, and of parameters the way back. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ok } from "../../../../src/base/result.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import type { DeclaredProblem } from "../../../../src/cluster/roles/catalog.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { applyCommands, CONNECTIONS, NO_FINDINGS, WORK_MEM } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const RANGE = wording("value-range", "64", "2147483647");

let member: FakeMember;
let directory: string;
let file: string;
beforeEach(async () => {
  member = await startFakeMember();
  directory = await mkdtemp(join(tmpdir(), "spec-"));
  file = join(directory, "spec.yaml");
  applyCommands(member.fake);
  member.fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [WORK_MEM, CONNECTIONS] });
});
afterEach(async () => {
  await member.close();
  await rm(directory, { recursive: true, force: true });
});

const guacamole = (argv: readonly string[], over?: Partial<CliPorts>) => member.guacamole(argv, over);
const exported = async () => (await guacamole(["spec", "export"])).out;
const generation = () => member.fake.state?.generation ?? 0;

describe("a file of all settings", () => {
  test("is readable, the same each time, and changes nothing if it is applied", async () => {
    const text = await exported();
    expect(text).toStartWith(`#${wording("what-is-wanted-of-cluster")}`);
    expect(text).toContain(`#${wording("how-commits-are-kept-guacamole")}\ndurability:\n  mode: quorum\n`);
    expect(text).toContain("access: null\n");
    await writeFile(file, text);
    const { code, out } = await guacamole(["apply", "-f", file]);
    expect({ code, out }).toEqual({ code: 0, out: wording("nothing-to-change-generation", "1") });
    expect(await exported()).toBe(text);
  });

  test("shows in a dry run what it would change, then changes it, with a reason", async () => {
    await writeFile(file, "postgres: {parameters: {cluster: {work_mem: 64MB}}}\n");
    const dry = await guacamole(["apply", "-f", file, "--dry-run"]);
    expect(dry.out).toContain("postgres.parameters.cluster.work_mem: - -> 64MB");
    expect(dry.out).toContain(wording("this-would-change-generation-nothing"));
    expect({ code: dry.code, generation: generation() }).toEqual({ code: 7, generation: 1 as never });
    const done = await guacamole(["apply", "-f", file, "--reason", "größer"]);
    expect({ code: done.code, generation: generation() }).toEqual({ code: 0, generation: 2 as never });
    expect((await guacamole(["apply", "-f", file, "--dry-run"])).code).toBe(0);
    expect((await guacamole(["spec", "history"])).out).toContain("größer");
    expect((await guacamole(["config", "history"])).out).toContain("work_mem: - -> 64MB");
  });

  test("may contain custom settings if they are declared, and says how otherwise", async () => {
    await writeFile(file, "postgres: {parameters: {cluster: {app.tenant: 7}}}\n");
    const refused = await guacamole(["apply", "-f", file]);
    expect([refused.code, generation()]).toEqual([3, 1 as never]);
    expect(refused.err).toContain("--declare");
    expect((await guacamole(["apply", "-f", file, "--declare", "--dry-run"])).code).toBe(7);
    expect((await guacamole(["apply", "-f", file, "--declare"])).code).toBe(0);
    // Taken out and wanted again: it was no typing error then.
    await guacamole(["config", "reset", "app.tenant"]);
    expect((await guacamole(["spec", "rollback", "2"])).code).toBe(0);
    expect(member.fake.state?.spec.postgres?.parameters?.cluster).toEqual({ "app.tenant": "7" });
  });

  test("keeps the archiving that it leaves out, unless it is told to end it", async () => {
    const cluster = () => member.fake.state?.spec.postgres?.parameters?.cluster;
    const { state } = member.fake;
    const postgres = { parameters: { cluster: { archive_command: "put %p" } } };
    member.fake.state = state && { ...state, spec: { ...state.spec, postgres } };
    await writeFile(file, "postgres: {parameters: {cluster: {work_mem: 64MB}}}\n");
    expect((await guacamole(["apply", "-f", file])).code).toBe(0);
    expect(cluster()).toEqual({ archive_command: "put %p", work_mem: "64MB" });
    expect((await guacamole(["apply", "-f", file, "--keep-archive", "--dry-run"])).code).toBe(0);
    const other = `${file}.library`;
    await writeFile(other, "postgres: {parameters: {primary: {archive_library: basic_archive}}}\n");
    expect((await guacamole(["apply", "-f", other])).err).toContain(wording("both-archive-command-and"));
    expect((await guacamole(["apply", "-f", file, "--no-keep-archive"])).code).toBe(0);
    expect(cluster()).toEqual({ work_mem: "64MB" });
  });

  test("2: not such a file, with the line; 3: the API refuses it", async () => {
    const applied = async (text: string, ...more: readonly string[]) => {
      await writeFile(file, text);
      const { code, err } = await guacamole(["apply", "-f", file, ...more]);
      return `${code} ${err}`;
    };
    expect(await applied("timing:\n  a: [1\nb: 2\n")).toMatch(/^2 .*line 3/s);
    expect(await applied("timing: {}\ntiming: {}\n")).toMatch(regex`^2 .*${wording("must-be-unique")}`);
    expect(await applied("- 1\n")).toMatch(new RegExp(regex`^2 .*${wording("no-sections")}`, "s"));
    expect(await applied("")).toMatch(new RegExp(regex`^2 .*${wording("no-sections")}`, "s"));
    const aliases = "abcdefgh".split("").map((name, at, all) => {
      const before = at === 0 ? "x" : `*${all[at - 1]}`;
      return `${name}: &${name} [${Array.from({ length: 9 }, () => before).join(", ")}]`;
    });
    expect(await applied(`${aliases.join("\n")}\n`)).toMatch(
      regex`^2 .*${wording("its-aliases-name-stand")}`,
    );
    expect(await applied("timing: &a {b: *a}\n")).toMatch(regex`^2 .*${wording("of-its-aliases-stands")}`);
    expect((await guacamole(["apply", "-f", join(directory, "none")])).code).toBe(2);
    expect(await applied("nonsense: 1\n")).toMatch(
      new RegExp(regex`^3 .*nonsense: ${wording("there-is-no-such-field")}`, "s"),
    );
    expect(await applied("postgres: {parameters: {cluster: {work_mem: 1kB}}}\n")).toMatch(
      regex`^3 .*${RANGE}`,
    );
    expect(await applied("failover: null\n", "--if-generation", "9")).toMatch(
      regex`^3 .*${wording("settings-have-generation-request", "1")}`,
    );
    expect(generation()).toBe(1);
  });

  test("can be edited, edited again after an error, and stays if nothing was edited", async () => {
    const asked: string[] = [];
    const texts = ["work_mem: 1kB", "work_mem: 32MB"];
    const edit = async (text: string) => {
      asked.push(text);
      return text.replace(/cluster: .*|work_mem: .*/, () =>
        text.includes("cluster: {}") ? `cluster:\n      ${texts.shift()}` : `${texts.shift()}`,
      );
    };
    const over = { edit, readLine: async () => "y" };
    const { code, out, err } = await guacamole(["config", "edit", "--reason", "why"], over);
    expect({ code, out }).toMatchObject({ code: 0, out: expect.stringContaining("work_mem: - -> 32MB") });
    expect(err).toContain(RANGE);
    expect(asked[0]).not.toContain("durability");
    // What was refused is there to be mended.
    expect(asked[1]).toContain("work_mem: 1kB");
    expect((await guacamole(["spec", "edit"], { edit: async (text) => text })).err).toContain(
      wording("edit-command-nothing-was-changed"),
    );
    expect((await guacamole(["spec", "edit"], { edit: async () => null })).code).toBe(5);
    expect(generation()).toBe(2);
  });

  test("restores only the parameters of an earlier version", async () => {
    await guacamole(["config", "set", "work_mem=64MB"]);
    await guacamole(["config", "set", "work_mem=32MB"]);
    await guacamole(["topology", "set", "--calm", "20s"]);
    const { code, out } = await guacamole(["config", "rollback", "2"]);
    expect({ code, out }).toMatchObject({ code: 0, out: expect.stringContaining("32MB -> 64MB") });
    expect(member.fake.state?.spec).toMatchObject({
      failover: { calmMs: 20_000 },
      postgres: { parameters: { cluster: { work_mem: "64MB" } } },
    });
    expect((await guacamole(["spec", "history", "--limit", "1"])).out).toContain(
      wording("parameters-back-to-generation", "2"),
    );
  });
});

describe("the roles and databases of a file", () => {
  const FAILED = { kind: "role", name: "kim", state: "impossible", reason: "It does not work." } as const;

  /** The primary makes progress for longer than a command waits without any, and then reports these problems. */
  async function apply(declared: string, problems: readonly DeclaredProblem[]) {
    let polls = 0;
    member.fake.hosts["declared-report"] = () => {
      const revision = polls < 200 ? null : (member.fake.state?.spec.declared?.revision ?? null);
      return ok({ revision, problems, corrected: [], progress: `Step ${polls}.` });
    };
    member.onSleep = () => {
      polls += 1;
    };
    await writeFile(file, `declared: ${declared}\n`);
    return guacamole(["apply", "-f", file]);
  }

  test("are awaited, and a failure that takes nothing away is only warned of", async () => {
    expect(await apply("{roles: {kim: {login: true}}}", [])).toMatchObject({ code: 0, err: "" });
    expect(await apply("{roles: {kim: {createdb: true}}}", [FAILED])).toMatchObject({
      code: 0,
      err: expect.stringContaining(FAILED.reason),
    });
  });

  test.each([
    ["{roles: {kim: {state: absent}}}", FAILED],
    ["{roles: {kim: {login: false}}}", { ...FAILED, isWithdrawal: true }],
    ["{databases: {kim: {privileges: {ann: []}}}}", { ...FAILED, kind: "database", isWithdrawal: true }],
  ] as const)(
    "fail the command if %s cannot be applied, also when it is repeated",
    async (declared, problem) => {
      const failed = { code: 5, err: expect.stringContaining(FAILED.reason) };
      expect(await apply(declared, [problem])).toMatchObject(failed);
      expect(await guacamole(["apply", "-f", file])).toMatchObject(failed);
    },
  );
});
