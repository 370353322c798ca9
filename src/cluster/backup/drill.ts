/**
 * The rules for a disaster recovery drill. A drill is a cluster that was recovered from a backup, and that
 * may run beside the live cluster that took the backup (`roadmap/0022-backups.md`).
 *
 * No loop checks whether it runs in a drill. Instead, a drill's cluster state lacks everything that would act
 * on the live cluster, and `apply()` refuses each command that would bring any of it back. Because `apply()`
 * uses these rules, they may change only with the feature level.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { type ApplyResult, refuse } from "../applied.ts";
import { withoutUnconfirmed } from "../monitoring/apply-unconfirmed.ts";
import { changedLayers, type ParameterLayers, type Parameters } from "../parameters/parameters.ts";
import type { DeclaredSpec } from "../roles/declared.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import {
  type ArchiveSetting,
  archiveSettingOf,
  directoryArchiveCommands,
  stanzaArchiveCommands,
} from "./archive-setting.ts";
import type { BackupTool } from "./backup-tool.ts";

/**
 * The parameters that keep a drill from acting on the live cluster. They are set explicitly, because the
 * backup's own `postgresql.conf` and `postgresql.auto.conf` may have other values.
 */
const DRILL_PARAMETERS: Parameters = {
  archive_mode: "off",
  archive_command: "",
  archive_library: "",
  archive_cleanup_command: "",
  recovery_end_command: "",
  // Without this limit, a subscription that somebody enables with SQL would consume the replication slot of
  // the live subscriber.
  max_logical_replication_workers: "0",
};

/** The parameters that direct the WAL of a drill with `ownStorage` into that storage. */
const OWN_ARCHIVE_PARAMETERS = ["archive_mode", "archive_command", "restore_command"];

/** Checks whether the cluster is a drill that has no storage of its own, and so has no backups. */
export function isDrillWithoutBackups({ isDrill, ownStorage }: ClusterState): boolean {
  return isDrill === true && ownStorage === undefined;
}

/** Returns the archive that belongs to a drill's own storage. */
export function archiveSettingOfStorage(storage: BackupTool): ArchiveSetting {
  return storage.kind === "pgbackrest"
    ? { stanza: storage.stanza }
    : { directory: storage.walDirectory ?? "" };
}

function drillParametersOf(storage: BackupTool | undefined): Parameters {
  if (storage === undefined) return DRILL_PARAMETERS;
  const commands =
    storage.kind === "pgbackrest"
      ? stanzaArchiveCommands(storage.stanza, storage)
      : directoryArchiveCommands(storage.walDirectory ?? "");
  return { ...DRILL_PARAMETERS, archive_mode: "on", archive_timeout: "1min", ...commands };
}

/**
 * Turns a recovered cluster state into the state of a drill. The former clusters are dropped from the state,
 * so the drill does not even contact their members.
 */
export function asDrill(state: ClusterState): ClusterState {
  const {
    link: _link,
    formerClusters: _former,
    jobs: _jobs,
    expiry: _expiry,
    ...remainingState
  } = withoutUnconfirmed(state, ["left-slots", "unlinked-site"]);
  return withDrillSpec({
    ...remainingState,
    isDrill: true,
    generation: (state.generation + 1) as ClusterState["generation"],
  });
}

/** Removes everything from the spec that would act on the live cluster. */
export function withDrillSpec(state: ClusterState): ClusterState {
  const { backups: _backups, declared, postgres, ...spec } = state.spec;
  const drillParameters = drillParametersOf(state.ownStorage);
  const unsetParameters = Object.fromEntries(Object.keys(drillParameters).map((name) => [name, null]));
  // The parameters of individual members are dropped, because those members are not part of the drill.
  const { members: _members, ...layers } = postgres?.parameters ?? {};
  const parameters = changedLayers(
    layers,
    { cluster: drillParameters, primary: unsetParameters, standby: unsetParameters },
    [],
  );
  return {
    ...state,
    spec: {
      ...spec,
      postgres: { parameters },
      ...(declared === undefined ? {} : { declared: withoutSubscriptions(declared) }),
    },
  };
}

/**
 * Removes the subscriptions from the spec only, so that they stay paused in the databases. Dropping a
 * subscription would drop its slot at the publisher.
 */
function withoutSubscriptions(declared: DeclaredSpec): DeclaredSpec {
  if (declared.databases === undefined) return declared;
  const databases = Object.entries(declared.databases).map(
    ([name, { subscriptions: _subscriptions, ...database }]) => [name, database] as const,
  );
  return { ...declared, databases: Object.fromEntries(databases) };
}

/**
 * Lists the names of the parts of a spec that would act on the live cluster, and that a drill must therefore
 * not have.
 */
export function settingsForbiddenInDrill(spec: ClusterSpec, ownStorage?: BackupTool): readonly string[] {
  const { backups, postgres, declared } = spec;
  const layers = postgres?.parameters ?? {};
  const subscribers = Object.entries(declared?.databases ?? {}).filter(
    ([, { subscriptions = {} }]) => Object.keys(subscriptions).length > 0,
  );
  const fixedParameters = Object.keys(DRILL_PARAMETERS).filter(
    (name) => ownStorage === undefined || !OWN_ARCHIVE_PARAMETERS.includes(name),
  );
  return [
    ...(ownStorage === undefined && backups !== undefined ? ["backups"] : []),
    ...(ownStorage === undefined || archivesOnlyTo(spec, ownStorage) ? [] : ["backups.archive"]),
    ...(postgres?.drift === undefined ? [] : ["postgres.drift"]),
    ...fixedParameters.filter(
      (name) => layers.cluster?.[name] !== DRILL_PARAMETERS[name] || isOverridden(layers, name),
    ),
    ...subscribers.map(([name]) => `the subscriptions of ${name}`),
  ];
}

/** The setting is compared, and not the commands, because a major upgrade appends a subdirectory to them. */
function archivesOnlyTo(spec: ClusterSpec, storage: BackupTool): boolean {
  return (
    isSameJson(archiveSettingOf(spec), archiveSettingOfStorage(storage)) &&
    !OWN_ARCHIVE_PARAMETERS.some((name) => isOverridden(spec.postgres?.parameters ?? {}, name))
  );
}

function isOverridden({ primary, standby, members = {} }: ParameterLayers, name: string): boolean {
  return [primary, standby, ...Object.values(members)].some((layer) => layer?.[name] !== undefined);
}

/** Refuses a command of any kind that would let a drill act on the live cluster. */
export function enforceDrillIsolation(before: ClusterState, applied: ApplyResult): ApplyResult {
  const { state } = applied;
  if (before.isDrill !== true || state === null) return applied;
  const affectsLiveCluster =
    state.link != null ||
    (state.spec !== before.spec && settingsForbiddenInDrill(state.spec, state.ownStorage).length > 0);
  return affectsLiveCluster ? refuse(before, "drill") : applied;
}
