/**
 * Turns the cluster state of any release into today's (`roadmap/0029-migration.md`). What a feature level does
 * to the spec is no step: it stays in `raiseFeatureLevel`, which runs after the log's unapplied commands.
 */
import { assert } from "../base/assert.ts";
import { hashJson } from "../base/json-hash.ts";
import { archiveCommandOf } from "../cluster/backup/apply-stanza.ts";
import { withJobRecord } from "../cluster/backup/record-jobs.ts";
import type { Command } from "../cluster/command.ts";
import { declaredDrops, isOneTimeDrop } from "../cluster/roles/drop-targets.ts";
import type { ClusterState } from "../cluster/state.ts";
import { withoutOrphans } from "./orphaned-operations.ts";

interface MigrationStep {
  /** The step concerns states below this feature level. */
  readonly level: number;
  /**
   * Must give the same result if it is repeated, because it runs again after the commands that an old log had
   * not applied yet.
   */
  migrate(state: ClusterState, command: Command): ClusterState;
}

const STEPS: readonly MigrationStep[] = [
  { level: 7, migrate: withInheritedArchive },
  { level: 7, migrate: withDropsDisabled },
  { level: 10, migrate: withoutOrphans },
  { level: 11, migrate: withPoolersReset },
];

/**
 * Returns the state after the steps above its feature level. The level itself is left as it is.
 * @param command gives the time and the author of whatever the steps record.
 */
export function migrateState(state: ClusterState, command: Command): ClusterState {
  const steps = STEPS.filter(({ level }) => state.featureLevel < level);
  const migrated = steps.reduce((before, { migrate }) => migrate(before, command), state);
  assert(
    migrated.generation === state.generation && migrated.spec === state.spec,
    "no step changes the spec, because that would discard an acknowledged change in the log's tail",
  );
  return migrated;
}

/**
 * Records a hash of the current `archive_command`. Releases before 0.5.0 record no stanzas, and the stanza's
 * disk may be unmounted, so a stanza that seems to be missing may well exist.
 */
function withInheritedArchive(state: ClusterState): ClusterState {
  const command = archiveCommandOf(state);
  if (!command) return state;
  return withJobRecord(state, "backup", { ...state.jobs?.backup, inheritedArchive: hashJson(command) });
}

/**
 * Disables the declared drops that destroy data. Releases before 0.5.0 have carried them out without recording
 * their targets, so the primary would take a later database of the same name as the target, and drop it.
 */
function withDropsDisabled(state: ClusterState): ClusterState {
  const drops = declaredDrops(state.spec.declared).filter(isOneTimeDrop);
  if (drops.length === 0) return state;
  return { ...state, dropTargets: Object.fromEntries(drops.map(({ key }) => [key, null])) };
}

/** Removes the mark with which poolers that began on 0.4.0 have kept the reset between transactions off by default. */
function withPoolersReset({
  pooledWithoutReset: _,
  ...state
}: ClusterState & { readonly pooledWithoutReset?: true }): ClusterState {
  return state;
}
