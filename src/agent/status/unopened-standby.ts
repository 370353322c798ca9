/**
 * A standby that gives its member no session: it has not opened, a catalog is locked, or every login is refused. Only a primary may be able to
 * end that, so the supervisor tells from files and processes all that the way to a primary needs (`roadmap/0002-failover.md`).
 */
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { ProbedStatus } from "../../cluster/probed-server.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";
import type { ProbePort } from "../ports.ts";

/** A login that waits for a lock occupies a connection until it gets the lock, so such logins are begun rarely. */
const LOGIN_MS_MAX = 10_000;

/** Looks again, for the end of the WAL. Null: the supervisor does not answer. */
export type ReadEnd = (knownLsn: Lsn) => Promise<SupervisorReport | null>;

export class UnopenedStandby {
  readonly #onAnswer: () => void;
  #instance: string | null = null;
  /** Null: this server was not seen to have replayed all the WAL that it had at its start. */
  #replayedLsn: Lsn | null = null;
  #unanswered: ProbedStatus | null = null;
  #isAsking = false;

  /** `onAnswer` is called when a server answers that did not. */
  constructor(onAnswer: () => void) {
    this.#onAnswer = onAnswer;
  }

  /** Adds what was seen of the server that `instance` names. */
  note(postgres: PostgresStatus, instance: string | null): void {
    if (postgres.kind === "standby" && postgres.isReplayingOwnWal !== true && instance === this.#instance)
      this.#replayedLsn = postgres.replayedLsn;
  }

  /** Asks a standby by SQL. One that gave no answer is waited for beside the loop, so that no step of a failover waits for it. */
  async look(
    probe: ProbePort,
    deadlineMs: number,
    instance: string | null,
    isAtRest = false,
  ): Promise<ProbedStatus> {
    if (instance !== this.#instance)
      [this.#instance, this.#replayedLsn, this.#unanswered] = [instance, null, null];
    const seen = this.#unanswered ?? (await probe.look(deadlineMs, instance, isAtRest));
    if (seen.kind !== "unresponsive") return seen;
    this.#unanswered = seen;
    if (this.#isAsking) return seen;
    this.#isAsking = true;
    // The answer may be older than a pledge, so it only ends the waiting.
    void probe.look(LOGIN_MS_MAX, instance).then(({ kind }) => {
      this.#isAsking = false;
      if (kind === "unresponsive") return;
      this.#unanswered = null;
      this.#onAnswer();
    });
    return seen;
  }

  /**
   * Null: it could not be promoted now, or that is not known.
   *
   * @param report with the server's processes. A WAL receiver that is gone by then adds nothing to the files that are read afterwards.
   */
  async read({ replay, postmaster }: SupervisorReport, readEnd: ReadEnd): Promise<StandbyStatus | null> {
    const walReceiver = postmaster?.walReceiver;
    if (replay === undefined || replay.isLate || walReceiver === undefined) return null;
    // PostgreSQL starts a WAL receiver only when it has replayed all that it has.
    if (this.#replayedLsn === null && walReceiver === null && !replay.isWaiting) return null;
    const isPast = this.#replayedLsn !== null || walReceiver !== null;
    const knownLsn = Math.max(this.#replayedLsn ?? 0, (isPast ? replay.segmentLsn : null) ?? LSN_ZERO) as Lsn;
    const again = await readEnd(knownLsn);
    if (again?.walEnd === undefined || again.dataDirectory.kind !== "present") return null;
    const { systemIdentifier, consistentAt } = again.dataDirectory;
    const { timeline, lsn } = again.walEnd;
    if (consistentAt == null || lsn < consistentAt.lsn) return null;
    // Replay that has run out of WAL closes its segment. One that sleeps with a segment open waits for a query, or is paused.
    const isHeldUp = walReceiver === null && replay.isAsleep && replay.segmentLsn !== null;
    const replayedLsn = replay.isWaiting && !isHeldUp ? lsn : (Math.min(knownLsn, lsn) as Lsn);
    const position = { timeline, receivedLsn: lsn, replayedLsn };
    return { kind: "standby", systemIdentifier, ...position, walReceiver, ...(isHeldUp ? { isHeldUp } : {}) };
  }
}
