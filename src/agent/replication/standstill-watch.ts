/** Notices that a standby's replay stands still, and has the supervisor look into its WAL files for the cause. */
import type { Clock } from "../../base/clock.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import type { LastingObstacle, ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";

/** Replay stands still for this long before the files are read, and as long passes between two readings. */
const STILL_MS = 500;

/** Resolves to undefined if the supervisor has not answered. */
type FindObstacle = () => Promise<ReplayObstacle | null | undefined>;

/** What is known of one server while its replay stays at one position. */
interface Standstill {
  readonly place: string;
  readAtMs: number;
  /** The files were read after a pledge had ended the stream, so they have not changed since. */
  isFinal: boolean;
  found: { readonly kind: ReplayObstacle; readonly sinceMs: number } | null;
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
    standby: StandbyStatus,
    instance: string | null,
    isPledged: boolean,
    find: FindObstacle,
  ): Promise<LastingObstacle | null> {
    const { replayedLsn, receivedLsn, walReceiver } = standby;
    const nowMs = this.#clock.nowMs();
    const place = `${instance} ${replayedLsn}`;
    const isLevel = receivedLsn <= replayedLsn;
    // A level standby that streams is only idle.
    if (this.#standstill?.place !== place || (isLevel && walReceiver?.status === "streaming"))
      this.#standstill = { place, readAtMs: nowMs, isFinal: false, found: null };
    const standstill = this.#standstill;
    const isFinal = isPledged && walReceiver === null;
    const isDue = isFinal ? !standstill.isFinal && !isLevel : nowMs - standstill.readAtMs >= STILL_MS;
    const kind = isDue ? await find() : undefined;
    if (isDue) standstill.readAtMs = this.#clock.nowMs();
    standstill.isFinal = isFinal && (standstill.isFinal || kind !== undefined);
    if (kind !== undefined && kind !== standstill.found?.kind)
      standstill.found = kind === null ? null : { kind, sinceMs: nowMs };
    const { found } = standstill;
    return found === null ? null : { kind: found.kind, forMs: nowMs - found.sinceMs };
  }
}
