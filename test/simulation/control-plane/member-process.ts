/**
 * One life of a member's process: production's loops of leader and member, which see models of everything around them.
 *
 * Whatever reaches it comes in here: a message, an answer, the end of a sleep. While it is frozen that waits; once it is dead
 * it is lost. After each nothing is left to do before the next comes in, so that one seed gives one history.
 */

import { drainMicrotasks } from "bun:jsc";
import { LeaderLoop } from "../../../src/agent/leader-loop.ts";
import { MemberLoop } from "../../../src/agent/member-loop.ts";
import { addressLoop } from "../../../src/agent/members/address-loop.ts";
import { LogicalSlotLoop } from "../../../src/agent/replication/logical-slot-loop.ts";
import { SlotLoop } from "../../../src/agent/replication/slot-loop.ts";
import type { LeaseGrant } from "../../../src/agent/safety/lease-grants.ts";
import { type SideLoop, SideLoops } from "../../../src/agent/side-loops.ts";
import { SourceWatch } from "../../../src/agent/site/source-watch.ts";
import type { HostNameWatch } from "../../../src/agent/status/name-watch.ts";
import { ObstacleWatch } from "../../../src/agent/status/obstacle-watch.ts";
import type { ThisMember } from "../../../src/agent/this-member.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type { Epoch, MemberId } from "../../../src/base/ids.ts";
import type { Log, LogFields } from "../../../src/base/log.ts";
import { err, ok, type Result } from "../../../src/base/result.ts";
import { type ImpactFacts, NO_IMPACT_FACTS } from "../../../src/cluster/failover/impact-facts.ts";
import type { LeaderActivity } from "../../../src/cluster/observation.ts";
import { memberById } from "../../../src/cluster/state.ts";
import { ObservationBoard } from "../../../src/consensus/status/observation-board.ts";
import type { ClusterView } from "../../../src/decision/cluster-view.ts";
import type { ExplainedLoss } from "../../../src/decision/failover/explain.ts";
import { predictLoss } from "../../../src/decision/failover/prediction.ts";
import { handleAddressReport } from "../../../src/host/members/report-addresses.ts";
import { keepingLoops } from "../kept-wal/member-keeping.ts";
import type { Group } from "./group.ts";
import { addressesOf, type Host } from "./host.ts";
import type { Invariants } from "./invariants.ts";
import { dishonest, honestGrant } from "./leader-sabotage.ts";
import { MemberPooling } from "./member-pooling.ts";
import { ModelCertificateKeeper } from "./model-certificates.ts";
import { ModelConsensus } from "./model-consensus.ts";
import { ModelProbePort, ModelSupervisorPort } from "./model-ports.ts";
import { ModelLogicalSlotsPort, ModelSlotsPort } from "./model-slots.ts";
import type { World } from "./world.ts";

/** What a process of a host's owner says before a switchover: now and then, no. */
const REFUSED_HAND_OVERS = 0.1;
/** The part of the time for which a starved member waits for a processor. */
const STARVED_SHARE = 0.9;

/** Returns the loops that test a standby's upstream and report the result. The model has no names or horizons. */
function upstreamTrialOf(
  parts: ThisMember & { readonly supervisor: ModelSupervisorPort },
): readonly SideLoop[] {
  const unused = () => Promise.reject(new Error("the model has no horizon"));
  const local = { supervisor: parts.supervisor, idAges: unused, releaseHorizon: unused };
  const names = { unresolved: [] } as unknown as HostNameWatch;
  const { loops } = new ObstacleWatch({ ...parts, local, names });
  return loops.filter(({ name }) => name === "upstream-trial" || name === "obstacles");
}

export class MemberProcess {
  /** For a test that gives each process more side loops. */
  static moreLoops(): readonly SideLoop[] {
    return [];
  }

  readonly bootId: string;
  readonly board: ObservationBoard;
  readonly consensus: ModelConsensus;
  /** Null: the host has no pooler. */
  readonly pooling: MemberPooling | null;
  readonly #world: World;
  readonly #host: Host;
  readonly #member: MemberLoop;
  readonly #leader: LeaderLoop;
  readonly #supervisor: ModelSupervisorPort;
  readonly #slots: SlotLoop | null;
  readonly #logicalSlots: LogicalSlotLoop | null;
  readonly #source: SourceWatch | null;
  #isFrozen = false;
  #isHung = false;
  #starvedSinceMs: number | null = null;
  #isDead = false;
  /** What came in while it was frozen. */
  #held: (() => void)[] = [];

  constructor(world: World, invariants: Invariants, group: Group, host: Host) {
    this.#world = world;
    this.#host = host;
    this.bootId = `${host.lives}`;
    this.board = new ObservationBoard(host.id);
    this.consensus = new ModelConsensus(world, invariants, group, host, this);
    this.#supervisor = new ModelSupervisorPort(world, invariants, host, this);
    const clock = this.#clock();
    const log = this.#log(invariants);
    const consensus = dishonest(world, this.consensus);
    this.#leader = new LeaderLoop({
      selfId: host.id,
      consensus,
      clock,
      log,
      newId: () => world.newCommandId(),
      grantLocally: (grant) => void this.takeLease(honestGrant(world, grant)),
      onAwaitingReplay: () => this.#member.wake(),
      gatherImpactFacts: (view) => this.#gatherFacts(view),
      runBeforeSwitchoverHook: () => this.#askOwner(),
      isRefusing: (address) => this.#isRefusing(address),
    });
    const certificates = new ModelCertificateKeeper(world, host, this.consensus, clock);
    const parts = {
      selfId: host.id,
      consensus: this.consensus,
      status: () => this.#member.status,
      newId: () => world.newCommandId(),
      supervisor: this.#supervisor,
      clock,
      log,
    };
    const pooling = host.pooler === undefined ? null : new MemberPooling(world, host, this, parts);
    this.pooling = pooling;
    const probe = new ModelProbePort(world, invariants, host, this);
    const sideLoops = new SideLoops({ clock, log });
    this.#member = new MemberLoop({
      selfId: host.id,
      bootId: this.bootId,
      life: host.lives,
      upgradedAtMs: 0,
      version: "model",
      release: "model",
      consensus: this.consensus,
      leaderDecision: () => this.#leader.decision,
      local:
        memberById(world.latest, host.id)?.kind === "witness"
          ? null
          : {
              supervisor: this.#supervisor,
              probe,
              isResponding: (address, deadlineMs) => probe.askForSign(address, deadlineMs, "small"),
              isRespondingAtFullSize: (address, deadlineMs) => probe.askForSign(address, deadlineMs, "full"),
              isRefusing: (address) => this.#isRefusing(address),
              processorWaitMs: () => STARVED_SHARE * (world.nowMs - (this.#starvedSinceMs ?? world.nowMs)),
              settings: { listenAddresses: "*", port: 5432, socketDirectory: "/tmp" },
              toolInUse: () => ({ kind: "pg_basebackup", directory: "/backups", walDirectory: null }),
              hashSettings: (settings) => JSON.stringify(settings),
              ...(pooling !== null && { drainPoolers: (drain) => pooling.drain(drain) }),
              feedUpgrade: async (feed) => host.upgrading?.feed(this, feed),
            },
      hooks: null,
      reports: () => [
        ...sideLoops.reports(this.#member.status),
        { certificates: certificates.status },
        {
          databases: {
            troubles: host.postgres.lacksLocale
              ? [{ database: "shop", kind: "login", name: "", why: "no locale" }]
              : [],
          },
        },
      ],
      clock,
      log,
    });
    this.#slots =
      world.theme === "slots"
        ? new SlotLoop({ ...parts, server: new ModelSlotsPort(world, host, this) })
        : null;
    this.#logicalSlots =
      world.theme === "consumers"
        ? new LogicalSlotLoop({ ...parts, server: new ModelLogicalSlotsPort(world, host, this) })
        : null;
    this.#source =
      world.theme === "sites"
        ? new SourceWatch({ ...parts, onResultChange: () => this.#member.wake() })
        : null;
    const keeping = host.keeping === undefined ? [] : keepingLoops(world, host, host.keeping, this, parts);
    const run = (...loops: readonly (SideLoop | null)[]) => {
      sideLoops.add(...loops.filter((loop) => loop !== null));
      sideLoops.start(this.consensus);
    };
    this.enter(() => {
      run(this.#source, this.#slots, this.#logicalSlots, ...keeping, ...MemberProcess.moreLoops());
      certificates.start();
      this.#leader.start();
      this.#member.start();
      run(pooling?.loop ?? null);
      if (world.theme === "local-faults") run(...upstreamTrialOf(parts));
      if (world.sabotage === "report-no-new-address") return;
      run(addressLoop(parts, () => addressesOf(host)));
    });
  }

  /** What it decides for the cluster while it leads. */
  get decision(): LeaderActivity | null {
    return this.#leader.decision;
  }

  /** As the API asks it. */
  explain(lostIds: readonly MemberId[] = []): ExplainedLoss {
    const { state, raft, appliedIndex, observations } = this.consensus;
    const [nowMs, nowWallMs] = [this.#clock().nowMs(), this.#clock().wallMs()];
    const own = { selfId: this.#host.id, selfStatus: null, seenLsn: this.#leader.primaryLsn };
    return predictLoss({ ...own, state, raft, appliedIndex, observations, nowMs, nowWallMs }, lostIds);
  }

  // --- Its life ------------------------------------------------------------------------------------------------------

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  get isHung(): boolean {
    return this.#isHung;
  }

  get isStarved(): boolean {
    return this.#starvedSinceMs !== null;
  }

  /** Something comes in. */
  enter(happen: () => void): void {
    if (this.#isDead) return;
    if (this.#isFrozen || this.#isHung) {
      this.#held.push(happen);
      return;
    }
    happen();
    drainMicrotasks();
  }

  /** The same for what others send: much of what comes while it is frozen, nobody keeps for it. */
  hears(happen: () => void): void {
    if (this.#isHung && !this.#isFrozen && !this.#isDead) happen();
    else if (!this.#isFrozen || this.#world.chance.is(0.3)) this.enter(happen);
  }

  freeze(): void {
    this.#isFrozen = true;
  }

  /** Only the main thread stands still, until `thaw`. The Raft thread goes on answering. */
  hang(): void {
    this.#isHung = true;
  }

  /** From now on the member mostly waits for a processor, and its test logins miss their deadlines. */
  starve(): void {
    this.#starvedSinceMs = this.#world.nowMs;
  }

  thaw(): void {
    this.#isFrozen = false;
    this.#isHung = false;
    const held = this.#held;
    this.#held = [];
    for (const happen of held) this.enter(happen);
  }

  end(): void {
    this.#isDead = true;
    this.#held = [];
  }

  // --- What comes in -------------------------------------------------------------------------------------------------

  /** The leader's grant; the answer is nobody's business but the supervisor's. */
  async takeLease(grant: LeaseGrant): Promise<void> {
    try {
      await this.#member.takeLease(grant);
    } catch (error) {
      this.#world.note(`${this.#host.name} does not take a lease: ${String(error)}`);
    }
  }

  /** Another member has no leader, and new addresses. */
  reportFor(from: MemberId, payload: unknown): Promise<unknown> {
    const newId = () => this.#world.newCommandId();
    return handleAddressReport(
      { selfId: this.#host.id, consensus: this.consensus, clock: this.#clock(), newId },
      from,
      payload,
    );
  }

  /** What the member does or waits for. */
  get reason(): string | undefined {
    return this.#member.status?.reason;
  }

  /** The postmaster ended, by whoever's hand. */
  hearOfAnEnd(): void {
    this.#supervisor.tell({ kind: "postmaster-exited", code: null, signal: "SIGKILL" });
  }

  hearOfLeaseEnd(epoch: Epoch): void {
    this.#supervisor.tell({ kind: "lease-ended", epoch });
  }

  hearOfAStep(): void {
    this.#supervisor.tell({ kind: "upgrade-stepped" });
  }

  /** The newest epoch whose primary this member wanted to stop for a switchover. */
  handedOver = 0 as Epoch;

  // --- Ports ---------------------------------------------------------------------------------------------------------

  #clock(): Clock {
    const world = this.#world;
    const host = this.#host;
    return {
      nowMs: () => world.hostMs(host),
      wallMs: () => world.wallMs(host),
      sleep: (durationMs, signal) =>
        new Promise((resolve, reject) => {
          if (signal?.aborted) {
            reject(signal.reason);
            return;
          }
          signal?.addEventListener("abort", () => reject(signal.reason), { once: true });
          world.later(host, durationMs / host.clock.rate, () => this.enter(resolve));
        }),
    };
  }

  #log(invariants: Invariants): Log {
    const tell = (event: string, { reason, ...fields }: LogFields = {}) => {
      if (typeof reason === "string") invariants.checkReason(reason);
      this.#world.observer?.logged(this.#host, event, { reason: reason ?? null, ...fields });
      const rest = Object.values(fields).filter((value) => value !== null);
      this.#world.note(`${this.#host.name} ${event} ${[reason ?? "", ...rest].join(" ")}`);
    };
    return { error: tell, warn: tell, info: tell, debug: () => {} };
  }

  #isRefusing(address: string): Promise<boolean> {
    const world = this.#world;
    const asked = world.hosts.find((each) => address.startsWith(`${each.address}:`));
    const isReached = asked?.isUp === true && world.network.connects(this.#host.name, asked.name);
    const isFirewall = !isReached && asked?.isUp === true && world.hasRefusingFirewalls;
    const isRefused =
      isFirewall ||
      (isReached &&
        (address === addressesOf(asked).peerAddress ? asked.process === null : !asked.postgres.isRunning));
    return new Promise((resolve) => {
      world.later(this.#host, isReached ? 1 : 500, () => this.enter(() => resolve(isRefused)));
    });
  }

  /** Only where changes begin unattended are there tables with rows, slow or failed looks, and slots for the history. */
  #gatherFacts({ state }: ClusterView): Promise<ImpactFacts> {
    const none = { count: 0, filled: 0, first: [], unreadDatabases: 0 };
    if (state.spec.maintenance === undefined && state.spec.placement === undefined)
      return Promise.resolve({ unlogged: none, users: {} });
    const { chance } = this.#world;
    const users = Object.fromEntries(state.members.map(({ id }) => [id, { sessions: 0, slots: [] }]));
    const unlogged = chance.is(0.2) ? { ...none, count: 1, filled: 1, first: ["shop.public.carts"] } : none;
    const facts = chance.is(0.1) ? NO_IMPACT_FACTS : { unlogged, users };
    return new Promise((resolve) => {
      this.#world.later(this.#host, chance.share() * 500, () => this.enter(() => resolve(facts)));
    });
  }

  #askOwner(): Promise<Result<null, string>> {
    const { chance } = this.#world;
    const answer = chance.is(REFUSED_HAND_OVERS) ? err("not now") : ok(null);
    return new Promise((resolve) => {
      this.#world.later(this.#host, chance.share() * 200, () => this.enter(() => resolve(answer)));
    });
  }
}
