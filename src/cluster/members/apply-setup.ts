/**
 * Applies the commands that set a cluster up: forming it, initializing PostgreSQL, and raising the feature
 * level.
 */

import { assert } from "../../base/assert.ts";
import type { Generation } from "../../base/ids.ts";
import type { ApplyResult, ChangeOf } from "../applied.ts";
import { accept, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../feature-level.ts";
import { admitOperation } from "../history/admit.ts";
import { line } from "../history/operation-lines.ts";
import { storePoolMode } from "../pooler/apply-level.ts";
import { droppedSlotsAtInitialization } from "../replication/apply-slots.ts";
import type { ClusterState } from "../state.ts";
import { memberById, memberName } from "../state.ts";

/** Returns the state of a new cluster that has no API token yet. */
export function initialStateOf(change: Omit<ChangeOf<"form">, "kind" | "token">): ClusterState {
  assert(change.featureLevel >= OLDEST_LEVEL, "only a snapshot brings a member the state of an older log");
  return {
    clusterId: change.clusterId,
    name: change.name,
    generation: 1 as Generation,
    spec: change.spec,
    authority: change.authority,
    members: [change.member],
    tokens: [],
    joinTokens: [],
    initialization: null,
    systemIdentifier: null,
    reign: null,
    switchover: null,
    operations: [],
    failoverCount: 0,
    switchoverCount: 0,
    featureLevel: change.featureLevel,
    ...(change.requiresTls === undefined ? {} : { requiresTls: change.requiresTls }),
  };
}

/** Creates the initial cluster state. `form` is the first command of every Raft log. */
export function applyFormCluster(command: Command, change: ChangeOf<"form">): ApplyResult {
  return accept(
    { ...initialStateOf(change), tokens: [change.token] },
    event(command, "cluster.formed", {
      clusterId: change.clusterId,
      member: change.member.name,
      cluster: change.name,
    }),
  );
}

/**
 * Chooses the member that provides the cluster's first PostgreSQL, either by running `initdb` or by adopting
 * an existing server.
 */
export function initialize(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"initialize">,
): ApplyResult {
  if (state.initialization !== null) return refuse(state, "already-initialized");
  const member = memberById(state, change.memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  if (member.kind !== "data") return refuse(state, "member-unsuitable");
  const initialization = {
    memberId: change.memberId,
    operationId: change.operationId,
    options: change.options,
  };
  const isExisting = change.options.isExisting === true;
  const started = admitOperation(state, command, {
    id: change.operationId,
    kind: "initialize",
    memberId: change.memberId,
    phase: isExisting ? "take-over" : "initdb",
    line: line(isExisting ? "take-over.begun" : "initialize.begun", { member: member.name }),
  });
  if (!started.ok) return started.error;
  return accept(
    { ...started.value, initialization, ...droppedSlotsAtInitialization(state, change.options.formerSlots) },
    event(command, "postgres.initialize", { member: member.name, operation: change.operationId }),
  );
}

/**
 * Records the system identifier of the first PostgreSQL. From then on, only data with this identifier belongs
 * to the cluster.
 */
export function recordSystemIdentifier(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"record-system">,
): ApplyResult {
  if (state.initialization?.memberId !== change.memberId) return refuse(state, "member-unsuitable");
  if (state.systemIdentifier !== null) return refuse(state, "already-initialized");
  return accept(
    { ...state, systemIdentifier: change.systemIdentifier },
    event(command, "postgres.initialized", {
      systemIdentifier: change.systemIdentifier,
      member: memberName(state, change.memberId),
    }),
  );
}

/** Raises the feature level, which allows members to write what the previous release does not understand. */
export function raiseFeatureLevel(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"raise-feature-level">,
): ApplyResult {
  // A binary that was downgraded must stop here, instead of misreading the entries that follow.
  assert(
    change.level <= FEATURE_LEVEL,
    `the log is of feature level ${change.level}; this binary understands up to ${FEATURE_LEVEL} (upgrade it)`,
  );
  if (change.level <= state.featureLevel) return refuse(state, "feature-level-reached");
  const next = { ...state, featureLevel: change.level };
  // Only a migration brings a lower level. It cannot do this in a step, because the spec gets a new generation.
  const raised = state.featureLevel < 11 ? storePoolMode(next, command) : accept(next);
  const levelEvent = event(command, "cluster.feature-level", { level: change.level });
  return { ...raised, events: [levelEvent, ...raised.events] };
}
