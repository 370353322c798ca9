/**
 * Turns the cluster state of any release into today's (`roadmap/0029-migration.md`). When a release stops
 * working side by side with a feature level, what `raise-feature-level` did at that level becomes one more
 * step here.
 */
import { hashJson } from "../base/json-hash.ts";
import { archiveCommandOf } from "../cluster/backup/apply-stanza.ts";
import { withJobRecord } from "../cluster/backup/record-jobs.ts";
import type { Command } from "../cluster/command.ts";
import { OLDEST_LEVEL } from "../cluster/feature-level.ts";
import { hasPoolers } from "../cluster/pooler/pooler-access.ts";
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
  { level: 7, migrate: withPoolersLeftWithoutReset },
  { level: 7, migrate: withDropsDisabled },
  { level: 10, migrate: withoutOrphans },
];

/**
 * Returns the state at the oldest feature level that this release runs.
 * @param command gives the time and the author of whatever the steps record.
 */
export function migrateState(state: ClusterState, command: Command): ClusterState {
  const steps = STEPS.filter(({ level }) => state.featureLevel < level);
  return steps.reduce<ClusterState>((migrated, { migrate }) => migrate(migrated, command), {
    ...state,
    featureLevel: Math.max(state.featureLevel, OLDEST_LEVEL),
  });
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
 * Records that the poolers of 0.4.0 have no reset between transactions. Like the previous release, this build
 * then keeps the reset off until feature level 11.
 */
function withPoolersLeftWithoutReset(state: ClusterState): ClusterState {
  return hasPoolers(state) ? { ...state, pooledWithoutReset: true } : state;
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
