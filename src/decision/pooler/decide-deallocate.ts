/**
 * Decides which roles may have lost commits through a failed `DEALLOCATE`, and whether such a role is moved
 * to session pooling.
 */

import { failedDeallocates } from "../../cluster/pooler/apply-deallocate.ts";
import { budgetUseOf, sessionsFit } from "../../cluster/pooler/budget.ts";
import {
  type Backend,
  type FailedDeallocate,
  type LoggedFailure,
  roleOfLogin,
} from "../../cluster/pooler/failed-deallocate.ts";
import { PGBOUNCER_NAME_PATTERN, type Pool } from "../../cluster/pooler/pooler.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import {
  isModeChosen,
  modeOf,
  type PoolerSpec,
  poolerSpecByLogin,
  roleModeOverridesOf,
} from "../../cluster/pooler/pooler-spec.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { type ClusterSnapshot, statusOf } from "../cluster-snapshot.ts";

/**
 * How long a process id in the log is assumed to mean the same session. After that time, the id may belong to
 * another session.
 */
const PID_TRUSTED_MS = 60_000;

/** Returns the spec's pooler settings, and the settings that each pooler last reported to be running with. */
export function poolerSpecsInUse(snapshot: ClusterSnapshot): readonly PoolerSpec[] {
  const { members, spec } = snapshot.state;
  return [
    poolerSpecByLogin(spec),
    ...members.flatMap(({ id }) => statusOf(snapshot, id)?.pooler?.spec ?? []),
  ];
}

/**
 * Checks whether any writer may use transaction pooling, and so can lose commits. The clients of a standby
 * cluster write nothing.
 */
export function hasTransactionPooledWriters(snapshot: ClusterSnapshot): boolean {
  if (!hasPoolers(snapshot.state) || snapshot.state.following != null) return false;
  return poolerSpecsInUse(snapshot).some(
    (spec) =>
      spec.mode === "transaction" || roleModeOverridesOf(spec).some(([, mode]) => mode === "transaction"),
  );
}

/** The failures that one read of PostgreSQL's log has found, with their context. */
export interface LogFindings {
  readonly failures: readonly LoggedFailure[];
  /** The PostgreSQL backends that logged a failed `DEALLOCATE` and are still running. */
  readonly backends: readonly Backend[];
  /** When the log was last read before these failures, so that they happened after this time. */
  readonly sinceMs: number;
  /**
   * The `poolerSpecsInUse` at `sinceMs`. A role may have been moved to session pooling between its failure
   * and this check.
   */
  readonly formerSpecs: readonly PoolerSpec[];
}

/**
 * A failure, with `mayMove` true unless the log shows that the transactions had written nothing. Only with
 * `mayMove` is the role moved to session pooling.
 */
export type PooledFailure = FailedDeallocate & { readonly mayMove: boolean };

/**
 * Returns one failure for each affected role with transaction pooling. A failure of an unknown session is
 * included too, unless a refused login could have forged it. That is because a pause, a renewal and a tight
 * budget all close a server connection as soon as its transaction ends.
 */
export function pooledFailures(
  snapshot: ClusterSnapshot,
  { failures, backends, sinceMs, formerSpecs }: LogFindings,
  nowMs: number,
): readonly PooledFailure[] {
  const elapsedMs = nowMs - sinceMs;
  const trustedBackends = backends.filter(({ ageMs }) => elapsedMs < PID_TRUSTED_MS || ageMs >= elapsedMs);
  const byPid = new Map<number | null, Backend>(trustedBackends.map((each) => [each.pid, each]));
  const specs = [...formerSpecs, ...poolerSpecsInUse(snapshot)];
  const failuresByRole = new Map<string | null, PooledFailure>();
  // A role that already has a record is included. Its last failures before a move are read after the move,
  // and belong to the period in the warning.
  const mayFail = (role: string) =>
    specs.some((spec) => modeOf(spec, role) === "transaction") ||
    failedDeallocates(snapshot.state).some((each) => each.role === role);
  for (const { pid, statement, mayBeForged: needsSession, mayBeHarmless } of failures) {
    const backend = byPid.get(pid);
    const role = backend?.role ?? null;
    const mayMove = !mayBeHarmless || failuresByRole.get(role)?.mayMove === true;
    if (backend === undefined ? !needsSession : backend.isPooled && mayFail(backend.role))
      failuresByRole.set(role, { role, statement, sinceMs, untilMs: nowMs, mayMove });
  }
  return [...failuresByRole.values()];
}

export type MoveObstacle = "mode-chosen" | "name-unwritable";

/**
 * Returns why guacamole does not move the role to session pooling, however few clients the role has. Returns
 * null if the role may be moved.
 */
export function whyNotMoveToSessions(spec: ClusterSpec, role: string): MoveObstacle | null {
  if (isModeChosen(poolerSpecByLogin(spec), role)) return "mode-chosen";
  return new RegExp(PGBOUNCER_NAME_PATTERN).test(role) ? null : "name-unwritable";
}

/**
 * Checks whether each of the role's clients can have a dedicated server connection. An earlier excess of
 * clients is remembered, so that a quiet moment does not cause a move.
 *
 * @param pools the pools of all hosts that have answered.
 * @returns the number of clients and the capacity if the clients do not fit. Null if they fit, or if no
 * pooler has counted the connections, because waiting for a count would lose commits.
 */
export function clientExcessOf(
  snapshot: ClusterSnapshot,
  role: string,
  pools: readonly Pool[],
): NonNullable<FailedDeallocate["excess"]> | null {
  const { state } = snapshot;
  const rolePools = pools.filter(
    (pool) => roleOfLogin(state.spec, pool.role) === roleOfLogin(state.spec, role),
  );
  const sum = (of: (pool: Pool) => number) => rolePools.reduce((total, pool) => total + of(pool), 0);
  const earlierClientCount =
    failedDeallocates(state).find((each) => each.role === role)?.excess?.clients ?? 0;
  const clients = Math.max(
    1,
    earlierClientCount,
    sum((pool) => pool.activeClients + pool.waitingClients),
  );
  const poolers = state.members.flatMap(({ id }) => statusOf(snapshot, id)?.pooler ?? []);
  const budgetUse = budgetUseOf(poolers);
  const held = sum((pool) => pool.activeServers + pool.idleServers);
  if (budgetUse === null || sessionsFit(budgetUse, clients, held)) return null;
  return { clients, room: Math.max(0, budgetUse.available - Math.max(0, budgetUse.used - held)) };
}
