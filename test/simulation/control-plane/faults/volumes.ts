/**
 * Hosts have two disks. The one with PostgreSQL's data and the supervisor's files comes late or from a snapshot, while the one with the Raft
 * log is as it was. Such data must not count (F12), and must stay until an operator decides (F7).
 */

import { whyMemberDataUnknown } from "../../../../src/cluster/failover/known-data.ts";
import { commitRulesOf } from "../../../../src/cluster/safety/epoch-state.ts";
import { epochOfTimeline } from "../../../../src/cluster/safety/timelines.ts";
import { memberById } from "../../../../src/cluster/state.ts";
import { areEnoughPledged } from "../../../../src/decision/safety/quorum.ts";
import type { Group } from "../group.ts";
import type { Host } from "../host.ts";
import type { Volume } from "../model-supervisor.ts";
import type { World } from "../world.ts";

const SNAPSHOT_SHARE = 0.02;
const YOUNG_MS = 3_000;
const LATE_MS_MAX = 12_000;
/** So long a supervisor may take to notice that its directory is covered. */
const COVERED_MS_MAX = 3_000;
const THINKING_MS_MAX = 15_000;
const ASKED = "somebody gives up data that was set back";

interface Power {
  powerOff(host: Host): void;
  boot(host: Host): void;
}

export class Volumes {
  readonly #world: World;
  readonly #group: Group;
  readonly #power: Power;
  /** Oldest first. */
  readonly #snapshots = new Map<Host, readonly Volume[]>();
  readonly #planned = new Map<Host, "late" | "set-back" | "young">();
  /** The right volume of a host that has another, and when somebody looks after it. */
  readonly #away = new Map<Host, { readonly volume: Volume; readonly isLate: boolean; atMs: number }>();
  #last: { readonly epoch: number; readonly atMs: number } | "over" | null = null;

  constructor(world: World, group: Group, power: Power) {
    this.#world = world;
    this.#group = group;
    this.#power = power;
  }

  /** The host goes down, often with the primary's, and comes back without the right volume. */
  make(host: Host): void {
    const { chance, hosts, latest } = this.#world;
    if (!host.isUp || !this.#isInOrder(host)) return;
    this.#planned.set(host, chance.is(0.4) ? "late" : "set-back");
    this.#power.powerOff(host);
    const primary = hosts.find(({ id }) => id === latest.reign?.primaryId);
    if (primary !== undefined && chance.is(0.5)) this.#power.powerOff(primary);
  }

  /** The last power cut of a history about volumes is still to come. */
  get isUnderWay(): boolean {
    return this.#world.theme === "volumes" && this.#last !== "over";
  }

  /**
   * All hosts lose power, and the primary's volume comes from a snapshot that no note exposes. Only its standbys can, so this happens last:
   * all of them come back.
   */
  #end(): void {
    const { hosts, latest, nowMs } = this.#world;
    const { reign } = latest;
    const primary = hosts.find(({ id }) => id === reign?.primaryId);
    if (reign === null || primary === undefined || this.#last === "over") return;
    if (reign.fence !== null || this.#away.size > 0 || this.#planned.size > 0) return;
    if (commitRulesOf(reign).some(({ k }) => k === 0) || !hosts.every((host) => this.#isInOrder(host))) {
      this.#last = "over";
    } else if (this.#last?.epoch !== reign.epoch) {
      if (primary.postgres.kind !== "primary" || reign.lineage === null) return;
      this.#snapshots.set(primary, [primary.supervisor.volume()]);
      this.#last = { epoch: reign.epoch, atMs: nowMs + YOUNG_MS };
    } else if (nowMs >= this.#last.atMs) {
      this.#last = "over";
      this.#planned.set(primary, "young");
      for (const host of hosts) this.#power.powerOff(host);
      for (const host of hosts) this.#power.boot(host);
    }
  }

  /** A host gets power. */
  boot(host: Host): void {
    const kind = this.#planned.get(host);
    this.#planned.delete(host);
    if (kind === undefined || !this.#isInOrder(host)) return;
    const { chance, nowMs } = this.#world;
    const all = this.#snapshots.get(host) ?? [];
    const snapshots = all.slice(0, Math.max(1, all.length - chance.below(3)));
    const other =
      kind === "late" ? null : snapshots.findLast((each) => kind === "young" || this.#isExposed(host, each));
    if (other === undefined) return;
    const atMs = nowMs + chance.share() * (kind === "late" ? LATE_MS_MAX : THINKING_MS_MAX);
    this.#away.set(host, { volume: host.supervisor.volume(), isLate: kind === "late", atMs });
    host.supervisor.mount(other);
    host.supervisor.otherVolume = kind === "young" ? "unnoticed" : "noticed";
    this.#world.note(`${host.name}'s volume ${kind === "late" ? "is late" : "comes from a snapshot"}`);
  }

  run(): void {
    const { hosts, chance, theme, isHealed } = this.#world;
    if (theme !== "volumes") return;
    if (isHealed) this.#end();
    const host = chance.pick(hosts);
    if (!isHealed && chance.is(SNAPSHOT_SHARE) && this.#isInOrder(host))
      this.#snapshots.set(host, [...(this.#snapshots.get(host) ?? []), host.supervisor.volume()]);
    for (const [host, away] of this.#away) {
      if (host.supervisor.otherVolume === null) this.#away.delete(host);
      else if (this.#world.nowMs >= away.atMs) this.#lookAfter(host, away);
    }
  }

  #lookAfter(host: Host, away: { readonly volume: Volume; readonly isLate: boolean; atMs: number }): void {
    const { chance, nowMs, latest } = this.#world;
    const { postgres, supervisor } = host;
    if (away.isLate && postgres.kind === "absent" && !supervisor.isBusy) {
      // The supervisor has read its promises before.
      postgres.mount(away.volume.data);
      this.#world.note(`${host.name}'s volume is mounted`);
      away.atMs = nowMs + chance.share() * COVERED_MS_MAX;
      return;
    }
    away.atMs = nowMs + chance.share() * THINKING_MS_MAX;
    const isUnnoticed = supervisor.otherVolume === "unnoticed";
    if (isUnnoticed ? !this.#isIndispensable(host) : !away.isLate && chance.is(0.4)) {
      const isAsked = !isUnnoticed || host.process?.reason === "restored";
      const reinit = {
        kind: "reinitialize-member",
        memberId: host.id,
        operationId: this.#world.newOperationId(),
      } as const;
      if (isAsked && this.#group.isLed && latest.reign?.primaryId !== host.id)
        this.#group.agree(reinit, ASKED);
      return;
    }
    this.#power.powerOff(host);
    supervisor.mount(away.volume);
    supervisor.otherVolume = null;
    this.#world.note(`${host.name} has the right volume again`);
  }

  /**
   * The primary's data was found unknown, and its standbys cannot end the epoch however long they take: one that was rewound does not start
   * without a primary, and others may still lack what the epoch began with. To wait is right then (F1, F12), so somebody fetches the volume.
   */
  #isIndispensable(host: Host): boolean {
    const { latest: state, hosts, leader } = this.#world;
    const { reign } = state;
    if (reign?.primaryId !== host.id || reign.fence === null) return false;
    const seen = leader.process?.board.observations(0) ?? [];
    const observations = new Map(seen.map((each) => [each.status.memberId, each]));
    if (whyMemberDataUnknown({ state, observations }, host.id) === null) return false;
    const able = hosts.filter((each) => each !== host && each.postgres.consistentAt === null);
    const last = (reign.appointedAt?.lsn ?? 0) - 1;
    const hasBeginning = able.some(({ postgres }) => postgres.wal[last] === host.postgres.wal[last]);
    return !areEnoughPledged(reign, new Set(able.map(({ id }) => id)), true, hasBeginning);
  }

  #isInOrder({ id, postgres, supervisor }: Host): boolean {
    const isWhole = supervisor.needsClone === null && supervisor.otherVolume === null && !supervisor.isBusy;
    return isWhole && postgres.kind !== "absent" && memberById(this.#world.latest, id)?.data === "ready";
  }

  /** It is older than a note that the host knows of. */
  #isExposed(host: Host, { data, promises }: Volume): boolean {
    const noted = memberById(this.#world.knownTo(host), host.id)?.noted;
    if (noted === undefined || noted.dataId !== memberById(this.#world.latest, host.id)?.noted?.dataId)
      return false;
    if (promises.dataId !== noted.dataId)
      return promises.dataId !== undefined && !promises.formerDataIds?.includes(noted.dataId);
    const epoch = epochOfTimeline(promises, data.newestHistory as never);
    return (
      epoch < noted.position.epoch || (epoch === noted.position.epoch && data.wal.length < noted.position.lsn)
    );
  }
}
