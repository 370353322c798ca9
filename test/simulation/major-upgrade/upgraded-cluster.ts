/** The control plane of `../control-plane` with its operator, and one fault at one moment. After every event all invariants are checked. */
import { ApiProblem } from "../../../src/api/http/problem.ts";
import { planUpgrade } from "../../../src/api/major-upgrade/plan-upgrade.ts";
import type { LogIndex } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { UpgradePlan } from "../../../src/cluster/major-upgrade/major-upgrade.ts";
import { isWritable } from "../../../src/cluster/safety/writable.ts";
import { type ClusterState, memberById } from "../../../src/cluster/state.ts";
import { isLeasedEpoch } from "../../../src/decision/safety/quorum.ts";
import { clusterState } from "../../support/situation.ts";
import { Faults } from "../control-plane/faults/faults.ts";
import { People } from "../control-plane/faults/people.ts";
import { Group } from "../control-plane/group.ts";
import { endMember, type Host, losePower } from "../control-plane/host.ts";
import { Invariants } from "../control-plane/invariants.ts";
import { HALF_STEP_MS, NEW_MAJOR } from "../control-plane/model-upgrading.ts";
import { afterEvent } from "../control-plane/simulation.ts";
import { firstState, World } from "../control-plane/world.ts";
import { type Case, type Harm, momentAfter, shapeOf, type Victim } from "./cases.ts";
import { Ledger } from "./ledger.ts";
import { misbehave, type PlantedBug } from "./planted-bugs.ts";

/** A fault ends before anybody reacts, or about when they do, or outlasts every wait. Seeds take turns. */
const FAULT_MS: readonly (readonly [from: number, to: number])[] = [
  [0, 1_000],
  [1_000, 7_000],
  [14_000, 18_000],
];
/** A supervisor is there again before a lease that it held can be over. */
const SUPERVISOR_RESTART_MS = 500;
const LOOK_AGAIN_MS = 3_000;
const WAITING_MAX = 20;
const UNSYNCED_MAX = 4;

function stateOf(which: Case): ClusterState {
  const { size, isAsync, last } = shapeOf(which);
  const usual = firstState(0, size, "major");
  const durability = isAsync
    ? ({ mode: "async", maxLagBytes: 1_000_000 } as const)
    : clusterState().spec.durability;
  return {
    ...usual,
    featureLevel: FEATURE_LEVEL,
    spec: { ...usual.spec, durability },
    members: usual.members.map((member, at) =>
      last === "witness" && at === size - 1 ? { ...member, kind: "witness" } : member,
    ),
  };
}

export class UpgradedCluster {
  readonly world: World;
  readonly ledger: Ledger;
  readonly #invariants: Invariants;
  readonly #group: Group;
  readonly #faults: Faults;
  readonly #seed: number;
  readonly #case: Case;
  readonly #bug: PlantedBug | null;
  #plan: UpgradePlan | null = null;
  #fault: "awaited" | "due" | "there" | "over" = "awaited";
  #records = 0;

  constructor(seed: number, which: Case, bug: PlantedBug | null) {
    this.#seed = seed;
    this.#case = which;
    this.#bug = bug;
    const world = new World(seed, stateOf(which), "none", "major");
    this.world = world;
    this.#invariants = new Invariants(world);
    this.ledger = new Ledger(world, this.#invariants);
    this.#group = new Group(world, this.#invariants);
    const people = new People(world, this.#group, (host) => this.#faults.startMember(host));
    this.#faults = new Faults(world, this.#invariants, this.#group, people);
    world.observer = {
      logged: () => {},
      elected: () => {},
      regrouped: () => {},
      acts: (host, action) => this.ledger.acts(host, action),
      applied: ({ change }, { state, outcome }) => {
        if (state === null || !outcome.ok) return;
        this.ledger.agreed(world.latest, state);
        if (this.#fault !== "awaited" || momentAfter(change, state) !== which.moment) return;
        this.#fault = "due";
        // Most steps are short, so the beginning of a moment is hit more often.
        world.later(world.leader, world.chance.share() ** 2 * 2 * HALF_STEP_MS, () => this.#befall());
      },
    };
    for (const host of world.hosts) this.#faults.startMember(host);
  }

  /** The fault is about to come, or lasts. */
  get isHarmed(): boolean {
    return this.#fault === "due" || this.#fault === "there";
  }

  get wasHarmed(): boolean {
    return this.#fault === "over";
  }

  /** A moment passes. */
  step(): void {
    const { world } = this;
    const { chance } = world;
    world.pass(1 + chance.below(30), () => this.#check());
    for (const host of world.hosts) if (host.isUp) this.#runPostgres(host);
    const dice = chance.share();
    if (dice < 0.3) this.#group.heartbeats();
    else if (dice < 0.4 && !this.#group.isLed) this.#group.elect();
    else if (dice > 0.97 && this.#fault === "there" && this.#case.fault === "storm") this.#faults.happen();
    this.#check();
  }

  #check(): void {
    if (this.#bug !== null) misbehave(this.#bug, this);
    this.ledger.check();
    afterEvent(this.world, this.#invariants);
  }

  #runPostgres(host: Host): void {
    const { chance } = this.world;
    const { name, postgres } = host;
    if (postgres.kind === "standby") {
      postgres.replayFurther();
      if (postgres.promotion === "none") postgres.receive(1 + chance.below(6));
      else if (chance.is(0.5)) postgres.promoteFurther();
      return;
    }
    if (postgres.kind !== "primary" || postgres.isFrozen || postgres.isDiskStuck || !chance.is(0.2)) return;
    if (postgres.isReadOnly || postgres.wal.length - postgres.acknowledgedUpTo() > WAITING_MAX) return;
    this.#records += 1;
    const record = { id: this.#records, by: name, server: postgres.server };
    postgres.write(record);
    this.#invariants.wrote(host, record);
  }

  // --- The operator --------------------------------------------------------------------------------------------------

  /** @returns whether there was a leader, and the change was not refused. */
  agree(change: Change): boolean {
    return this.#group.isLed && this.#group.agree(change, "somebody asked");
  }

  /** As the leader's API takes it. @returns false: it is refused now. */
  upgrade(): boolean {
    const { world } = this;
    const { leader, latest: state, lost } = world;
    if (leader.process === null) return false;
    const { raft, appliedIndex, observations } = leader.process.consensus;
    const selfStatus = observations.get(leader.id)?.status ?? null;
    const snapshot = {
      selfId: leader.id,
      selfStatus,
      state,
      raft,
      appliedIndex,
      observations,
      nowMs: world.hostMs(leader),
      nowWallMs: world.wallMs(leader),
    };
    try {
      const planned = planUpgrade(snapshot, { to: NEW_MAJOR, clone: [...lost].map(({ name }) => name) });
      this.#plan = planned.plan;
      return this.agree({ kind: "begin-upgrade", operationId: world.newOperationId(), ...planned });
    } catch (error) {
      if (error instanceof ApiProblem) return false;
      throw error;
    }
  }

  rollBack(): boolean {
    return this.agree({ kind: "begin-rollback", operationId: this.world.newOperationId() });
  }

  /** As `POST /v1/operations/:id/cancel`, whose member may not have seen yet that the primary stops. */
  #cancel(): void {
    const { upgrade, reign, switchover } = this.world.latest;
    if (upgrade == null || reign === null) return;
    const { operationId } = upgrade;
    const why = "somebody cancelled it";
    this.agree(
      switchover?.operationId === operationId && reign.fence === null && !isLeasedEpoch(reign)
        ? { kind: "abort-switchover", operationId, reason: why }
        : { kind: "advance-upgrade", operationId, advance: { to: "undoing", why }, notes: [] },
    );
  }

  /** It stays off until `bringBack`. */
  takeAway(host: Host): void {
    this.world.lost.add(host);
    losePower(host);
  }

  bringBack(): void {
    const { lost } = this.world;
    for (const host of lost) {
      lost.delete(host);
      this.#faults.boot(host);
    }
  }

  // --- The fault -----------------------------------------------------------------------------------------------------

  #befall(): void {
    const { world } = this;
    const { fault } = this.#case;
    const [fromMs, toMs] = FAULT_MS[this.#seed % FAULT_MS.length] ?? [0, 0];
    const lastsMs = fromMs + world.chance.share() * (toMs - fromMs);
    this.#fault = "there";
    world.note(`FAULT: ${fault}, for ${Math.round(lastsMs)} ms`);
    if (fault === "cancel" || fault === "rollback") {
      if (fault === "cancel") this.#cancel();
      else this.rollBack();
      this.#fault = "over";
      return;
    }
    if (fault === "storm") this.ledger.isStormy = true;
    else if (fault === "all-power-cut") for (const host of world.hosts) this.#harm("power-cut", host);
    else {
      const [harm, victim] = fault.split(" ") as [Harm, Victim];
      this.#harm(harm, this.#hostOf(victim));
    }
    this.#endFault(world.nowMs + lastsMs, Math.min(lastsMs, LOOK_AGAIN_MS));
  }

  /** At its time, or when the cluster has got over it, since more of the same shows nothing. */
  #endFault(untilMs: number, afterMs: number): void {
    const { world } = this;
    world.later(world.leader, afterMs, () => {
      const isOver =
        world.latest.upgrade == null && this.ledger.waitedMs < LOOK_AGAIN_MS / 10 && !this.ledger.isStormy;
      if (!isOver && world.nowMs + 1 < untilMs)
        return this.#endFault(untilMs, Math.min(untilMs - world.nowMs, LOOK_AGAIN_MS));
      this.#faults.end();
      this.#fault = "over";
    });
  }

  /** By their parts in the plan. */
  #hostOf(victim: Victim): Host {
    const { hosts, leader } = this.world;
    const { primaryId, keeps, standbyIds = [] } = this.#plan ?? {};
    const standby = standbyIds.find((id) => id !== keeps?.memberId);
    const ids = { primary: primaryId, standby, kept: keeps?.memberId, leader: leader.id };
    const host = hosts.find(({ id }) => id === ids[victim]);
    if (host === undefined) throw new Error(`the plan has no ${victim}`);
    return host;
  }

  #harm(harm: Harm, host: Host): void {
    const { world } = this;
    const { supervisor, name } = host;
    world.note(`${name}: ${harm}`);
    switch (harm) {
      case "power-cut":
        // How far it had got with what is agreed is synced with what comes next only.
        host.known = Math.max(0, host.known - world.chance.below(UNSYNCED_MAX)) as LogIndex;
        losePower(host);
        return;
      case "member-killed":
        endMember(host);
        return;
      case "supervisor-killed":
        supervisor.end();
        if (supervisor.lease === null) return;
        world.later(host, world.chance.share() * SUPERVISOR_RESTART_MS, () => {
          if (!supervisor.isRunning) supervisor.begin();
        });
        return;
      case "cut-off":
        for (const other of world.hosts.filter((each) => each !== host)) {
          world.network.cut(name, other.name);
          world.network.cut(other.name, name);
        }
    }
  }

  // --- How it is -----------------------------------------------------------------------------------------------------

  /** The appointed host, if load balancers are told that it accepts writes. */
  get writer(): Host | null {
    const { hosts, latest } = this.world;
    const host = hosts.find(({ id }) => id === latest.reign?.primaryId);
    const own = host?.process?.consensus.observations.get(host.id)?.status.postgres;
    if (host?.postgres.kind !== "primary" || own === undefined) return null;
    return host.supervisor.promises.walEpoch === latest.reign?.epoch && isWritable(latest, host.id, own)
      ? host
      : null;
  }

  /** No operation runs, one server accepts writes, the others stream from it, and only the way back is left of an upgrade. */
  isWhole(): boolean {
    const { hosts, latest, lost } = this.world;
    // The rebuild of a lost member waits for it.
    const running = latest.operations.filter(({ status }) => status === "running");
    const isBusy = running.some(({ memberId }) => ![...lost].some(({ id }) => id === memberId));
    if (latest.upgrade != null || isBusy) return false;
    const primary = this.writer?.postgres;
    if (primary?.system !== latest.systemIdentifier) return false;
    return hosts.every((host) => {
      const { id, postgres, upgrading, supervisor } = host;
      const member = memberById(latest, id);
      if (member?.kind !== "data" || lost.has(host)) return true;
      if (id === latest.wayBack?.memberId) return postgres.system === latest.wayBack.systemIdentifier;
      const isClean = upgrading?.report === null && postgres.corruption === null && member.data === "ready";
      const isFollowing =
        postgres.isReceivingFrom(primary) && supervisor.promises.walEpoch === latest.reign?.epoch;
      return isClean && (postgres === primary || isFollowing);
    });
  }

  describe(): string {
    const { hosts, leader, latest } = this.world;
    return [
      this.world.describe(),
      `members: ${hosts.map(({ process }) => process?.reason ?? "-").join(" ")}; leader: ${JSON.stringify(leader.process?.decision)}`,
      `phase: ${latest.upgrade?.phase}; way back: ${latest.wayBack?.memberId}; cohort: ${JSON.stringify(latest.reign?.cohort)}`,
    ].join("\n");
  }
}
