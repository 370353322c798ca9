/** `backups.archive`: the parameters that it stands for, and when it is refused. */

import { describe, expect, test } from "bun:test";
import type { SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import { ok } from "../../../../src/base/result.ts";
import {
  archiveSettingOf,
  directoryArchiveCommands,
  stanzaArchiveCommands,
} from "../../../../src/cluster/backup/archive-setting.ts";
import type { Parameters } from "../../../../src/cluster/parameters/parameters.ts";
import { withAbsolutePath } from "../../../../src/postgres/backup/recover-backup.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { type Fake, living, NO_FINDINGS, OPERATOR, read, request, stateOf, WORK_MEM } from "../fixture.ts";

const DEFAULTS = { archive_mode: "on", archive_timeout: "1min" };
const IN_WAL = { ...DEFAULTS, ...directoryArchiveCommands("/wal") };
const BY_CP = { archive_mode: "on", archive_command: "cp %p /wal/%f", restore_command: "cp /wal/%f %p" };
const ODD = '/it\'s 100%p "$(false)" \\ %%f';
const SETTINGS = [...Object.keys(IN_WAL), "archive_library"].map((name) => ({
  ...WORK_MEM,
  name,
  type: "string" as const,
  unit: null,
}));

const specWith = (cluster: Parameters) => ({ ...stateOf().spec, postgres: { parameters: { cluster } } });

function having(cluster: Parameters): Fake {
  const fake = living({ spec: specWith(cluster) });
  fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [WORK_MEM, ...SETTINGS] });
  fake.hosts["try-archive"] = () => ok({ problem: null });
  return fake;
}

const archiving = (archive: object | null) => ({ backups: { archive } });
const setting = (cluster: object) => ({ postgres: { parameters: { cluster } } });
const shown = async (fake: Fake) => (await read<SpecDocument>(await request(fake, "GET", "/v1/spec"))).spec;

/** The parameters afterwards, or the refusal. */
async function applied(fake: Fake, body: object, caller?: typeof OPERATOR) {
  const answer = await request(fake, "PUT", "/v1/spec", body, {}, caller);
  if (answer.status !== 200) return `${answer.status} ${await answer.text()}`;
  const change = fake.commands.at(-1)?.change;
  if (change?.kind !== "change-spec") return "unchanged";
  expect(JSON.stringify(change.spec.backups ?? {})).not.toContain("archive");
  return change.spec.postgres?.parameters?.cluster;
}

test.each<[string, Parameters, object, Parameters | "unchanged"]>([
  ["sets all four", {}, archiving({ directory: "/wal/" }), IN_WAL],
  [
    "keeps a timeout",
    { archive_timeout: "0" },
    archiving({ directory: "/wal" }),
    { ...IN_WAL, archive_timeout: "0" },
  ],
  ["replaces a user's commands", BY_CP, archiving({ directory: "/wal" }), IN_WAL],
  ["replaces a library", { archive_library: "basic_archive" }, archiving({ directory: "/wal" }), IN_WAL],
  ["turns the mode on again", { ...IN_WAL, archive_mode: "off" }, archiving({ directory: "/wal" }), IN_WAL],
  ["keeps the commands when it is turned off", IN_WAL, archiving(null), { ...IN_WAL, archive_mode: "off" }],
  ["outlives other parameters", IN_WAL, setting({ work_mem: "8MB" }), { ...IN_WAL, work_mem: "8MB" }],
  ["outlives its section", IN_WAL, { backups: null }, "unchanged"],
  ["gives way to a user's commands", IN_WAL, setting(BY_CP), BY_CP],
  [
    "keeps the command that a file does not set",
    IN_WAL,
    setting({ restore_command: "false" }),
    { archive_mode: "on", ...directoryArchiveCommands("/wal"), restore_command: "false" },
  ],
  ["can be applied again", IN_WAL, { ...setting({}), ...archiving({ directory: "/wal" }) }, "unchanged"],
  [
    "stays in the directory of a new major",
    { ...DEFAULTS, ...directoryArchiveCommands("/wal/major-18") },
    archiving({ directory: "/wal" }),
    "unchanged",
  ],
  [
    "returns to the directory of a new major",
    { ...directoryArchiveCommands("/wal/major-18"), restore_command: "false" },
    archiving({ directory: "/wal" }),
    { ...DEFAULTS, ...directoryArchiveCommands("/wal/major-18") },
  ],
])("the setting %s", async (_name, before, body, after) => {
  expect(await applied(having(before), body)).toEqual(after);
});

test("is exported in place of its commands, and a user's commands stay parameters", async () => {
  const fake = having(IN_WAL);
  const spec = await shown(fake);
  expect([spec.backups, spec.postgres?.parameters.cluster]).toEqual([
    { archive: { directory: "/wal" } },
    DEFAULTS,
  ]);
  expect(await applied(fake, spec, OPERATOR)).toBe("unchanged");
  const own = {
    archive_mode: "on",
    archive_command: "pgbackrest --stanza=orders archive-push %p",
    restore_command: 'pgbackrest --stanza=orders archive-get %f "%p"',
  };
  expect((await shown(having(own))).backups).toBeUndefined();
});

test("a stanza gets the program and the file of the hosts, if they agree", async () => {
  const fake = having({});
  const pgbackrest = { program: "/opt/pgbackrest", configFile: ODD };
  fake.hosts["try-archive"] = () => ok({ problem: null, pgbackrest });
  const cluster = { ...DEFAULTS, ...stanzaArchiveCommands("orders", pgbackrest) };
  expect(await applied(fake, archiving({ stanza: "orders" }))).toEqual(cluster);
  expect(archiveSettingOf(specWith(cluster))).toEqual({ stanza: "orders" });
  const differing = having({});
  let asked = 0;
  differing.hosts["try-archive"] = () =>
    ok({ problem: null, pgbackrest: { ...pgbackrest, program: `/${asked++}` } });
  expect(await applied(differing, archiving({ stanza: "orders" }))).toMatch(
    regex`^409 .*${wording("differ-in-program")}`,
  );
  const moved = having(cluster);
  const plain = { program: "pgbackrest", configFile: null };
  moved.hosts["try-archive"] = () => ok({ problem: null, pgbackrest: plain });
  expect(await applied(moved, archiving({ stanza: "orders" }))).toEqual({
    ...DEFAULTS,
    ...stanzaArchiveCommands("orders", plain),
  });
});

test("an odd path reaches the program as it is, also in a recovery", () => {
  const commands = directoryArchiveCommands(ODD);
  expect(archiveSettingOf(specWith({ ...DEFAULTS, ...commands }))).toEqual({ directory: ODD });
  const values: Record<string, string> = { "%p": "P", "%f": "F", "%%": "%" };
  const line = withAbsolutePath(commands.restore_command, "/a b").replace(
    /%[pf%]/g,
    (each) => values[each] ?? "",
  );
  const { stdout } = Bun.spawnSync(["sh", "-c", `guacamole() { printf '%s\\n' "$@"; }; ${line}`]);
  expect(String(stdout).split("\n")).toEqual(["wal", "fetch", ODD, "F", "/a b/P", ""]);
});

describe("is refused", () => {
  const wal = archiving({ directory: "/wal" });

  test.each([
    [archiving({}), "either"],
    [archiving({ directory: "/wal", stanza: "orders" }), "either"],
    [archiving({ directory: "wal" }), wording("it-must-be-absolute-path")],
    [archiving({ stanza: "a; b" }), "stanza"],
    [{ ...wal, ...setting(BY_CP) }, wording("leave-out-one")],
    [{ ...wal, ...setting({ archive_mode: "off" }) }, wording("leave-out-one")],
    [
      { ...wal, postgres: { parameters: { primary: { archive_command: "true" } } } },
      wording("is-set-for-role"),
    ],
  ])("as %j", async (body, why) => {
    expect(await applied(having({}), body)).toMatch(regex`^422 .*${why}`);
  });

  test("to an operator", async () => {
    expect(await applied(having({}), wal, OPERATOR)).toStartWith("403");
    expect(await applied(having(IN_WAL), archiving(null), OPERATOR)).toStartWith("403");
  });

  test("while a host cannot archive there", async () => {
    const fake = having({});
    fake.hosts["try-archive"] = () => ok({ problem: "it is read-only" });
    expect(await applied(fake, wal)).toMatch(
      regex`^409 .*${wording("archive-setting-on", "m1, m2")}.*: it is read-only`,
    );
  });

  test("while a host does not see the mark that another one has made in an empty directory", async () => {
    for (const isShared of [true, false]) {
      const fake = having({});
      let marks = 0;
      fake.hosts["try-archive"] = (_member, request) => {
        marks += Number(request.marks === true) - Number(request.unmarks === true);
        return ok({ problem: null, ...(isShared && marks > 0 ? {} : { isEmpty: true as const }) });
      };
      expect((await request(fake, "PUT", "/v1/spec?dryRun=true", wal)).status).toBe(isShared ? 200 : 409);
      expect(marks).toBe(0);
      expect(await applied(fake, wal)).toEqual(
        isShared ? IN_WAL : expect.stringContaining(wording("mount-same-storage")),
      );
      expect(marks).toBe(isShared ? 1 : 0);
    }
  });
});
