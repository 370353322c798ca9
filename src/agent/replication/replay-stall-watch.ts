/**
 * Notices that a standby's replay makes no progress, and has the supervisor inspect its WAL files for the
 * cause.
 */
import type { Clock } from "../../base/clock.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import type { LastingObstacle, ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";

/**
 * How long replay must make no progress before the files are inspected, and the interval between two
 * inspections.
 */
const INSPECT_AFTER_MS = 500;

/**
 * Asks the supervisor for the obstacle to replay. Resolves to null if there is none, and to undefined if the
 * supervisor has not answered.
 */
export type FindObstacle = () => Promise<ReplayObstacle | null | undefined>;

/** What is known about one server while its replay stays at one LSN. */
interface ReplayStall {
  /** The server instance and its replay LSN, as one text. */
  readonly place: string;
  inspectedAtMs: number;
  /**
   * True if the files were inspected after a pledge (the standby's record that it accepts no more WAL from
   * the old primary) had ended the stream.
   */
  isInspectedAfterPledge: boolean;
  /** When a failover was first seen to wait for this replay. */
  awaitedSinceMs?: number;
  found: { readonly obstacle: ReplayObstacle; readonly sinceMs: number } | null;
}

export class ReplayStallWatch {
  readonly #clock: Clock;
  #stall: ReplayStall | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Checks whether the replay that was last observed has made no progress for a while since a failover began
   * to wait for it. The time before is not counted, because a pause or a query that blocks the replay is
   * ended only then.
   */
  hasStalledSinceAwaited(isAwaited: boolean): boolean {
    if (this.#stall === null) return false;
    const nowMs = this.#clock.nowMs();
    if (isAwaited) this.#stall.awaitedSinceMs ??= nowMs;
    return nowMs - (this.#stall.awaitedSinceMs ?? nowMs) >= INSPECT_AFTER_MS;
  }

  /**
   * Records an observation of the server that `instance` identifies.
   *
   * @param isPledged true if a failover is about to rely on the standby's position, so that its files are
   * inspected at once.
   * @returns the obstacle, or null if none is known.
   */
  async note(
    { replayedLsn, receivedLsn, walReceiver }: StandbyStatus,
    instance: string | null,
    isPledged: boolean,
    findObstacle: FindObstacle,
  ): Promise<LastingObstacle | null> {
    const nowMs = this.#clock.nowMs();
    // The files of a pledged standby without a WAL receiver do not change, so one inspection is enough.
    const areFilesFinal = isPledged && walReceiver === null;
    const positionKey = `${instance} ${replayedLsn}`;
    const isCaughtUp = receivedLsn <= replayedLsn;
    const isIdle = isCaughtUp && walReceiver?.status === "streaming";
    if (this.#stall?.place !== positionKey || isIdle)
      this.#stall = { place: positionKey, inspectedAtMs: nowMs, isInspectedAfterPledge: false, found: null };
    const stall = this.#stall;
    if (
      areFilesFinal
        ? !stall.isInspectedAfterPledge && !isCaughtUp
        : nowMs - stall.inspectedAtMs >= INSPECT_AFTER_MS
    ) {
      const obstacle = await findObstacle();
      stall.inspectedAtMs = this.#clock.nowMs();
      stall.isInspectedAfterPledge = areFilesFinal && obstacle !== undefined;
      if (obstacle !== undefined && obstacle?.kind !== stall.found?.obstacle.kind)
        stall.found = obstacle && { obstacle, sinceMs: nowMs };
    }
    const { found } = stall;
    return found && { ...found.obstacle, forMs: nowMs - found.sinceMs };
  }
}
