/** Which changes end a protection, and the record of that. */
import { expect, test } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { BackupsSpec } from "../../../../src/cluster/backup/backups-spec.ts";
import { lostProtections } from "../../../../src/cluster/backup/protections.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { ParameterLayers } from "../../../../src/cluster/parameters/parameters.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { M2, stateOf } from "../../api/fixture.ts";

const FETCH = { restore_command: "cp /wal/%f %p" };
const ON = { archive_mode: "on", archive_command: "cp %p /wal/%f", ...FETCH };
const LIBRARY = { ...ON, archive_command: "", archive_library: "basic_archive" };
const BACKUPS: BackupsSpec = {
  schedule: { full: "@daily", incremental: "@hourly" },
  rehearsal: { schedule: "@weekly" },
  retention: { fullBackups: 2 },
  publicKeys: ["one", "two"],
};

const specOf = (parameters: ParameterLayers, backups: BackupsSpec = {}): ClusterSpec => ({
  ...stateOf().spec,
  postgres: { parameters },
  backups,
});
const ended = (before: ClusterSpec, after: ClusterSpec) => lostProtections(stateOf({ spec: before }), after);
const endsArchive = (before: ParameterLayers, after: ParameterLayers) =>
  ended(specOf(before), specOf(after)).includes("archive");
const withCommand = (archive_command: string) => ({ cluster: { ...ON, archive_command } });

test.each([
  ...["", " ", "true", "/bin/true", "/usr/bin/true;", ":", "exit 0", "exit", "cd .", "echo %p"],
  ...["# cp %p /wal/%f", "true # cp %p /wal/%f", "true || cp %p /wal/%f", "exit 0; cp %p /wal/%f"],
  "cp %p /dev/null",
])("the command %j archives nothing", (command) => {
  expect(endsArchive({ cluster: ON }, withCommand(command))).toBe(true);
  expect(endsArchive(withCommand(command), {})).toBe(false);
});

// A command that fails keeps the WAL, and has a warning of its own.
test.each([
  ...["cp %p /other/%f", "cd /wal && cp $PGDATA/%p %f", "true; cp %p /wal/%f", "truepush %p"],
  ...["echo %p > /queue", "cp %p /wal/%f 2>/dev/null", "exit 1", "false"],
])("the command %j ends nothing", (command) => {
  expect(endsArchive({ cluster: ON }, withCommand(command))).toBe(false);
});

test.each<[string, ParameterLayers, ParameterLayers, boolean]>([
  ["all is removed", { cluster: ON }, {}, true],
  ["the mode is off", { cluster: ON }, { cluster: { ...ON, archive_mode: "False" } }, true],
  ["the mode is always", { cluster: ON }, { cluster: { ...ON, archive_mode: "always" } }, false],
  ["one standby is off", { cluster: ON }, { cluster: ON, members: { [M2]: { archive_mode: "off" } } }, true],
  ["the primary's layer", { cluster: ON }, { cluster: ON, primary: { archive_command: "" } }, true],
  ["the standbys' layer", { cluster: ON }, { cluster: ON, standby: { archive_command: "" } }, false],
  ["another layer has it", { cluster: ON }, { cluster: { archive_mode: "on" }, primary: ON }, false],
  ["a library takes over", { cluster: ON }, { cluster: LIBRARY }, false],
  ["the library goes", { cluster: LIBRARY }, { cluster: { ...LIBRARY, archive_library: "" } }, true],
  ["the servers' files had it", { cluster: FETCH }, { cluster: { ...FETCH, archive_mode: "off" } }, true],
  ["there was none", {}, { cluster: { archive_mode: "off" } }, false],
  ["it is set up by steps", { cluster: FETCH }, { cluster: { ...FETCH, archive_mode: "on" } }, false],
])("archiving: %s", (_name, before, after, ends) => {
  expect(endsArchive(before, after)).toBe(ends);
});

test("a protection ends when its last part goes", () => {
  const before = specOf({ cluster: ON }, BACKUPS);
  const fewer = { ...BACKUPS, schedule: { full: "@weekly" }, publicKeys: ["three"] };
  expect(ended(before, specOf({ cluster: ON }, fewer))).toEqual([]);
  expect(ended(before, specOf({ cluster: { ...ON, restore_command: "" } }, { rehearsal: {} }))).toEqual([
    "restore-command",
    "backup-schedule",
    "rehearsal-schedule",
    "retention",
    "backup-keys",
  ]);
});

const after = (state: ClusterState, change: Change) =>
  defined(apply(state, { id: "c", atMs: 5, by: "local", change }).state, "it is formed");
const changed = (state: ClusterState, spec: ClusterSpec) =>
  after(state, { kind: "change-spec", generation: state.generation, spec });

test("the record stays through other changes, until it is confirmed or the protection is back", () => {
  const protectedState = stateOf({ spec: specOf({ cluster: ON }) });
  const bare = changed(protectedState, specOf({}));
  expect(bare.unconfirmed).toEqual([
    { subject: "archive", atMs: 5, by: "local" },
    { subject: "restore-command", atMs: 5, by: "local" },
  ]);
  const halfBack = changed(bare, specOf({ cluster: { archive_mode: "on", ...FETCH } }));
  expect(halfBack.unconfirmed).toMatchObject([{ subject: "archive" }]);
  expect(changed(halfBack, protectedState.spec)).not.toHaveProperty("unconfirmed");
  expect(after(halfBack, { kind: "confirm", subjects: ["archive"] })).not.toHaveProperty("unconfirmed");
  const early = after(protectedState, { kind: "confirm", subjects: ["archive"] });
  expect(changed(early, specOf({})).unconfirmed).toEqual(defined(bare.unconfirmed, "it is recorded"));
});
