/**
 * What people do: change durability, pause failovers, end a reign, hand over now or later, take a loss, build a member anew,
 * replace one.
 */
import type { MemberId, TimelineId } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { whyDelaysAreRefused } from "../../../../src/cluster/replication/delays.ts";
import { whyUpstreamsAreRefused } from "../../../../src/cluster/replication/upstreams.ts";
import type { EpochState } from "../../../../src/cluster/safety/epoch-state.ts";
import { DEFAULT_QUORUM, type Durability } from "../../../../src/cluster/spec/spec.ts";
import { isNeededByEpoch } from "../../../../src/cluster/state.ts";
import { member } from "../../../support/situation.ts";
import type { Group } from "../group.ts";
import type { Host } from "../host.ts";
import { admitted } from "../model-certificates.ts";
import { TOOL } from "../model-slots.ts";
import { CASCADES, type World } from "../world.ts";

const ASKED = "somebody asked";
const TOKEN_MS = 1_000;
const SCHEDULED_MS_MAX = 6_000;
/** For so long a loss stays taken. */
const TAKEN_MS = 5_000;

export class People {
  readonly #world: World;
  readonly #group: Group;
  readonly #startMember: (host: Host) => void;

  constructor(world: World, group: Group, startMember: (host: Host) => void) {
    this.#world = world;
    this.#group = group;
    this.#startMember = startMember;
  }

  /** One of what people do, each as often as it comes up. */
  operate(): void {
    const { chance, latest, theme } = this.#world;
    const { reign } = latest;
    if (!this.#group.isLed || reign === null) return;
    const dice = theme === "backups" && chance.is(0.7) ? 1 : chance.share();
    if (dice < 0.08) this.restart(0.8);
    else if (dice < (theme === "cohorts" ? 0.8 : 0.4) && theme !== "leased") this.#changeDurability();
    else if (dice < 0.5) this.pauseOrResume();
    else if (dice < 0.85) this.#changePrimary(reign);
    else if (dice < 0.93) this.#acceptLoss(reign);
    else {
      const { id } = chance.pick(latest.members);
      const operationId = this.#world.newOperationId();
      this.#group.agree({ kind: "reinitialize-member", memberId: id, operationId }, ASKED);
    }
  }

  /** PostgreSQL on a member is stopped for a while, or is to run again. */
  stopOrStart(): void {
    const { chance, latest } = this.#world;
    if (!this.#group.isLed) return;
    const { id: memberId, stopped } = chance.pick(latest.members);
    const operationId = this.#world.newOperationId();
    if (stopped !== undefined) this.#group.agree({ kind: "start-member", memberId, operationId }, ASKED);
    else {
      const host = chance.is(0.5) ? { isHostAway: true as const } : {};
      this.#group.agree({ kind: "stop-member", memberId, operationId, ...host }, ASKED);
    }
  }

  /** The slots for the backup tool and for members are no longer declared, or are again. */
  declareSlot(): void {
    const { spec, generation } = this.#world.latest;
    if (!this.#group.isLed) return;
    const { replication, ...others } = spec;
    const changed =
      replication === undefined ? { ...others, replication: { slots: [TOOL], memberSlots: true } } : others;
    this.#group.agree({ kind: "change-spec", generation, spec: changed }, ASKED);
  }

  /** Members follow others than before, and another one replays late, or none. */
  changeUpstreams(): void {
    const { chance, latest } = this.#world;
    const { spec, generation, members } = latest;
    if (!this.#group.isLed) return;
    const upstreams = chance.pick(CASCADES);
    const delays = chance.is(0.5) ? { [chance.pick(members).name]: { ms: 3_600_000 } } : {};
    const state = { ...latest, spec: { ...spec, replication: { upstreams, delays } } };
    if (whyUpstreamsAreRefused(state, upstreams) !== null || whyDelaysAreRefused(latest, state.spec) !== null)
      return;
    this.#group.agree({ kind: "change-spec", generation, spec: state.spec }, ASKED);
  }

  #changeDurability(): void {
    const { chance, latest } = this.#world;
    const { spec, generation } = latest;
    const quorum = { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "block" } as const;
    const durability = chance.pick<Durability>([
      { mode: "async", maxLagBytes: chance.is(0.5) ? 5 : 1_000_000 },
      { mode: "async", maxLagBytes: 1_000_000 },
      { ...quorum, onQuorumLoss: "degrade" },
      quorum,
      { ...quorum, staleReads: "refuse", acrossZones: true },
      { ...quorum, synchronousStandbys: 2, onQuorumLoss: "degrade" },
    ]);
    this.#group.agree({ kind: "change-spec", generation, spec: { ...spec, durability } }, ASKED);
  }

  pauseOrResume(): void {
    const isPaused = (this.#world.latest.pauses ?? []).length > 0;
    this.#group.agree(isPaused ? { kind: "resume", reason: null } : { kind: "pause", reason: "work" }, ASKED);
  }

  /** By force, in good order, or later. */
  #changePrimary({ epoch, primaryId }: EpochState): void {
    const { chance, latest, leader } = this.#world;
    const { id } = chance.pick(latest.members);
    const operationId = this.#world.newOperationId();
    const dice = chance.share();
    if (dice < 0.4) this.#group.agree({ kind: "fence", epoch, reason: "operator", preferredId: id }, ASKED);
    else if (dice < 0.8)
      this.#group.agree({ kind: "begin-switchover", targetId: id, operationId, epoch }, ASKED);
    else if (latest.scheduledSwitchover != null && chance.is(0.5)) {
      const scheduleId = latest.scheduledSwitchover.id;
      this.#group.agree({ kind: "cancel-switchover", scheduleId, reason: null }, ASKED);
    } else {
      const targetId = chance.is(0.5) ? id : null;
      const dueAtMs = this.#world.wallMs(leader) + chance.below(SCHEDULED_MS_MAX);
      const scheduleId = operationId;
      this.#group.agree({ kind: "schedule-switchover", scheduleId, primaryId, targetId, dueAtMs }, ASKED);
    }
  }

  /** Somebody takes the loss of what a member lacks, as it was shown a moment ago. */
  #acceptLoss({ epoch, primaryId }: EpochState): void {
    const world = this.#world;
    const host = world.chance.pick(world.hosts);
    if (host.id === primaryId || !host.postgres.isOpen) return;
    const position = { timeline: host.postgres.timeline as TimelineId, lsn: host.postgres.wal.length as Lsn };
    const expiresAtMs = world.wallMs(world.leader) + TAKEN_MS;
    this.#group.agree({ kind: "accept-loss", epoch, memberId: host.id, position, expiresAtMs }, ASKED);
  }

  /** PostgreSQL is started again on this share of the members; or what was begun is held, let go on or ended. */
  restart(share: number): void {
    const { chance, latest, hosts } = this.#world;
    const operationId = this.#world.newOperationId();
    if (latest.restart != null) {
      if (chance.is(0.6)) return;
      const wish = chance.pick(["pause", "resume", "cancel"] as const);
      this.#group.agree({ kind: "steer-restart", operationId: latest.restart.operationId, wish }, ASKED);
      return;
    }
    const targets = hosts.flatMap(({ id: memberId, postgres }) =>
      postgres.isRunning && chance.is(share) ? [{ memberId, instance: `${postgres.server}-0` }] : [],
    );
    const plan = {
      strategy: chance.pick(["auto", "in-place", "in-place", "switchover"] as const),
      isPendingOnly: false,
      mayStall: chance.is(0.5),
      timeoutMs: 5_000,
    };
    this.#group.agree({ kind: "plan-restart", operationId, targets, ...plan }, ASKED);
  }

  /** Somebody raises a limit that needs a restart, and leaves that to a window that opens every few seconds. */
  leaveToWindow(): void {
    const { latest, hosts } = this.#world;
    for (const { postgres } of hosts) postgres.maxConnections.wanted += 10;
    const spec = {
      ...latest.spec,
      maintenance: { schedule: "every 4s", durationMs: 3_000, restartPending: true },
    };
    if (this.#group.isLed)
      this.#group.agree({ kind: "change-spec", generation: latest.generation, spec }, ASKED);
  }

  /** Somebody wants the primary in this zone, and back there after two seconds. */
  preferZone(preferredZone: string, isAcrossZones: boolean): void {
    const { spec, generation } = this.#world.latest;
    const durability = { ...DEFAULT_QUORUM, ...(isAcrossZones ? { acrossZones: true as const } : {}) };
    const wanted = { ...spec, durability, placement: { preferredZone, returnAfterMs: 2_000 } };
    if (this.#group.isLed) this.#group.agree({ kind: "change-spec", generation, spec: wanted }, ASKED);
  }

  /** Somebody ends the reign in favour of a member that stands outside every rule. */
  nameOutsider(): void {
    const { latest } = this.#world;
    const { reign, members } = latest;
    const outsider = members.find((each) => !isNeededByEpoch(latest, each.id) && !each.isLeaving);
    if (reign === null || outsider === undefined || !this.#group.isLed) return;
    const named = { reason: "operator", preferredId: outsider.id };
    this.#group.agree({ kind: "fence", epoch: reign.epoch, ...named }, ASKED);
  }

  /** Being wrong about a healthy primary may cost a failover, but never data. */
  suspectNeedlessly(): void {
    const { latest } = this.#world;
    const { reign } = latest;
    if (reign === null || reign.fence !== null || !this.#group.isLed) return;
    this.#group.agree(
      { kind: "fence", epoch: reign.epoch, reason: "needless", preferredId: null },
      "needless suspicion",
    );
  }

  /** Somebody says that a new machine takes a member's name and place. The old one may be in the best of health. */
  replace(wanted?: MemberId): void {
    const world = this.#world;
    const { latest, leader } = world;
    const replaceable = latest.members.filter(
      ({ id }) => id !== latest.reign?.primaryId && (wanted === undefined || id === wanted),
    );
    const isBusy = latest.members.some(({ isLeaving }) => isLeaving);
    if (replaceable.length === 0 || isBusy || !this.#group.isLed) return;
    const old = world.chance.pick(replaceable);
    const host = world.addHost();
    const tokenId = `token-${host.name}`;
    const before = world.states.length;
    const expiresAtMs = world.wallMs(leader) + TOKEN_MS;
    const made = { tokenId, secretHash: "", expiresAtMs, replaces: old.id };
    this.#group.agree({ kind: "create-join-token", ...made }, ASKED);
    const joiner = { ...member(host.name, { data: "none" }), name: old.name };
    this.#group.agree({ kind: "add-member", member: joiner, joinTokenId: tokenId }, ASKED);
    if (world.states.length < before + 2) world.removeHost(host);
    else {
      host.certificates = admitted(world.latest);
      this.#startMember(host);
    }
  }

  /** Somebody has the cluster's authority replaced; or holds what was begun, lets it go on or ends it. */
  turnAuthority(): void {
    const { chance, latest, leader } = this.#world;
    if (!this.#group.isLed) return;
    const { authority: present, authorityChange } = latest;
    if (authorityChange != null) {
      const wish = chance.pick(["hold", "resume", "cancel"] as const);
      this.#group.agree({ kind: "steer-authority", operationId: authorityChange.operationId, wish }, ASKED);
      return;
    }
    const operationId = this.#world.newOperationId();
    const next = `authority of ${operationId}`;
    this.#group.agree(
      {
        kind: "replace-authority",
        operationId,
        memberId: leader.id,
        presentPem: present.certificatePem,
        presentFingerprint: present.certificatePem,
        authority: { certificatePem: next, privateKeyPem: "" },
        fingerprint: next,
        isHeld: chance.is(0.1),
      },
      ASKED,
    );
  }
}
