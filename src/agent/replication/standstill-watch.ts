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
const STILL_MS = 500;

/**
 * Asks the supervisor for the obstacle to replay. Resolves to null if there is none, and to undefined if the
 * supervisor has not answered.
 */
export type FindObstacle = () => Promise<ReplayObstacle | null | undefined>;

/** What is known about one server while its replay stays at one LSN. */
interface Standstill {
  /** The server instance and its replay LSN, as one text. */
  readonly place: string;
  readAtMs: number;
  /** True if the files were inspected after a pledge had ended the stream. */
  isRead: boolean;
  found: { readonly obstacle: ReplayObstacle; readonly sinceMs: number } | null;
}

export class StandstillWatch {
  readonly #clock: Clock;
  #standstill: Standstill | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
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
    find: FindObstacle,
  ): Promise<LastingObstacle | null> {
    const nowMs = this.#clock.nowMs();
    // The files of a pledged standby without a WAL receiver do not change, so one inspection is enough.
    const isFinal = isPledged && walReceiver === null;
    const place = `${instance} ${replayedLsn}`;
    const isLevel = receivedLsn <= replayedLsn;
    const isIdle = isLevel && walReceiver?.status === "streaming";
    if (this.#standstill?.place !== place || isIdle)
      this.#standstill = { place, readAtMs: nowMs, isRead: false, found: null };
    const standstill = this.#standstill;
    if (isFinal ? !standstill.isRead && !isLevel : nowMs - standstill.readAtMs >= STILL_MS) {
      const obstacle = await find();
      standstill.readAtMs = this.#clock.nowMs();
      standstill.isRead = isFinal && obstacle !== undefined;
      if (obstacle !== undefined && obstacle?.kind !== standstill.found?.obstacle.kind)
        standstill.found = obstacle && { obstacle, sinceMs: nowMs };
    }
    const { found } = standstill;
    return found && { ...found.obstacle, forMs: nowMs - found.sinceMs };
  }
}
