/** F37: without consent, a failover loses no more acknowledged WAL than `async` allows, also after `quorum` was asked for. */
import type { Change } from "../../../src/cluster/command.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { MemberProcess } from "./member-process.ts";
import type { WalRecord } from "./model-postgres.ts";
import type { World } from "./world.ts";

export class LossLimit {
  readonly #world: World;
  /** The limit that `async` had last. A change to `quorum` leaves it as it is. */
  #limit: number | null = null;
  /** The highest limit since the fence, because the leader may have decided under any of them. */
  #limitSinceFence = 0;
  /** The primary's WAL that each member process has been told of before the fence. Nobody can count what was written later. */
  readonly #reported = new WeakMap<
    MemberProcess,
    { readonly epoch: number; readonly wal: readonly WalRecord[]; readonly lsn: number }
  >();

  constructor(world: World) {
    this.#world = world;
  }

  /** Notes what the leader has heard of the primary. It is called after every event. */
  observe(): void {
    const { latest, hosts, leader } = this.#world;
    const { reign, spec } = latest;
    if (spec.durability.mode === "async") this.#limit = spec.durability.maxLagBytes;
    if (reign === null || this.#limit === null) return;
    this.#limitSinceFence = Math.max(this.#limit, reign.fence === null ? 0 : this.#limitSinceFence);
    const { process } = leader;
    if (reign.fence !== null || process === null || process.isFrozen || process.isHung || process.isStarved)
      return;
    const { postgres, promises } = process.consensus.observations.get(reign.primaryId)?.status ?? {};
    const wal = hosts.find(({ id }) => id === reign.primaryId)?.postgres.wal;
    if (postgres?.kind === "primary" && promises?.walEpoch === reign.epoch && wal !== undefined)
      this.#reported.set(process, { epoch: reign.epoch, wal, lsn: postgres.writtenLsn });
  }

  /** Judges an appointment that no operator has consented to. `state` is the one before it. */
  check(
    state: ClusterState,
    { memberId }: Extract<Change, { kind: "appoint" }>,
    isAcknowledged: (record: WalRecord) => boolean,
  ): void {
    const { hosts, leader, hadCopies } = this.#world;
    const reported = leader.process === null ? undefined : this.#reported.get(leader.process);
    const successor = hosts.find(({ id }) => id === memberId);
    if (
      reported === undefined ||
      reported.epoch !== state.reign?.epoch ||
      successor === undefined ||
      hadCopies
    )
      return;
    const stored = new Set(successor.postgres.wal);
    const lost = reported.wal
      .slice(0, reported.lsn)
      .filter((each) => isAcknowledged(each) && !stored.has(each));
    if (lost.length > this.#limitSinceFence)
      this.#world.broken(
        "F37",
        `${successor.name} is appointed without ${lost.length} acknowledged records, and the limit is ${this.#limitSinceFence}`,
      );
  }
}
