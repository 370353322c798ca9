/** Notices that a standby's replay stands still, and has the supervisor look into its WAL files for the cause. */
import type { Clock } from "../../base/clock.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import type { LastingObstacle, ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { Finding } from "../../supervisor/replication/find-obstacle.ts";

/** Replay stands still for this long before the files are read, and as long passes between two readings. */
const STILL_MS = 500;

/**
 * Resolves to undefined if the supervisor has not answered.
 *
 * @param readsAhead also the WAL that replay has not reached yet is tested, a part at a time.
 */
export type FindObstacle = (fromLsn: Lsn, readsAhead: boolean) => Promise<Finding | undefined>;

export interface Watched {
  /** Null: none is known. */
  readonly obstacle: LastingObstacle | null;
  /** The standby has pledged, and a part of the WAL that it has not replayed is still to be read. */
  readonly isChecking: boolean;
}

/** What is known of one server while it stays at one position. */
interface Standstill {
  readonly place: string;
  readAtMs: number;
  isRead: boolean;
  checkedLsn: Lsn;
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
   */
  async note(
    { replayedLsn, receivedLsn, walReceiver }: StandbyStatus,
    instance: string | null,
    isPledged: boolean,
    find: FindObstacle,
  ): Promise<Watched> {
    const nowMs = this.#clock.nowMs();
    // The files of a pledged standby do not change any more, so one reading holds however far replay gets.
    const isFinal = isPledged && walReceiver === null;
    const place = `${instance} ${isFinal ? `received ${receivedLsn}` : replayedLsn}`;
    const isLevel = receivedLsn <= replayedLsn;
    const isIdle = isLevel && walReceiver?.status === "streaming";
    if (this.#standstill?.place !== place || isIdle)
      this.#standstill = { place, readAtMs: nowMs, isRead: false, checkedLsn: replayedLsn, found: null };
    const standstill = this.#standstill;
    const isDue = isFinal ? !standstill.isRead && !isLevel : nowMs - standstill.readAtMs >= STILL_MS;
    const fromLsn = Math.max(replayedLsn, standstill.checkedLsn) as Lsn;
    const finding = isDue ? await find(fromLsn, isFinal) : undefined;
    if (isDue) standstill.readAtMs = this.#clock.nowMs();
    if (finding !== undefined) {
      const { obstacle, checkedLsn } = finding;
      standstill.isRead = checkedLsn === undefined;
      standstill.checkedLsn = checkedLsn ?? fromLsn;
      if (obstacle?.kind !== standstill.found?.obstacle.kind)
        standstill.found = obstacle === undefined ? null : { obstacle, sinceMs: nowMs };
    }
    const { found } = standstill;
    return {
      obstacle: found && { ...found.obstacle, forMs: nowMs - found.sinceMs },
      isChecking: finding?.checkedLsn !== undefined,
    };
  }
}
