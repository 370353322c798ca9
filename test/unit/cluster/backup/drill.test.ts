import { expect, test } from "bun:test";
import { describeUnconfirmed } from "../../../../src/api/monitoring/describe-unconfirmed.ts";
import type { ClusterId } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import {
  DEFAULT_PGBACKREST_INVOCATION,
  directoryArchiveCommands,
  stanzaArchiveCommands,
} from "../../../../src/cluster/backup/archive-setting.ts";
import type { BackupTool } from "../../../../src/cluster/backup/backup-tool.ts";
import { settingsForbiddenInDrill, withDrillSpec } from "../../../../src/cluster/backup/drill.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { Member } from "../../../../src/cluster/member.ts";
import { recoveryChange } from "../../../../src/cluster/members/recover-group.ts";
import {
  changedLayers,
  type ParameterLayersChange,
  parametersOf,
} from "../../../../src/cluster/parameters/parameters.ts";
import { type Link, NO_SITE_DECISIONS } from "../../../../src/cluster/site/link.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { clusterState, id, timeline } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const AT_MS = 5_000;
const BARE = clusterState();
const SPEC: ClusterSpec = {
  ...BARE.spec,
  backups: { schedule: { full: "daily 02:00" }, retention: { fullBackups: 2 } },
  postgres: {
    drift: "report",
    parameters: {
      cluster: { archive_command: "push %p", restore_command: "get %f %p", work_mem: "7MB" },
      primary: { archive_mode: "on" },
      standby: { archive_cleanup_command: "pg_archivecleanup /wal %r" },
    },
  },
  declared: { revision: 1, databases: { shop: { since: 1, subscriptions: { feed: null } } } },
};
const theirs = { ...NO_SITE_DECISIONS, servedAt: 0 };
const LINK: Link = { id: "l", secret: "s", isFirst: true, other: null, own: NO_SITE_DECISIONS, theirs };
const token = (name: string, expiresAtMs = Number.MAX_SAFE_INTEGER) =>
  ({ id: name, name, secretHash: name, scope: "admin", createdAtMs: 1, expiresAtMs }) as const;

const applied = (state: ClusterState, change: Change) =>
  apply(state, { id: change.kind, atMs: AT_MS, by: "local", change });

function fromBackup(drill: { readonly isDrill?: true }): ClusterState {
  const before = { ...BARE, spec: SPEC, link: LINK, tokens: [token("ci"), token("ended", AT_MS)] };
  const member = { ...(BARE.members[0] as Member), id: id("m4"), name: "m4" };
  const change = recoveryChange(before, {
    clusterId: "00000000-0000-4000-8000-00000000d2d2" as ClusterId,
    memberId: member.id,
    makePrimary: true,
    wallMs: AT_MS,
    promisedEpoch: 0,
    newcomer: { member, history: { timeline: timeline(1), ancestors: [] } },
    ...drill,
  });
  return applied(before, change).state ?? before;
}

const DRILL = fromBackup({ isDrill: true });
const codesOf = (state: ClusterState) => describeUnconfirmed(state).map(({ code }) => code);

test("a drill has nothing that acts on the living cluster, and the rest of the spec", () => {
  expect(settingsForbiddenInDrill(SPEC)).toEqual(
    expect.arrayContaining([
      "backups",
      "postgres.drift",
      "archive_mode",
      wording("subscriptions-of", "shop"),
    ]),
  );
  expect(settingsForbiddenInDrill(DRILL.spec)).toEqual([]);
  expect([DRILL.isDrill, DRILL.link, DRILL.formerClusters]).toEqual([true, undefined, undefined]);
  for (const role of ["primary", "standby"] as const)
    expect(parametersOf(DRILL.spec.postgres?.parameters, id("m4"), role)).toMatchObject({
      archive_mode: "off",
      archive_cleanup_command: "",
      work_mem: "7MB",
    });
  expect(codesOf(DRILL)).toEqual(["tokens-recovered"]);
});

test("a drill refuses each command that brings such a thing back", () => {
  const { generation, spec } = DRILL;
  const withLayer = (primary: Record<string, string>): Change => ({
    kind: "change-spec",
    generation,
    spec: { ...spec, postgres: { parameters: { ...spec.postgres?.parameters, primary } } },
  });
  const changes: readonly Change[] = [
    { kind: "change-spec", generation, spec: SPEC },
    withLayer({ archive_mode: "on" }),
    { kind: "declare", generation, changes: { databases: { shop: { subscriptions: { feed: null } } } } },
  ];
  for (const change of changes) expect(applied(DRILL, change).outcome).toEqual({ ok: false, code: "drill" });
  expect(applied(DRILL, withLayer({ work_mem: "8MB" })).outcome).toEqual({ ok: true });
});

const STORAGES: readonly BackupTool[] = [
  { kind: "pg_basebackup", directory: "/staging/base", walDirectory: "/staging/wal" },
  { kind: "pgbackrest", program: "pgbackrest", configFile: null, stanza: "staging", repository: null },
];

test.each([...STORAGES])(
  "a drill with storage of its own has backups, and no other archive: $kind",
  (ownStorage) => {
    const drill = withDrillSpec({ ...DRILL, ownStorage });
    const outcomeOf = (layers: ParameterLayersChange) => {
      const parameters = changedLayers(drill.spec.postgres?.parameters ?? {}, layers, []);
      const spec = { ...drill.spec, backups: { retention: { fullBackups: 1 } }, postgres: { parameters } };
      return applied(drill, { kind: "change-spec", generation: drill.generation, spec }).outcome;
    };
    expect(outcomeOf({})).toEqual({ ok: true });
    const afterUpgrade = { cluster: directoryArchiveCommands("/staging/wal/major-18") };
    expect(outcomeOf(afterUpgrade).ok).toBe(ownStorage.kind === "pg_basebackup");
    for (const layers of [
      { cluster: directoryArchiveCommands("/backup/wal") },
      { cluster: directoryArchiveCommands("/staging/wal/../../backup/wal") },
      { cluster: stanzaArchiveCommands("orders", DEFAULT_PGBACKREST_INVOCATION) },
      { cluster: { archive_command: null } },
      { cluster: { archive_library: "basic_archive" } },
      { primary: { archive_command: "cp %p /backup/wal" } },
    ])
      expect(outcomeOf(layers)).toEqual({ ok: false, code: "drill" });
  },
);

test("any other cluster from a backup keeps its spec, and warns until tokens and retention are looked at", () => {
  const state = fromBackup({});
  expect(state.spec).toEqual(SPEC);
  expect(codesOf(state)).toEqual(["tokens-recovered", "retention-paused"]);
  expect(describeUnconfirmed(state)[0]?.text).toEndWith(": ci (admin).");
  const later = { ...token("later"), createdAtMs: AT_MS + 1 };
  expect(codesOf({ ...state, tokens: [later] })).toEqual(["retention-paused"]);
});
