/** What destroys or interrupts is said on a terminal, and waits for whoever wants to stop it. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ok } from "../../../../src/base/result.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, NO_FINDINGS, stateOf, WORK_MEM } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let said: string;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
  said = "";
});
afterEach(() => member.close());

const keep = (text: string) => {
  said += text;
};
const onTerminal: Partial<CliPorts> = {
  terminal: { isInteractive: true, hasColors: false, widthMax: () => 80, out: keep, err: keep },
};
const generation = () => member.fake.state?.generation ?? 0;

describe("on a terminal", () => {
  const cases: readonly [readonly string[], string][] = [
    [["role", "drop", "app"], wording("drops-role", "app")],
    [["member", "reinit", "m2"], wording("replaces-its-data-with-new")],
    [["member", "remove", "m2"], wording("removes-from-cluster", "m2")],
    [["member", "restart", "m2"], wording("restarts-postgresql-on", "m2")],
    [["restart"], wording("on-one-after-another", wording("all-members"))],
    [["restart", "m2", "m3"], wording("on-one-after-another", "m2, m3")],
    [["config", "set", "work_mem=1MB", "--restart"], wording("does-rolling-restart")],
    [["switchover", "m2"], wording("makes-primary", "m2")],
    [["hba", "set", "--none"], wording("removes-all-rules")],
    [["upgrade", "finish"], wording("downgrade-is-impossible-afterwards")],
  ];
  test.each(cases)(
    "%p says what it will do, and Ctrl-C keeps it from being asked for",
    async (argv, words) => {
      const before = [member.fake.commands.length, member.fake.state] as const;
      member.onSleep = () => member.interrupt.abort();
      const { code } = await member.guacamole(argv, onTerminal);
      expect(said).toContain(words);
      expect(said).toEndWith(`guacamole: ${wording("warn-first-nothing-was-changed")}\n`);
      expect(code).toBe(3);
      expect([member.fake.commands.length, member.fake.state]).toEqual([...before]);
    },
  );

  test("a restart for new preloaded libraries first names those that go", async () => {
    const name = "shared_preload_libraries";
    const loaded = { ...WORK_MEM, name, type: "string", context: "postmaster", setting: "pgaudit" } as const;
    member.fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [loaded] });
    member.fake.hosts["try-parameters"] = () => ok({ kind: "fits" });
    member.fake.state = stateOf();
    member.onSleep = () => member.interrupt.abort();
    const { code } = await member.guacamole(["config", "set", `${name}=pg_cron`, "--restart"], onTerminal);
    expect(said).toContain("removes pgaudit");
    expect([code, member.fake.commands]).toEqual([3, []]);
  });

  test("five seconds later it begins, and at once with Enter or --yes", async () => {
    const slept: number[] = [];
    const clock: CliPorts["clock"] = {
      nowMs: () => 0,
      wallMs: () => 0,
      sleep: async (durationMs) => void slept.push(durationMs),
    };
    const drop = ["role", "drop", "app", "--no-wait"];
    expect((await member.guacamole(drop, { ...onTerminal, clock })).code).toBe(0);
    expect(slept).toEqual([5_000]);
    const asleep = { ...clock, sleep: () => new Promise<void>(() => {}) };
    const enter = { ...onTerminal, clock: asleep, enterPressed: async () => {} };
    expect((await member.guacamole(drop, enter)).code).toBe(0);
    said = "";
    expect((await member.guacamole([...drop, "--yes"], { ...onTerminal, clock: asleep })).code).toBe(0);
    expect(said).not.toContain(wording("drops-role", "app"));
  });

  test("a file that drops a database says which one", async () => {
    const directory = await mkdtemp(join(tmpdir(), "drops-"));
    const file = join(directory, "spec.yaml");
    try {
      await writeFile(file, "declared: {databases: {sales: {state: absent}, orders: {}}}\n");
      const before = generation();
      const readLine = async (question: string) => keep(question) ?? "";
      expect((await member.guacamole(["apply", "-f", file], { ...onTerminal, readLine })).code).toBe(3);
      expect(said).toContain(`${wording("this-drops-databases-with-everything", "sales")}\n`);
      expect(generation()).toBe(before);
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  });
});

test.each([
  "database drop sales",
  "restore forget m2",
  "restore adopt m2",
  "restore begin --latest",
  "recover from-backup --key none --to 1970-01-01T00:00Z",
  "postgres rollback --accept-loss",
  "site set --anew",
  "slot remove warehouse",
])("'%s' destroys data, so a terminal asks, and silence is no consent", async (line) => {
  const questions: string[] = [];
  const readLine = async (question: string) => (questions.push(question) > 0 ? "" : null);
  const { code } = await member.guacamole(line.split(" "), { ...onTerminal, readLine });
  expect(questions).toEqual([expect.stringContaining(wording("is-that-meant-y-n"))]);
  expect([code, member.fake.commands]).toEqual([3, []]);
});

test("without a terminal nothing waits, and nothing is said", async () => {
  const clock: CliPorts["clock"] = {
    nowMs: () => 0,
    wallMs: () => 0,
    sleep: async () => {
      throw new Error("a script waits");
    },
  };
  const { code, err } = await member.guacamole(["role", "drop", "app", "--no-wait"], { clock });
  expect([code, err]).toEqual([0, ""]);
});
