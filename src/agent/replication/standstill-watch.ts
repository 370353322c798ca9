/** Notices that a standby's replay stands still, and has the supervisor look into its WAL files for the cause. */
import type { Clock } from "../../base/clock.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import type { LastingObstacle, ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";

/** Replay stands still for this long before the files are read, and as long passes between two readings. */
const STILL_MS = 500;

/** Resolves to undefined if the supervisor has not answered. */
export type FindObstacle = () => Promise<ReplayObstacle | null | undefined>;

/** What is known of one server while it stays at one position. */
interface Standstill {
  readonly place: string;
  readAtMs: number;
  /** The files were read after a pledge had ended the stream. */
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
   * Adds a look at the server that `instance` names.
   *
   * @param isPledged a failover is about to rely on the standby's position, so its files are read at once.
   * @returns null if no obstacle is known.
   */
  async note(
    { replayedLsn, receivedLsn, walReceiver }: StandbyStatus,
    instance: string | null,
    isPledged: boolean,
    find: FindObstacle,
  ): Promise<LastingObstacle | null> {
    const nowMs = this.#clock.nowMs();
    // The files of a pledged standby do not change any more, so one reading holds.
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
