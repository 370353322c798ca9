import { afterEach, beforeEach, expect, test } from "bun:test";
import { ok } from "../../../../src/base/result.ts";
import type { StanzaStatus } from "../../../../src/cluster/backup/backup-tool.ts";
import { regex, wording, wordingLike } from "../../../support/wording/wording.ts";
import { applyCommands, M1, NO_FINDINGS, observed, PRIMARY, statusOf, WORK_MEM } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let removals = 0;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
  removals = 0;
  member.fake.hosts.expire = (_leader, { retention, isDryRun }) => {
    removals += Number(!isDryRun);
    const stays = (day: number) =>
      day > 3 - (retention?.fullBackups ?? 3) ? ({ reason: "count", why: "it is new" } as const) : null;
    const backups = [1, 2, 3].map((day) => ({
      name: `b${day}`,
      type: "full" as const,
      endedAtMs: day * 86_400_000,
      stays: stays(day),
    }));
    return ok({
      backups,
      walFrom: null,
      hasOldWal: false,
      holds: [],
      failures: [],
      isComplete: true,
      isRunning: false,
    });
  };
});
afterEach(() => member.close());

const set = (...args: string[]) => member.guacamole(["backup", "set", ...args]);
const stored = () => member.fake.state?.spec.backups;

test("each setting changes alone, and 'off' takes it out", async () => {
  const first = await set("--full", "0 2 * * *", "--keep", "14 days", "--time-zone", "Europe/Berlin");
  expect(first.out).toMatch(/keep +14d\nbackup: /);
  expect(first.out).toContain(wording("none-has-succeeded-yet"));
  expect(first.out).toMatch(wordingLike("next-is-due-at", /\S+/));
  expect(first.out).toContain(wording("if-no-backup-exists-first"));
  expect(first.out).toContain(wording("no-backup-can-be-restored"));
  await set("--keep-full", "3", "--rehearse", "@weekly", "--time-zone", "off");
  expect(stored()).toEqual({
    schedule: { full: "0 2 * * *" },
    retention: { windowMs: 14 * 86_400_000, fullBackups: 3 },
    rehearsal: { schedule: "@weekly" },
  });
  await set("--full", "off", "--keep", "off", "--keep-full", "off", "--rehearse", "off");
  expect(stored()).toBeUndefined();
  expect((await member.guacamole(["backup", "show"])).out).toContain(wording("guacamole-removes-nothing"));
});

test("a retention can be tried, and says what it removes before it is set", async () => {
  const tried = await set("--keep-full", "1", "--dry-run");
  expect(tried.out).toMatch(regex`b2 .* expired\nb3 .* ${wording("backup-stays", "it is new")}`);
  expect(tried.out).toContain(wording("nothing-was-changed"));
  expect(stored()).toBeUndefined();
  expect((await set("--keep-full", "3")).err).toBe("");
  const going = wording("of-backups-with-their-wal", "2", "3", "1970-01-03");
  expect((await set("--keep-full", "1")).err).toContain(wording("this-removes", going));
  expect(stored()).toEqual({ retention: { fullBackups: 1 } });
});

test("clones begin with a backup until that is taken out, whatever else is set", async () => {
  expect((await set("--clone-from", "backup")).out).toMatch(regex`${wording("clone-from")} +backup\n`);
  await set("--keep-full", "2");
  expect(stored()).toEqual({ cloneFrom: "backup", retention: { fullBackups: 2 } });
  expect((await member.guacamole(["backup", "show"])).out).toMatch(regex`${wording("clone-from")} +backup\n`);
  expect((await set("--clone-from", "off")).out).not.toContain(wording("clone-from"));
  expect(stored()).toEqual({ retention: { fullBackups: 2 } });
});

test.each([
  [[], wording("name-setting")],
  [["--full", "0 2 * *"], wording("is-each-day-at")],
  [["--incremental", "@hourly"], wording("it-needs-full")],
  [["--keep", "14"], wording("has-no-unit-is-in-seconds-m")],
  [["--clone-from", "m2"], "backup, primary, off"],
  [["--keep-full", "0"], "--keep-full"],
  [["--full", "@daily", "--time-zone", "Berlin"], wording("name-one-like-utc")],
])("%j is refused", async (args, why) => {
  const { code, err } = await set(...args);
  expect({ isRefused: code !== 0, err, stored: stored() }).toEqual({
    isRefused: true,
    err: expect.stringContaining(why),
    stored: undefined,
  });
});

test.each<[Omit<StanzaStatus, "name">, unknown[]]>([
  [{ state: "ready" }, []],
  [{ state: "pending" }, [expect.stringContaining(wording("stanza-is-not-ready-yet"))]],
  [{ state: "unusable", problem: "Not a directory" }, [expect.stringContaining("Not a directory")]],
])("a new stanza is waited for, and its setting holds: %j", async (found, notices) => {
  const names = ["archive_mode", "archive_timeout", "archive_command", "restore_command"];
  const settings = names.map((name) => ({ ...WORK_MEM, name, type: "string" as const, unit: null }));
  member.fake.hosts["try-archive"] = () => ok({ problem: null });
  member.fake.hosts["read-settings"] = () => {
    const wanted = member.fake.state?.spec.postgres?.parameters?.cluster ?? {};
    const applied = settings.map((each) => ({ ...each, setting: wanted[each.name] ?? "" }));
    return ok({ ...NO_FINDINGS, settings: applied });
  };
  member.onSleep = () => {
    member.fake.local = statusOf(M1, PRIMARY, { stanza: { name: "orders", ...found } });
    member.fake.observations.set(M1, observed(member.fake.local));
  };
  const { code, out, err } = await set("--archive-stanza", "orders", "--output", "json");
  expect({ code, err }).toEqual({ code: 0, err: "" });
  expect(JSON.parse(out)).toMatchObject({ policy: { archive: { stanza: "orders" } }, notices });
});

test("a retention whose loss was shown is carried out at once, and no other setting asks for a removal", async () => {
  await set("--keep-full", "1", "--dry-run");
  expect(removals).toBe(0);
  await set("--keep-full", "1");
  await set("--full", "@daily");
  expect(removals).toBe(1);
});

test("a retention that was tried beside rehearsals is not carried out at once without them", async () => {
  await set("--rehearse", "@weekly");
  expect((await set("--keep-full", "1", "--rehearse", "off")).code).toBe(0);
  expect([stored(), removals]).toEqual([{ retention: { fullBackups: 1 } }, 0]);
});

test("a retention whose effect is not known says so", async () => {
  member.fake.hosts.expire = () =>
    ok({
      backups: [],
      walFrom: null,
      hasOldWal: false,
      holds: [],
      failures: [],
      isComplete: false,
      isRunning: false,
    });
  expect((await set("--keep", "14d")).err).toContain(wording("not-known-whether-new-retention"));
});

test("restore forget says what it has done, and restore status only what members report", async () => {
  expect((await member.guacamole(["restore", "forget", "m2", "--yes"])).out).toStartWith(
    wording("whatever-had-kept-from-restore", "m2"),
  );
  expect((await member.guacamole(["restore", "status"])).out).toStartWith(
    wording("no-member-reports-restore"),
  );
});
