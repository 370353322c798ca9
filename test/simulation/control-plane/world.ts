/**
 * What there is in one history: time, hosts, the network between them, the log, who leads, and what happened so far.
 *
 * Raft is taken for granted here (it has its own simulation): there is one log, and every member knows a beginning of it.
 */

import type { Epoch, LogIndex, MemberId } from "../../../src/base/ids.ts";
import type { LogFields } from "../../../src/base/log.ts";
import type { ApplyResult } from "../../../src/cluster/apply.ts";
import type { Command } from "../../../src/cluster/command.ts";
import type { ConfigTarget } from "../../../src/cluster/consensus.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import { DEFAULT_TAGS } from "../../../src/cluster/member.ts";
import type { SourceProbeResult } from "../../../src/cluster/site/source-facts.ts";
import type { Timing, Upstreams } from "../../../src/cluster/spec/spec.ts";
import { NEW_CLUSTER_SPEC, TIMING_PROFILES } from "../../../src/cluster/spec/spec.ts";
import { type ClusterState, memberById } from "../../../src/cluster/state.ts";
import { peersOf } from "../../../src/consensus/peer-list.ts";
import { SHORT_HEARTBEAT_TIMEOUT_MS } from "../../support/short-timeout.ts";
import { clusterState, id, member } from "../../support/situation.ts";
import { ModelKeeping } from "../kept-wal/model-keeping.ts";
import { Chance } from "./chance.ts";
import { addressesOf, type Host, hostMsOf, isAlive } from "./host.ts";
import { ModelBackups } from "./model-backups.ts";
import { admitted, areStrangers } from "./model-certificates.ts";
import { ModelPooler } from "./model-pooler.ts";
import { ModelPostgres, type ModelWorld } from "./model-postgres.ts";
import { TOOL } from "./model-slots.ts";
import { type ChangeRequest, ModelSupervisor } from "./model-supervisor.ts";
import { ModelUpgrading } from "./model-upgrading.ts";
import { Network } from "./network.ts";
import type { Sabotage } from "./sabotage.ts";

export class InvariantBroken extends Error {
  override readonly name = "InvariantBroken";
}

/** So few that a standby which is away for a moment may need one that is gone. */
const RECORDS_KEPT = 12;
/**
 * Some seconds' worth: members look at slots less often than at anything else. And a standby that fetched WAL from the archive needs what was
 * written meanwhile from the primary, or several of them take turns at the archive for ever.
 */
const RECORDS_KEPT_FOR_SECONDS = 100;

/** So many a crashed server may have to replay again, and so many at one turn: two of them differ by seconds. */
const RECORDS_AGAIN = 80;
const REPLAY_PACE = 6;

/**
 * What a history is mostly about. `outsider`: the last member is in no cohort, and people keep asking for it. `leased`: the primary
 * acknowledges alone. `promotions`: they take long, and reigns are short. `looks`: they take long, and reigns are short. `cohorts`: they
 * change all the time, and so do those who see it. `short-wal`: a standby that is away for a moment may need what is gone. `copies`: hosts are
 * copied, and the copies switched on. `snapshots`: virtual machines are paused, or set back. `authorities`: the cluster's is
 * replaced again and again. `moves`: hosts get new addresses. `stops`: operators stop PostgreSQL on members, and start it. `restores`:
 * somebody restores a backup on them by hand. `slots`: a backup tool receives WAL through a declared slot, and little else is kept.
 * `consumers`: somebody receives all changes by logical replication. `cascades`: some members follow another one instead of the primary, or replay late. `losses`: some hosts never come back, and somebody does what the
 * leader prints. `recoveries`: the cluster is recovered on one host, and the others join again. `volumes`: data volumes come late, or from a
 * snapshot. `backups`: members are cloned from backups. `poolers`: each host has one, with clients. `sites`: it is one of two (`test/simulation/sites`).
 * `major`: it changes to another major of PostgreSQL (`test/simulation/major-upgrade`). `shut`: long transactions keep sessions out of standbys.
 * `kept`: servers keep little WAL unless their members raise that, and slots have horizons. `clean-stops`: hosts are shut down in order.
 * `patient`: the heartbeat timeout is as long as in a new cluster. `lan`: the cluster has `--timing lan`, and all others have the rules of a new cluster.
 */
export type Theme =
  | "all"
  | "outsider"
  | "leased"
  | "promotions"
  | "looks"
  | "cohorts"
  | "short-wal"
  | "copies"
  | "lock-outs"
  | "sickness"
  | "shut"
  | "snapshots"
  | "authorities"
  | "moves"
  | "stops"
  | "restores"
  | "recoveries"
  | "volumes"
  | "slots"
  | "kept"
  | "consumers"
  | "cascades"
  | "backups"
  | "poolers"
  | "sites"
  | "major"
  | "patient"
  | "lan"
  | "local-faults"
  | "clean-stops"
  | "losses";

/** Whom members follow instead of the primary. */
export const CASCADES: readonly Upstreams[] = [
  { m3: "m2" },
  { m4: "nearest", m5: "nearest" },
  { m4: "m3", m5: "m4" },
  { m2: "m3" },
];

export const FIRST_AUTHORITY = { certificatePem: "authority 1", privateKeyPem: "" };

/** One cluster in ten was formed by the previous release, and finishes its upgrade as soon as its members are heard. */
function firstLevel(seed: number): number {
  return seed % 10 === 5 ? FEATURE_LEVEL - 1 : FEATURE_LEVEL;
}

/** This is shorter than the profile's own lease, so that more faults outlast it. */
const LAN_LEASE_MS = 3_000;

function timingOf(theme: Theme): Timing {
  if (theme === "lan") return { ...TIMING_PROFILES.lan, leaseMs: LAN_LEASE_MS };
  const { timing } = NEW_CLUSTER_SPEC;
  const hasFullTimeout = theme === "patient" || theme === "local-faults" || theme === "clean-stops";
  return hasFullTimeout ? timing : { ...timing, suspectMs: SHORT_HEARTBEAT_TIMEOUT_MS };
}

/** What is agreed when a history begins. */
export function firstState(seed: number, size: number, theme: Theme): ClusterState {
  const isLeased = theme === "leased" || seed % 3 === 1;
  const hasArchive = theme === "cascades" || theme === "backups" || (theme === "short-wal" && seed % 2 === 1);
  const postgres = { postgres: { parameters: { cluster: { restore_command: "archive" } } } };
  return clusterState({
    authority: FIRST_AUTHORITY,
    spec: {
      ...NEW_CLUSTER_SPEC,
      timing: timingOf(theme),
      ...(isLeased ? { durability: { mode: "async", maxLagBytes: 1_000_000 } } : {}),
      ...(hasArchive ? postgres : {}),
      ...(theme === "backups" ? { backups: { cloneFrom: "backup" } } : {}),
      ...(theme === "consumers" ? { postgres: { parameters: { cluster: { wal_level: "logical" } } } } : {}),
      ...(theme === "slots" ? { replication: { slots: [TOOL], memberSlots: seed % 2 === 0 } } : {}),
      ...(theme === "cascades" ? { replication: { upstreams: CASCADES[size === 3 ? 0 : 1] ?? {} } } : {}),
    },
    featureLevel: firstLevel(seed),
    members: Array.from({ length: size }, (_, index) => {
      const name = `m${index + 1}`;
      const isNoFailover = theme === "losses" && index === seed % (size + 2);
      const isNoSync = theme === "outsider" && index === size - 1;
      const isCloneSource = theme === "cohorts" && name !== "m1";
      const zone = index < 2 ? "a" : "b";
      return member(name, {
        data: "none",
        tags: { ...DEFAULT_TAGS, isNoFailover, isNoSync, isCloneSource, zone },
      });
    }),
    initialization: { memberId: id("m1"), operationId: "op", options: { encoding: "UTF8", locale: "C" } },
    reign: null,
    systemIdentifier: null,
  });
}

/** What a member asks of its supervisor or its PostgreSQL. */
export type MemberAction = ChangeRequest | { readonly kind: "provision" | "checkpoint" | "end-sessions" };

/** Follows what happens, and changes nothing. */
export interface Observer {
  logged(host: Host, event: string, fields: LogFields): void;
  acts(host: Host, action: MemberAction): void;
  applied(command: Command, applied: ApplyResult, why: string): void;
  elected(host: Host): void;
  regrouped(): void;
}

/** What a world shares with others, each with a cluster of its own. */
export interface Neighbourhood {
  readonly chance: Chance;
  readonly network: Network;
  readonly trace: string[];
  /** Of all worlds. */
  hosts(): readonly Host[];
  lookAtSource(from: Host, found: (look: SourceProbeResult) => void): void;
  /** The names of this world's hosts begin with it. */
  readonly prefix: string;
}

const WORK_MS = 50;
const LONG_WORK_MS = 4_000;
const TRACE_TOLD = 80;

export class World {
  readonly trace: string[];
  /** Members that were started again as planned. */
  restarts = 0;
  /** Members that operators stopped, and whose PostgreSQL then stood still. */
  stops = 0;
  readonly backups = new ModelBackups(this);
  readonly chance: Chance;
  readonly network: Network;
  readonly sabotage: Sabotage | "none";
  readonly theme: Theme;
  /** Hosts that are cut from each other refuse connections, so that running members seem to be gone. */
  readonly hasRefusingFirewalls: boolean;
  /** The log, by what was agreed after each entry. */
  readonly states: ClusterState[];
  hosts: readonly Host[] = [];
  /** True time. */
  nowMs = 1_000;
  /** Who was elected last. */
  leader: Host;
  /** Who votes, and who only learns. */
  config: ConfigTarget;
  observer: Observer | null = null;
  isHealed = false;
  /** Nobody ends a pause, even in a healed world. */
  keepsPauses = false;
  /** In a healed world somebody starts a stopped member at once, unless a test does that itself. */
  startsStoppedMembers = true;
  /** Hosts that will never come back. */
  readonly lost = new Set<Host>();
  /** Every host with data is lost. */
  isBeyondHelp = false;
  /** Before it is found, a copied host may acknowledge what nobody else has: from then on no commit is looked for. */
  hadCopies = false;
  /** A fault that no failover can see has taken commits of this epoch or an earlier one. To those, F24 applies in place of F1. */
  hiddenLossEpoch: Epoch | null = null;
  /** The promotion of this epoch has stopped short of its appointment, because its WAL was damaged after the promote signal. */
  shortEpoch: Epoch | null = null;
  /** Some host has another address than it began with. */
  hasMoves = false;
  /** Pairs of which one does not let the other in. */
  strangers: readonly (readonly [Host, Host])[] = [];
  readonly #neighbourhood: Neighbourhood | null;
  #broken: InvariantBroken | null = null;
  #systems = 0;
  #directories = 0;
  #machines = 0;
  #operations = 0;
  #commands = 0;

  /** @param state what is agreed at the beginning. Each of its members gets a host. */
  constructor(
    seed: number | null,
    state: ClusterState,
    sabotage: Sabotage | "none",
    theme: Theme,
    neighbourhood: Neighbourhood | null = null,
  ) {
    this.theme = theme;
    this.hasRefusingFirewalls = theme === "all" && seed !== null && seed % 5 === 0;
    this.#neighbourhood = neighbourhood;
    this.trace = neighbourhood?.trace ?? [];
    this.chance = neighbourhood?.chance ?? new Chance(seed);
    this.network = neighbourhood?.network ?? new Network(this.chance);
    this.sabotage = sabotage;
    const hosts = state.members.map(() => this.addHost());
    this.states = [state];
    this.leader = this.chance.pick(hosts);
    this.config = { voters: hosts.map((host) => host.id), learners: [] };
  }

  /** A new machine, with nothing on it. */
  addHost(
    name = `${this.#neighbourhood?.prefix ?? "m"}${this.#machines + 1}`,
    memberId: MemberId = id(name),
  ): Host {
    this.#machines += 1;
    // Up to 0.9 % fast or slow, which is a hundred times what clocks do, and two of them just within what is reckoned with.
    const clock = { offsetMs: this.chance.share() * 1e6, rate: 0.991 + this.chance.share() * 0.018 };
    const postgres = new ModelPostgres(
      name,
      this.surroundings(() => ended()),
    );
    const ended = () => {
      supervisor.failedStarts += 1;
      host.process?.hearOfAnEnd();
    };
    const supervisor = new ModelSupervisor(postgres, {
      hostMs: () => {
        const isByWall = this.sabotage === "count-a-lease-by-the-wall-clock";
        return hostMsOf(host, this.nowMs) + (isByWall ? host.wallOffsetMs : 0);
      },
      wallMs: () => this.wallMs(host),
      clusterId: () => this.latest.clusterId,
      newDataId: () => `data ${++this.#directories}`,
      newSystem: () => this.#newSystem(name),
      workMs: () => this.chance.share() * (this.chance.is(0.3) ? LONG_WORK_MS : WORK_MS),
      later: (delayMs, happen) => this.later(host, delayMs, happen),
      connect: (address) => {
        const postgres = this.#powered(address);
        return postgres !== null && this.network.connects(name, postgres.name) ? postgres : null;
      },
      archiveOf: (epoch) =>
        this.hosts.find(
          (each) => each.supervisor.promises.walEpoch === epoch && each.postgres.kind === "primary",
        )?.postgres ?? null,
    });
    const { faults } = supervisor;
    faults.answersBeforeThePledge = this.sabotage === "answer-before-the-pledge";
    faults.readsBesideAReceiver = this.sabotage === "read-the-files-beside-a-receiver";
    faults.trustsTheRuleInTheFiles = this.sabotage === "skip-the-successors-checkpoint";
    faults.ignoresLeases = this.sabotage === "keep-no-leases";
    faults.liesAboutItsEnd = this.sabotage === "take-any-end-for-the-last";
    faults.promotesWithoutSaying = this.sabotage === "take-a-promotion-for-a-fall";
    faults.forgetsWhomItPromoted = this.sabotage === "forget-whom-a-supervisor-promoted";
    faults.forgetsWhatItPledged = this.sabotage === "forget-pledges-at-a-supervisor-restart";
    faults.takesUnknownForOldest = this.sabotage === "take-unknown-for-oldest";
    const host: Host = {
      name,
      id: memberId,
      postgres,
      supervisor,
      certificates: admitted({ authority: FIRST_AUTHORITY }),
      address: name,
      peers: [],
      isUp: true,
      boots: 1,
      known: 0 as LogIndex,
      lives: 0,
      process: null,
      clock,
      wallOffsetMs: 0,
    };
    if (this.theme === "kept") host.keeping = new ModelKeeping(host);
    if (this.theme === "poolers") host.pooler = new ModelPooler(this, host);
    if (this.theme === "major") host.upgrading = new ModelUpgrading(this, host);
    this.hosts = [...this.hosts, host];
    return host;
  }

  /** What a PostgreSQL sees of the world. */
  surroundings(ended: () => void): ModelWorld {
    return {
      nowMs: () => this.nowMs,
      carries: (from, to) => this.network.carries(from, to),
      at: (address) => this.#powered(address),
      send: (from, to, arrive) => this.network.send(from, to, this.nowMs, arrive),
      replayAgain: () => ({
        // What a server replays again is no more than what others keep for it meanwhile, or it never gets there.
        records: this.chance.below(this.keepsLittle ? RECORDS_KEPT / 2 : RECORDS_AGAIN),
        pace: 1 + this.chance.below(REPLAY_PACE),
      }),
      recordsKept: () => {
        if (!this.keepsLittle) return Number.POSITIVE_INFINITY;
        return this.theme === "slots" || this.isHealed ? RECORDS_KEPT_FOR_SECONDS : RECORDS_KEPT;
      },
      ended,
      corrupted: (what) => this.broken("F1", what),
    };
  }

  /** A supervisor asks the servers of the other site. */
  lookAtSource(from: Host, found: (look: SourceProbeResult) => void): void {
    if (this.#neighbourhood === null) throw new Error("a cluster that is alone has no source");
    this.#neighbourhood.lookAtSource(from, found);
  }

  /** Servers remove WAL soon. */
  get keepsLittle(): boolean {
    return this.theme === "short-wal" || this.theme === "slots" || this.theme === "kept";
  }

  /** Somebody shows another certificate, or trusts others. */
  trustChanged(): void {
    const { hosts } = this;
    this.strangers = hosts.flatMap((one, at) =>
      hosts.slice(at + 1).flatMap((other): [Host, Host][] => {
        const isRefused = areStrangers(one.certificates, other.certificates);
        this.network.refuse(one.name, other.name, isRefused);
        return isRefused ? [[one, other]] : [];
      }),
    );
  }

  removeHost(host: Host): void {
    this.hosts = this.hosts.filter((each) => each !== host);
  }

  #newSystem(name: string): string {
    if (this.#systems > 0) this.broken("F7", `${name} makes a second system over this cluster's history`);
    this.#systems += 1;
    return `${this.#systems}`;
  }

  #powered(address: string): ModelPostgres | null {
    const host = (this.#neighbourhood?.hosts() ?? this.hosts).find((each) => each.address === address);
    return host?.isUp === true ? host.postgres : null;
  }

  // --- What is agreed, and who knows it ------------------------------------------------------------------------------

  get latest(): ClusterState {
    const state = this.states.at(-1);
    if (state === undefined) throw new Error("the log begins with a state");
    return state;
  }

  knownTo(host: Host): ClusterState {
    return this.states[host.known] ?? this.latest;
  }

  isMember(host: Host): boolean {
    return memberById(this.latest, host.id) !== undefined;
  }

  /** The index of what was agreed last. */
  get end(): LogIndex {
    return (this.states.length - 1) as LogIndex;
  }

  hasMajority(host: Host): boolean {
    const { voters } = this.config;
    if (!voters.includes(host.id) || !isAlive(host)) return false;
    const reached = this.hosts.filter(
      (other) =>
        voters.includes(other.id) && (other === host || (isAlive(other) && this.reaches(host, other))),
    );
    return reached.length * 2 > voters.length;
  }

  /** Their members can be connected: nothing is between them, and one of them knows where the other is, or whom it has replaced. */
  reaches(one: Host, other: Host): boolean {
    return this.network.connects(one.name, other.name) && this.#isFound(one, other);
  }

  #isFound(one: Host, other: Host): boolean {
    if (!this.hasMoves) return true;
    const looksThere = (by: Host, at: Host) => {
      const identity = { memberId: by.id, promotableFrom: 0 as LogIndex, peers: by.peers };
      const places = peersOf(identity, this.knownTo(by), by.known).flatMap((each) => [
        each.address,
        each.formerAddress,
      ]);
      return places.includes(addressesOf(at).peerAddress);
    };
    return looksThere(one, other) || looksThere(other, one);
  }

  newCommandId(): string {
    this.#commands += 1;
    return `c-${this.#commands}`;
  }

  newOperationId(): string {
    this.#operations += 1;
    return `op-${this.#operations}`;
  }

  /** The host's own clock, now. */
  hostMs(host: Host): number {
    return hostMsOf(host, this.nowMs);
  }

  /** A wall clock, as the member's process reads it. */
  wallMs(host: Host): number {
    return Math.round(this.nowMs + host.wallOffsetMs);
  }

  /** What one member says now reaches the other. */
  carries(from: Host, to: Host): boolean {
    return this.network.carries(from.name, to.name) && this.#isFound(from, to);
  }

  /** A message, for a host that is up when it comes. */
  send(from: Host, to: Host, arrive: () => void): void {
    if (!this.#isFound(from, to)) return;
    this.network.send(from.name, to.name, this.nowMs, () => {
      if (to.isUp) arrive();
    });
  }

  /** Something that a host does by itself after a while, if nothing else happened to it. */
  later(host: Host, delayMs: number, happen: () => void): void {
    this.network.after(delayMs, host.name, host.name, this.nowMs, happen);
  }

  /** Time passes, and what is due in it happens, in order. */
  pass(durationMs: number, afterEach: () => void): void {
    const untilMs = this.nowMs + durationMs;
    for (let due = this.network.next(untilMs); due !== null; due = this.network.next(untilMs)) {
      this.nowMs = Math.max(this.nowMs, due.atMs);
      due.arrive();
      afterEach();
    }
    this.nowMs = untilMs;
  }

  // --- What is told --------------------------------------------------------------------------------------------------

  describe(): string {
    const { reign } = this.latest;
    const hosts = this.hosts.map((host) => {
      const { postgres: p, supervisor, name } = host;
      const { walEpoch, pledgedEpoch } = supervisor.promises;
      const state = `${host.isUp ? "" : "(down)"}${isAlive(host) ? "" : "(mute)"}`;
      const opening = p.promotion === "none" ? "" : `(${p.promotion})`;
      return `${name}${state} ${p.kind}${opening} ${p.timeline}:${p.wal.length} wal=${walEpoch} pledged=${pledgedEpoch}`;
    });
    return `epoch ${reign?.epoch} of ${reign?.primaryId.slice(-1)} fence=${reign?.fence?.reason ?? "-"} | ${hosts.join(" | ")}`;
  }

  note(what: string): void {
    const where = this.#neighbourhood === null ? "" : `${this.#neighbourhood.prefix}: `;
    this.trace.push(`${this.nowMs.toFixed(0).padStart(7)} ${where}${what}`);
  }

  broken(invariant: string, what: string): never {
    this.note(`${invariant} BROKEN: ${what}`);
    this.#broken ??= new InvariantBroken(
      `${invariant}: ${what}\n${this.describe()}\n${this.trace.slice(-TRACE_TOLD).join("\n")}`,
    );
    throw this.#broken;
  }

  /** Production code may have caught it. */
  throwWhatIsBroken(): void {
    if (this.#broken !== null) throw this.#broken;
  }
}
