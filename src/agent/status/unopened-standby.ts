/**
 * Determines the status of a standby on which its member cannot get a session: the server does not accept
 * connections yet, a catalog is locked, or every login is refused.
 *
 * Such a condition may last until a primary writes more WAL, so a failover must not depend on a session.
 * Everything that a failover needs to know about the standby is therefore derived from the files and
 * processes that the supervisor sees (`roadmap/0002-failover.md`).
 */
import { LSN_ZERO, type Lsn } from "../../base/lsn.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import type { ProbedStatus } from "../../cluster/probed-server.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";
import type { ProbePort } from "../ports.ts";

/**
 * The timeout of the background login. It is long so that such logins are rare, because a login that waits
 * for a lock occupies a connection until it gets the lock.
 */
const LOGIN_MS_MAX = 10_000;

/**
 * Asks the supervisor for a new report that includes the end of the WAL, which is searched from `knownLsn`.
 * Resolves to null if the supervisor does not answer, or if the server has been restarted or promoted
 * meanwhile.
 */
export type ReadWalEnd = (knownLsn: Lsn) => Promise<SupervisorReport | null>;

export class SessionlessStandbyObserver {
  readonly #onAnswer: () => void;
  #instance: string | null = null;
  /**
   * The last replay position that was observed. Null until this server instance has been seen to have
   * replayed all the WAL that it had at its start.
   */
  #replayedLsn: Lsn | null = null;
  /** The result of the probe that got no answer. Null if the server is not known to be unresponsive. */
  #unresponsiveStatus: ProbedStatus | null = null;
  #isProbingInBackground = false;

  /** @param onAnswer is called when an unresponsive server answers again. */
  constructor(onAnswer: () => void) {
    this.#onAnswer = onAnswer;
  }

  /**
   * Records the replay position in `postgres`, if that is the status of the server instance that was probed
   * last.
   */
  recordReplay(postgres: PostgresStatus, instance: string | null): void {
    if (postgres.kind !== "standby" || postgres.isReplayingOwnWal === true || instance !== this.#instance)
      return;
    this.#replayedLsn = postgres.replayedLsn;
  }

  /**
   * Probes the standby by SQL. Once the standby has failed to answer, this returns the unresponsive status at
   * once and retries in the background, so that no step of a failover waits for a login.
   */
  async probeStatus(
    probe: ProbePort,
    deadlineMs: number,
    instance: string | null,
    isIdle = false,
  ): Promise<ProbedStatus> {
    if (instance !== this.#instance)
      [this.#instance, this.#replayedLsn, this.#unresponsiveStatus] = [instance, null, null];
    const status = this.#unresponsiveStatus ?? (await probe.readStatus(deadlineMs, instance, isIdle));
    if (status.kind !== "unresponsive") return status;
    this.#unresponsiveStatus = status;
    if (this.#isProbingInBackground) return status;
    this.#isProbingInBackground = true;
    // The background probe may have read its answer before a pledge. So the answer is discarded, and only
    // lets the next iteration probe again.
    void probe.readStatus(LOGIN_MS_MAX, instance).then(({ kind }) => {
      this.#isProbingInBackground = false;
      if (kind === "unresponsive") return;
      this.#unresponsiveStatus = null;
      this.#onAnswer();
    });
    return status;
  }

  /**
   * Derives the standby's status from the supervisor's report and the WAL files.
   *
   * @param report includes the server's processes. It must be older than the reading of the files: a WAL
   * receiver that had already exited cannot add WAL to them.
   * @returns null if the standby could not be promoted now, or if that is unknown.
   */
  async readFromFiles(
    { replay, postmaster }: SupervisorReport,
    readWalEnd: ReadWalEnd,
  ): Promise<StandbyStatus | null> {
    const walReceiver = postmaster?.walReceiver;
    if (replay === undefined || replay.isLate || walReceiver === undefined) return null;
    // PostgreSQL starts a WAL receiver only after it has replayed all the WAL on its disk.
    if (this.#replayedLsn === null && walReceiver === null && !replay.isWaiting) return null;
    const hasReplayedOwnWal = this.#replayedLsn !== null || walReceiver !== null;
    const knownLsn = Math.max(
      this.#replayedLsn ?? 0,
      (hasReplayedOwnWal ? replay.segmentLsn : null) ?? LSN_ZERO,
    ) as Lsn;
    const endReport = await readWalEnd(knownLsn);
    if (endReport?.walEnd === undefined || endReport.dataDirectory.kind !== "present") return null;
    const { systemIdentifier, consistentAt } = endReport.dataDirectory;
    const { timeline, lsn } = endReport.walEnd;
    if (consistentAt == null || lsn < consistentAt.lsn) return null;
    // The startup process closes its segment when it runs out of WAL. If it sleeps with a segment open,
    // replay is waiting for a query, or is paused.
    const isHeldUp = walReceiver === null && replay.isAsleep && replay.segmentLsn !== null;
    const replayedLsn = replay.isWaiting && !isHeldUp ? lsn : (Math.min(knownLsn, lsn) as Lsn);
    const position = { timeline, receivedLsn: lsn, replayedLsn };
    const standby: StandbyStatus = {
      kind: "standby",
      systemIdentifier,
      ...position,
      walReceiver,
      ...(isHeldUp ? { isHeldUp } : {}),
    };
    // Records beyond a gap may have been acknowledged.
    const beyond = walReceiver === null ? endReport.walBeyondGap : undefined;
    return beyond === undefined ? standby : { ...standby, receivedLsn: beyond.endLsn, damagedAtLsn: lsn };
  }
}
