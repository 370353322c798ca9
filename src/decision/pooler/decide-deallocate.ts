/** Whose failed `DEALLOCATE`s may have lost commits, and whether such a role is moved to session pooling. */

import { failedDeallocates } from "../../cluster/pooler/apply-deallocate.ts";
import { budgetUseOf, sessionsFit } from "../../cluster/pooler/budget.ts";
import {
  type Backend,
  type FailedDeallocate,
  type LoggedFailure,
  roleOfLogin,
} from "../../cluster/pooler/failed-deallocate.ts";
import { type Pool, WRITABLE_NAME } from "../../cluster/pooler/pooler.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import {
  byLoginOf,
  isModeChosen,
  modeOf,
  ownModesOf,
  type PoolerSpec,
} from "../../cluster/pooler/pooler-spec.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { type ClusterSnapshot, statusOf } from "../cluster-snapshot.ts";

/** After a longer time a process id may belong to another session. */
const SAME_PID_MS = 60_000;

/** The spec, and what each pooler has last said that it runs with. */
export function specsInUse(snapshot: ClusterSnapshot): readonly PoolerSpec[] {
  const { members, spec } = snapshot.state;
  return [byLoginOf(spec), ...members.flatMap(({ id }) => statusOf(snapshot, id)?.pooler?.spec ?? [])];
}

/** Whether a writer can fail so. Those of a site that follows write nothing. */
export function poolsTransactions(snapshot: ClusterSnapshot): boolean {
  if (!hasPoolers(snapshot.state) || snapshot.state.following != null) return false;
  return specsInUse(snapshot).some(
    (spec) => spec.mode === "transaction" || ownModesOf(spec).some(([, mode]) => mode === "transaction"),
  );
}

export interface Sighting {
  readonly failures: readonly LoggedFailure[];
  /** Those of their processes that still run. */
  readonly backends: readonly Backend[];
  /** The log was read up to them at this time. */
  readonly sinceMs: number;
  /** The `specsInUse` at that time. A role may have got session pooling between its failure and this look. */
  readonly formerSpecs: readonly PoolerSpec[];
}

/** A failure, and whether the log has left open that a transaction had written: only then is its role moved. */
export type PooledFailure = FailedDeallocate & { readonly mayMove: boolean };

/**
 * One for each role that has transaction pooling. A failure of an unknown session counts too, unless a refused login could have
 * written it: a pause, a renewal and a tight budget all close a server connection with its transaction.
 */
export function pooledFailures(
  snapshot: ClusterSnapshot,
  { failures, backends, sinceMs, formerSpecs }: Sighting,
  nowMs: number,
): readonly PooledFailure[] {
  const lateMs = nowMs - sinceMs;
  const trusted = backends.filter(({ ageMs }) => lateMs < SAME_PID_MS || ageMs >= lateMs);
  const byPid = new Map<number | null, Backend>(trusted.map((each) => [each.pid, each]));
  const specs = [...formerSpecs, ...specsInUse(snapshot)];
  const found = new Map<string | null, PooledFailure>();
  // The last failures before a move are read after it, and belong to the time in the warning.
  const mayFail = (role: string) =>
    specs.some((spec) => modeOf(spec, role) === "transaction") ||
    failedDeallocates(snapshot.state).some((each) => each.role === role);
  for (const { pid, statement, needsSession, mayBeHarmless } of failures) {
    const backend = byPid.get(pid);
    const role = backend?.role ?? null;
    const mayMove = !mayBeHarmless || found.get(role)?.mayMove === true;
    if (backend === undefined ? !needsSession : backend.isPooled && mayFail(backend.role))
      found.set(role, { role, statement, sinceMs, untilMs: nowMs, mayMove });
  }
  return [...found.values()];
}

export type Hindrance = "mode-chosen" | "name-unwritable";

/** Why guacamole does not move the role, however few clients it has. Null: it may. */
export function hindranceOf(spec: ClusterSpec, role: string): Hindrance | null {
  if (isModeChosen(byLoginOf(spec), role)) return "mode-chosen";
  return new RegExp(WRITABLE_NAME).test(role) ? null : "name-unwritable";
}

/**
 * Whether each of the role's clients can have a server connection of its own. Once they were too many, a quiet moment moves nobody.
 *
 * @param pools of all hosts that have answered.
 * @returns why not. Null: they can, or no pooler has counted, and waiting for that would cost commits.
 */
export function excessOf(
  snapshot: ClusterSnapshot,
  role: string,
  pools: readonly Pool[],
): NonNullable<FailedDeallocate["excess"]> | null {
  const { state } = snapshot;
  const own = pools.filter((pool) => roleOfLogin(state.spec, pool.role) === roleOfLogin(state.spec, role));
  const sum = (of: (pool: Pool) => number) => own.reduce((total, pool) => total + of(pool), 0);
  const before = failedDeallocates(state).find((each) => each.role === role)?.excess?.clients ?? 0;
  const clients = Math.max(
    1,
    before,
    sum((pool) => pool.activeClients + pool.waitingClients),
  );
  const poolers = state.members.flatMap(({ id }) => statusOf(snapshot, id)?.pooler ?? []);
  const use = budgetUseOf(poolers);
  const held = sum((pool) => pool.activeServers + pool.idleServers);
  if (use === null || sessionsFit(use, clients, held)) return null;
  return { clients, room: Math.max(0, use.available - Math.max(0, use.used - held)) };
}
