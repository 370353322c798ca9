import { expect, test } from "bun:test";
import { hashJson } from "../../../../src/base/json-hash.ts";
import { archiveCommandOf } from "../../../../src/cluster/backup/apply-stanza.ts";
import {
  backupToolInUse,
  DEFAULT_PGBACKREST_INVOCATION,
  stanzaArchiveCommands,
} from "../../../../src/cluster/backup/archive-setting.ts";
import { backupCompletedMessage } from "../../../../src/cluster/backup/backup.ts";
import { describeStanzaLocation, type PgBackRest } from "../../../../src/cluster/backup/backup-tool.ts";
import type { JobResult } from "../../../../src/cluster/backup/job-records.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideStanza, neededStanza } from "../../../../src/decision/backup/decide-stanza.ts";
import { commandOf, stateAfter } from "../../../support/applied-commands.ts";
import { clusterState } from "../../../support/situation.ts";

const TOOL: PgBackRest = {
  kind: "pgbackrest",
  ...DEFAULT_PGBACKREST_INVOCATION,
  stanza: "east",
  repository: null,
};
const NEW = clusterState({ systemIdentifier: "18" });
const NOTE = { name: "east", system: "18", repositories: [1] };
const SEEN = stateAfter(NEW, commandOf({ kind: "note-stanza", stanza: NOTE }));

/** @param systems of each repository's stanza. */
function decide(state: ClusterState, systems: readonly (string | null)[], isInCharge = true): string {
  const repositories = systems.map((system, at) => ({ key: at + 1, system }));
  const decision = decideStanza({ state, tool: TOOL, isInCharge, repositories });
  if (decision.kind === "run") return decision.step;
  if (decision.kind === "refuse") return decision.reason;
  return decision.kind === "ready" && decision.note !== null ? "note" : decision.kind;
}

function backedUpIn(stanza: string): ClusterState {
  const line = {
    message: backupCompletedMessage("20270104-120000F", describeStanzaLocation(stanza), ["A remark"]),
  };
  return { ...NEW, jobs: { backup: { succeeded: { line } as JobResult } } };
}

test("one member creates a stanza that has never existed, and notes it once", () => {
  expect([decide(NEW, [null]), decide(NEW, [null], false)]).toEqual(["stanza-create", "wait"]);
  expect([decide(NEW, ["18"]), decide(NEW, ["18"], false), decide(SEEN, ["18"])]).toEqual([
    "note",
    "ready",
    "ready",
  ]);
  expect(decide(SEEN, ["18", null])).toBe("stanza-create");
});

test("one that has existed is not begun again", () => {
  expect([decide(SEEN, [null]), decide(SEEN, [null], false), decide(SEEN, [null, null])]).toEqual([
    "missing",
    "missing",
    "missing",
  ]);
  expect([decide(backedUpIn("east"), [null]), decide(backedUpIn("east.2"), [null])]).toEqual([
    "missing",
    "stanza-create",
  ]);
});

test("nor is one that the cluster archived to before it recorded stanzas, until the command changes", () => {
  const archiving = (state: ClusterState, stanza: string) => {
    const cluster = stanzaArchiveCommands(stanza, DEFAULT_PGBACKREST_INVOCATION);
    return { ...state, spec: { ...state.spec, postgres: { parameters: { cluster } } } };
  };
  const before = archiving(NEW, "east");
  const migrated = { ...before, jobs: { backup: { inheritedArchive: hashJson(archiveCommandOf(before)) } } };
  expect([decide(migrated, [null]), decide(migrated, ["18"])]).toEqual(["missing", "note"]);
  expect(decide(archiving(migrated, "west"), [null])).toBe("stanza-create");
});

test("only this cluster's earlier data is upgraded", () => {
  expect(decide({ ...NEW, formerSystems: ["17"] }, ["17"])).toBe("stanza-upgrade");
  const copiedAnew = { ...SEEN, systemIdentifier: "19" };
  expect([decide(copiedAnew, ["18"]), decide(copiedAnew, ["18"], false)]).toEqual(["stanza-upgrade", "wait"]);
  expect([decide(NEW, ["17"]), decide(NEW, [null, "17"]), decide(copiedAnew, ["18", "17"])]).toEqual([
    "foreign",
    "foreign",
    "foreign",
  ]);
});

test("a repository that cannot be read holds every step back", () => {
  const repositories = [
    { key: 1, system: null },
    { key: 2, system: null, problem: "403" },
  ];
  expect(decideStanza({ state: NEW, tool: TOOL, isInCharge: true, repositories })).toEqual({
    kind: "refuse",
    reason: "failed",
    problem: "403",
  });
});

test("the spec's stanza serves a host that names none, or no tool at all", () => {
  const cluster = { archive_mode: "on", ...stanzaArchiveCommands("east", DEFAULT_PGBACKREST_INVOCATION) };
  const state = { ...NEW, spec: { ...NEW.spec, postgres: { parameters: { cluster } } } };
  const unnamed = { ...TOOL, stanza: null, repository: 2 };
  expect([
    backupToolInUse(null, state.spec),
    backupToolInUse(unnamed, state.spec),
    backupToolInUse(unnamed, NEW.spec),
  ]).toEqual([TOOL, { ...TOOL, repository: 2 }, null]);
  expect(neededStanza(state, { kind: "pg_basebackup", directory: "/b", walDirectory: null })).toEqual(TOOL);
  expect([neededStanza(NEW, TOOL), neededStanza({ ...state, isDrill: true }, TOOL)]).toEqual([null, null]);
});
