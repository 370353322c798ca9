/** Decides which roles may have lost commits through a failed `DEALLOCATE`. */

import { failedDeallocates } from "../../cluster/pooler/apply-deallocate.ts";
import type { Backend, FailedDeallocate, LoggedFailure } from "../../cluster/pooler/failed-deallocate.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import {
  hasTransactionPooling,
  modeOf,
  type PoolerSpec,
  poolerSpecByLogin,
} from "../../cluster/pooler/pooler-spec.ts";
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
  return poolerSpecsInUse(snapshot).some(hasTransactionPooling);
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
 * Returns one failure for each affected role with transaction pooling. A failure of an unknown session is
 * included too, unless a refused login could have forged it. That is because a pause, a renewal and a tight
 * budget all close a server connection as soon as its transaction ends.
 */
export function pooledFailures(
  snapshot: ClusterSnapshot,
  { failures, backends, sinceMs, formerSpecs }: LogFindings,
  nowMs: number,
): readonly FailedDeallocate[] {
  const elapsedMs = nowMs - sinceMs;
  const trustedBackends = backends.filter(({ ageMs }) => elapsedMs < PID_TRUSTED_MS || ageMs >= elapsedMs);
  const byPid = new Map<number | null, Backend>(trustedBackends.map((each) => [each.pid, each]));
  const specs = [...formerSpecs, ...poolerSpecsInUse(snapshot)];
  const failuresByRole = new Map<string | null, FailedDeallocate>();
  // A role that already has a record is included. Its last failures before a move are read after the move,
  // and belong to the period in the warning.
  const mayFail = (role: string) =>
    specs.some((spec) => modeOf(spec, role) === "transaction") ||
    failedDeallocates(snapshot.state).some((each) => each.role === role);
  for (const { pid, statement, mayBeForged: needsSession } of failures) {
    const backend = byPid.get(pid);
    const role = backend?.role ?? null;
    if (backend === undefined ? !needsSession : backend.isPooled && mayFail(backend.role))
      failuresByRole.set(role, { role, statement, sinceMs, untilMs: nowMs });
  }
  return [...failuresByRole.values()];
}
