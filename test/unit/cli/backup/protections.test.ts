/** Each route that ends a protection says so, asks on a terminal, and leaves a warning until somebody confirms it. */
import { afterAll, beforeEach, describe, expect, test } from "bun:test";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import { ok } from "../../../../src/base/result.ts";
import type { BackupsSpec } from "../../../../src/cluster/backup/backups-spec.ts";
import { keyIdOf } from "../../../../src/cluster/backup/state-keys.ts";
import type { Parameters } from "../../../../src/cluster/parameters/parameters.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  applyCommands,
  CONNECTIONS,
  M1,
  NO_FINDINGS,
  PRIMARY,
  read,
  request,
  stateOf,
  statusOf,
  WORK_MEM,
} from "../../api/fixture.ts";
import { startFakeMember } from "../fake-member.ts";

const member = await startFakeMember();
const { fake } = member;
afterAll(() => member.close());

const KEY = `gcm_backup_public.${"09".repeat(32)}`;
const ON = { archive_mode: "on", archive_command: "cp %p /wal/%f", restore_command: "cp /wal/%f %p" };
const BACKUPS = { schedule: { full: "@daily" }, retention: { fullBackups: 2 }, publicKeys: [KEY] };

function begin(cluster: Parameters, backups: BackupsSpec, over: Partial<ClusterState> = {}): void {
  const spec = { ...stateOf().spec, postgres: { parameters: { cluster } }, backups };
  fake.state = stateOf({ spec, ...over });
  fake.commands.length = 0;
  fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [WORK_MEM, CONNECTIONS] });
  applyCommands(fake);
}
beforeEach(() => begin(ON, BACKUPS));

const status = async () => read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
const warned = async (code = "protection-ended") =>
  (await status()).warnings.filter((each) => each.code === code).map(({ text, hint }) => `${text} ${hint}`);

async function onTerminal(argv: readonly string[], typed: string | null, isInputPiped = false) {
  const asked: string[] = [];
  let said = "";
  const write = (text: string) => {
    said += text;
  };
  const { code } = await member.guacamole(argv, {
    terminal: {
      isInteractive: true,
      isInputPiped,
      hasColors: false,
      widthMax: () => null,
      out: write,
      err: write,
    },
    readLine: async (question) => {
      asked.push(question);
      return typed;
    },
    edit: async () =>
      "postgres: {parameters: {cluster: {archive_mode: 'on', archive_command: 'cp %p /wal/%f'}}}",
  });
  return { code, asked, said };
}

describe.each([
  [["config", "reset", "archive_command"], wording("archiving-of-wal"), "archive"],
  [["backup", "set", "--full", "off"], wording("schedule-of-backups"), "backup-schedule"],
  [["backup", "set", "--keep-full", "off"], wording("removed-by-retention"), "retention"],
])("%j", (argv, name, subject) => {
  test("says it in a script, and the warning stays until it is confirmed", async () => {
    const ran = await member.guacamole(argv);
    expect(ran).toMatchObject({ code: 0, out: expect.stringContaining(wording("this-ends", name)) });
    expect(await warned()).toEqual([expect.stringContaining(`'guacamole confirm ${subject}'`)]);
    expect((await member.guacamole(["confirm", subject])).code).toBe(0);
    expect(await warned()).toEqual([]);
  });

  test.each(["", "n", null])("changes nothing after the answer %j", async (typed) => {
    const ran = await onTerminal(argv, typed);
    expect(ran).toMatchObject({ code: 3, asked: [expect.stringContaining(name)] });
    expect(fake.commands).toEqual([]);
  });

  test("a yes confirms it", async () => {
    expect((await onTerminal(argv, "y")).code).toBe(0);
    expect(fake.commands.map(({ change }) => change.kind)).toEqual(["change-spec", "confirm"]);
    expect(await warned()).toEqual([]);
  });

  test.each([
    [["--yes"], false],
    [[], true],
  ])("%j, or piped input, asks nothing and confirms nothing", async (options, isPiped) => {
    const ran = await onTerminal([...argv, ...options], "y", isPiped);
    expect(ran).toMatchObject({ code: 0, asked: [], said: expect.stringContaining(name) });
    expect(await warned()).toHaveLength(1);
  });
});

test("an edit, a rollback and the removal of the last key ask too, and other changes do not", async () => {
  expect((await onTerminal(["config", "edit"], "n")).asked[0]).toContain("restore_command");
  expect((await onTerminal(["backup", "key", "remove", keyIdOf(KEY)], "n")).asked[0]).toContain(
    wording("new-backups-lack-spec-tokens"),
  );
  expect(await onTerminal(["backup", "set", "--full", "@weekly"], "n")).toMatchObject({ code: 0, asked: [] });
  const rollback = ["spec", "rollback", String(defined(fake.state, "it is formed").generation)];
  await member.guacamole(["backup", "set", "--rehearse", "@weekly"]);
  expect((await onTerminal(rollback, "n")).asked[0]).toContain(wording("schedule-of-rehearsals"));
  expect((await member.guacamole(rollback)).out).toContain(
    wording("this-ends", wording("schedule-of-rehearsals")),
  );
});

test("a dry run says it, and an answer without notices says it in a header", async () => {
  const keep = { "x-keep-protections": "true" };
  const tried = await request(fake, "PUT", "/v1/spec?dryRun=true", { postgres: null }, keep);
  expect((await read<{ notices: string[] }>(tried)).notices[0]).toStartWith(
    wording("this-ends", wording("archiving-of-wal")),
  );
  const refused = await request(fake, "PUT", "/v1/spec", { postgres: null }, keep);
  expect(await read(refused)).toMatchObject({ status: 409, ends: ["archive", "restore-command"] });
  expect(fake.commands).toEqual([]);
  const removed = await request(fake, "DELETE", `/v1/backups/keys/${keyIdOf(KEY)}`, {});
  expect(removed.headers.get("x-notice")).toContain("backups.publicKeys");
});

test.each<[Parameters, BackupsSpec, string | null]>([
  [{}, { retention: { windowMs: 60_000 } }, wording("primary-archives-no-wal")],
  [
    { ...ON, archive_command: "true" },
    { rehearsal: { schedule: "@weekly" } },
    wording("turns-archiving-off"),
  ],
  [{ ...ON, restore_command: "" }, { retention: { windowMs: 60_000 } }, wording("no-restore-command")],
  [ON, { retention: { windowMs: 60_000 } }, null],
  [{}, BACKUPS, null],
])("a promise of restores without an archive is a warning: %j %j", async (parameters, backups, why) => {
  begin(parameters, backups);
  expect(await warned("archive-missing")).toEqual(why === null ? [] : [expect.stringContaining(why)]);
});

test("an archive that waits for a restart is a warning only while no restart runs", async () => {
  const backups = { retention: { windowMs: 60_000 } };
  const restart = {
    operationId: "op",
    strategy: "switchover",
    isPendingOnly: true,
    mayStall: false,
    timeoutMs: 60_000,
    targets: [],
    step: null,
  } as const;
  const { local } = fake;
  fake.local = statusOf(M1, PRIMARY, { pendingRestart: ["archive_mode"] });
  const found = [];
  for (const each of [null, restart, { ...restart, isPaused: true }]) {
    begin(ON, backups, { restart: each });
    found.push(await warned("archive-missing"));
  }
  fake.local = local;
  const warning = [expect.stringContaining("'guacamole restart --pending-only'")];
  expect(found).toEqual([warning, [], warning]);
});

test("status says that no backup is known, without a warning, until one has succeeded", async () => {
  begin({}, {});
  expect((await status()).warnings.filter(({ code }) => code !== "not-writable")).toEqual([]);
  expect((await member.guacamole(["status"])).out).toContain(wording("knows-of-no-backup"));
  // Without standbys this cluster takes no writes, and in an outage only --verbose shows advice.
  fake.local = statusOf(M1, { ...PRIMARY, standbys: [] });
  const shown = async () => (await member.guacamole(["status", "--verbose"])).out;
  expect((await member.guacamole(["status"])).out).not.toContain(wording("knows-of-no-backup"));
  expect(await shown()).toContain(wording("knows-of-no-backup"));
  const line = { atMs: 2, message: "done" };
  const succeeded = { operationId: "op", member: "m1", startedAtMs: 1, endedAtMs: 2, line };
  begin({}, {}, { jobs: { backup: { succeeded } } });
  expect(await shown()).not.toContain(wording("knows-of-no-backup"));
});
