/** A spec with as many roles as a cluster can have. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ok } from "../../../../src/base/result.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, CONNECTIONS, NO_FINDINGS, WORK_MEM } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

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

const guacamole = (argv: readonly string[]) => member.guacamole(argv);
const exported = async () => (await guacamole(["spec", "export"])).out;
const generation = () => member.fake.state?.generation ?? 0;

describe("a file of all settings", () => {
  test("is applied as exported with the largest number of roles, and refused clearly if one change is too large", async () => {
    const { state } = member.fake;
    if (state === null) throw new Error("there is no cluster");
    const settings = { work_mem: "8MB", statement_timeout: "30s" };
    const wish = { since: 1, login: true, validUntil: "2030-01-01T00:00:00.000Z", settings };
    const roles = Object.fromEntries(Array.from({ length: 20_000 }, (_, at) => [`customer_${at}`, wish]));
    member.fake.state = { ...state, spec: { ...state.spec, declared: { revision: 1, roles } } };
    const text = await exported();
    expect(text.length).toBeGreaterThan(2_000_000);
    await writeFile(file, text);
    const { out } = await guacamole(["apply", "-f", file]);
    expect(out).toBe(wording("nothing-to-change-generation", "1"));
    const large = Array.from({ length: 1_500 }, (_, at) => `    r${at + 1}: *r`);
    const comment = "x".repeat(900);
    await writeFile(
      file,
      `declared:\n  roles:\n    r: &r {settings: {a.b: ${comment}}}\n${large.join("\n")}\n`,
    );
    const refused = await guacamole(["apply", "-f", file]);
    expect([refused.code, generation()]).toEqual([3, 1 as never]);
    expect(refused.err).toContain(wording("limit-is-mib"));
    // Roles that stay as they are count for nothing.
    await writeFile(
      file,
      "failover: {onCrash: restart, restartMsMax: 1, calmMs: 1, crashLoopCount: 2, crashLoopMs: 1, diskStallMs: 500}",
    );
    expect((await guacamole(["apply", "-f", file])).code).toBe(0);
  });
});
