/**
 * The two phases of a migration. Each member migrates its own state while it is stopped. Members that were
 * not equally far then apply the same commands by different rules, so the first leader finishes the migration
 * with a state that replaces everybody's.
 */
import { defined } from "../base/assert.ts";
import { apply } from "../cluster/apply.ts";
import type { ClusterEvent, Command } from "../cluster/command.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../cluster/feature-level.ts";
import type { ClusterState } from "../cluster/state.ts";
import { migrateState } from "./steps.ts";

/** The id and the time under which a migration is recorded. */
export type MigrationStamp = Pick<Command, "id" | "atMs">;

interface Migrated {
  readonly state: ClusterState;
  readonly events: readonly ClusterEvent[];
}

/**
 * The state gets this release's level at once, so that no earlier release starts with it. What that level does
 * to the spec is left to the second phase: a new generation would make the unapplied changes of the spec stale.
 */
export function beginMigration(state: ClusterState, stamp: MigrationStamp): ClusterState {
  const migration = { fromLevel: state.featureLevel };
  const featureLevel = FEATURE_LEVEL;
  return { ...migrateState(state, raiseCommand(featureLevel, stamp)), featureLevel, migration };
}

/**
 * Runs the steps again, because they also concern the old commands that were applied since the first phase.
 * The state keeps the level of that phase. If the previous release has run it, its members may still take part.
 */
export function finishMigration({ migration, ...state }: ClusterState, stamp: MigrationStamp): Migrated {
  const old = { ...state, featureLevel: defined(migration, "a migration has begun").fromLevel };
  return raiseTo(state.featureLevel, old, stamp);
}

/** Returns the state from which a recovery continues. Its one member need not agree with anybody. */
export function migratedForRecovery(state: ClusterState, stamp: MigrationStamp): ClusterState {
  if (state.migration !== undefined) return finishMigration(state, stamp).state;
  return state.featureLevel < OLDEST_LEVEL ? raiseTo(OLDEST_LEVEL, state, stamp).state : state;
}

function raiseTo(level: number, old: ClusterState, stamp: MigrationStamp): Migrated {
  const command = raiseCommand(level, stamp);
  const { state, events, error } = apply(migrateState(old, command), command);
  if (error !== undefined) throw error;
  return { state: defined(state, "no command removes the state"), events };
}

function raiseCommand(level: number, stamp: MigrationStamp): Command {
  return { ...stamp, by: "offline", change: { kind: "raise-feature-level", level } };
}
