/**
 * A whole control plane in one thread: production's loops of leader and members with all that they decide, and production's
 * state machine, over models of PostgreSQL, its supervisor, the network and the log.
 *
 * One seed decides everything that happens. After every event the safety invariants are checked.
 */
import type { Change } from "../../../src/cluster/command.ts";
import { isWritable } from "../../../src/cluster/safety/writable.ts";
import type { CleanStops } from "./faults/clean-stops.ts";
import { Faults } from "./faults/faults.ts";
import { People } from "./faults/people.ts";
import { Group } from "./group.ts";
import { type Host, isAlive } from "./host.ts";
import { Invariants } from "./invariants.ts";
import type { ModelPostgres, WalRecord } from "./model-postgres.ts";
import { BackupTool, Consumer } from "./model-slots.ts";
import type { Sabotage } from "./sabotage.ts";
import { firstState, type Theme, World } from "./world.ts";

/** So many clients write; each waits for its commit. */
const WAITING_MAX = 150;

/** Supervisors do what is due, and the invariants are checked. */
export function afterEvent(world: World, invariants: Invariants): void {
  for (const host of world.hosts) {
    const { isUp, name, supervisor, pooler } = host;
    if (isUp && supervisor.resume()) invariants.resumed(host);
    const endedEpoch = isUp ? supervisor.tick() : null;
    if (endedEpoch !== null) {
      world.note(`${name} stops PostgreSQL: its lease ends`);
      host.process?.hearOfLeaseEnd(endedEpoch);
    }
    pooler?.tick();
  }
  invariants.acknowledge();
  invariants.check();
  world.throwWhatIsBroken();
}

export class Simulation {
  readonly #world: World;
  readonly #invariants: Invariants;
  readonly #group: Group;
  readonly #faults: Faults;
  readonly #people: People;
  readonly #tool: BackupTool;
  readonly #consumer: Consumer;
  #records = 0;

  /** How likely a server that was told to promote is through with what it has, each time. */
  get #openingShare(): number {
    const { theme } = this.#world;
    if (theme === "promotions") return 0.06;
    return theme === "looks" ? 0.8 : 0.25;
  }

  constructor(seed: number, size: number, sabotage: Sabotage | "none", theme: Theme) {
    this.#world = new World(seed, firstState(seed, size, theme), sabotage, theme);
    this.#invariants = new Invariants(this.#world);
    this.#tool = new BackupTool(this.#world);
    this.#consumer = new Consumer(this.#world);
    this.#group = new Group(this.#world, this.#invariants);
    const people = new People(this.#world, this.#group, (host) => this.#faults.startMember(host));
    this.#people = people;
    this.#faults = new Faults(this.#world, this.#invariants, this.#group, people);
    for (const host of this.#world.hosts) this.#faults.startMember(host);
  }

  startMember(host: Host): void {
    this.#faults.startMember(host);
  }

  get world(): World {
    return this.#world;
  }

  get faults(): Faults {
    return this.#faults;
  }

  get people(): People {
    return this.#people;
  }

  get cleanStops(): CleanStops {
    return this.#faults.cleanStops;
  }

  get trace(): readonly string[] {
    return this.#world.trace;
  }

  /** The commits that clients were told of, the latest last. */
  get acknowledged(): readonly WalRecord[] {
    return this.#invariants.acknowledged;
  }

  /** The id of the latest record that a client has written. */
  get writtenCount(): number {
    return this.#records;
  }

  get acknowledgedCount(): number {
    return this.#invariants.acknowledged.length;
  }

  /** Appointments of members that no rule named. */
  get outsidersAppointed(): number {
    return this.#invariants.outsidersAppointed;
  }

  /** Primaries that sent their clients away. */
  get cutOff(): number {
    return this.#invariants.cutOff;
  }

  /** Members that left. */
  get removed(): number {
    return this.#world.latest.removed?.length ?? 0;
  }

  get failovers(): number {
    return this.#world.latest.failoverCount;
  }

  /** Authorities that another one replaced, or that were given up for the one before. */
  get formerAuthorities(): number {
    return this.#world.latest.formerAuthorities?.length ?? 0;
  }

  /** Servers that were started again as planned. */
  get restarts(): number {
    return this.#world.restarts;
  }

  /** How often a backup tool went on with another primary. */
  get backupsContinued(): number {
    return this.#tool.continued;
  }

  /** Changes that a consumer of logical replication got. */
  get changesReceived(): number {
    return this.#consumer.received;
  }

  /** How often a standby received WAL from another one. */
  cascades = 0;
  /** How often a standby replayed late. */
  delays = 0;

  /** The backup tool receives nothing. */
  isToolAway = false;

  /** Members that operators stopped. */
  get stops(): number {
    return this.#world.stops;
  }

  describe(): string {
    return this.#world.describe();
  }

  /** A moment passes, and something happens to somebody; with or without faults. */
  step(hasFaults: boolean): void {
    const { chance } = this.#world;
    const passedMs = chance.is(0.02) ? 400 : 1 + chance.below(12);
    this.#world.pass(passedMs, () => afterEvent(this.#world, this.#invariants));
    this.#faults.pass(passedMs);
    const dice = chance.share();
    if (hasFaults && dice < 0.024) this.#faults.happen();
    else if (dice < 0.5) this.#runPostgres();
    else if (dice < 0.7) this.#write();
    else if (dice < 0.72) this.#read();
    else if (dice < 0.9) this.#group.heartbeats();
    else if (!this.#group.isLed) this.#group.elect();
    if (this.#world.theme === "slots" && !this.isToolAway)
      this.#askPrimary((host) => this.#tool.receive(host));
    if (this.#world.theme === "poolers") chance.pick(this.#world.hosts).pooler?.serve();
    if (this.#world.theme === "consumers")
      this.#askPrimary((host) => this.#consumer.receive(host, this.#invariants));
    afterEvent(this.#world, this.#invariants);
  }

  /** Somebody asks for this, if there is a leader to ask. */
  agree(change: Change): void {
    if (this.#group.isLed) this.#group.agree(change, "somebody asked");
  }

  /** Somebody has PostgreSQL started again everywhere. */
  restartAll(): void {
    this.#people.restart(1);
  }

  togglePause(): void {
    this.#people.pauseOrResume();
  }

  /** A restart becomes pending, and a maintenance window is set. */
  leaveToWindow(): void {
    this.#people.leaveToWindow();
  }

  /** The restarts that maintenance windows have begun, by the ids of their operations. */
  get windowRestarts(): readonly string[] {
    return [...new Set(this.#world.states.flatMap(({ windows }) => windows?.operationId ?? []))];
  }

  preferZone(zone: string, isAcrossZones: boolean): void {
    this.#people.preferZone(zone, isAcrossZones);
  }

  /** Each state that was agreed on, oldest first. */
  get agreed(): World["states"] {
    return this.#world.states;
  }

  /** Everything works again. */
  heal(): void {
    this.#faults.end();
  }

  #runPostgres(): void {
    const { chance, hosts } = this.#world;
    const { isUp, postgres, supervisor } = chance.pick(hosts);
    if (!isUp || (supervisor.isSlowAt("recovery", this.#world.nowMs) && postgres.promotion !== "none"))
      return;
    postgres.replayFurther();
    if (postgres.promotion === "none") {
      // Planned changes need standbys that keep up.
      postgres.receive(1 + chance.below(this.#world.theme === "poolers" ? 12 : 3));
      if (postgres.source?.kind === "standby") this.cascades += 1;
      if (postgres.isLate) this.delays += 1;
    }
    // To read all that there is takes longer than to open what comes after it.
    else if (chance.is(postgres.promotion === "told" ? this.#openingShare : 0.8)) postgres.promoteFurther();
  }

  #write(): void {
    const { chance, hosts } = this.#world;
    const primaries = hosts.filter(
      ({ isUp, postgres }) =>
        isUp && !postgres.isFrozen && !postgres.isDiskStuck && postgres.kind === "primary",
    );
    if (primaries.length === 0) return;
    const host = chance.pick(primaries);
    const { name, postgres } = host;
    if (postgres.wal.length - postgres.acknowledgedUpTo() > WAITING_MAX) return;
    if (postgres.isReadOnly && chance.is(0.9)) return;
    this.#records += 1;
    const record: WalRecord = {
      id: this.#records,
      by: name,
      server: postgres.server,
      ...(chance.is(0.05) ? { isCancelled: true } : {}),
    };
    postgres.write(record);
    this.#invariants.wrote(host, record);
  }

  /** Somebody on another host asks whoever is primary for more. */
  #askPrimary(ask: (host: Host) => void): void {
    const { hosts, latest, chance } = this.#world;
    const host = hosts.find(({ id }) => id === latest.reign?.primaryId);
    const isServing = host?.isUp === true && !host.postgres.isFrozen && host.postgres.kind === "primary";
    if (isServing && chance.is(0.1)) ask(host);
  }

  /** As through a load balancer: from whoever says that it takes writes. Or as a client that keeps to one address. */
  #read(): void {
    const host = this.#world.chance.pick(this.#world.hosts);
    const { id, postgres, process } = host;
    if (!isAlive(host) || postgres.isFrozen) return;
    this.#invariants.lookUp(host);
    if (postgres.kind !== "primary") return;
    const own = process?.board.observations(0).find(({ status }) => status.memberId === id);
    const isSaidToWrite =
      this.#world.sabotage === "show-what-no-standby-has" ||
      (own !== undefined && isWritable(this.#world.knownTo(host), id, own.status.postgres));
    if (isSaidToWrite) this.#invariants.read(host);
  }

  /** The cluster takes writes, and every member streams or reigns. */
  isWhole(): boolean {
    if (this.#world.hosts.some(({ postgres }) => postgres.isSick)) return false;
    const { latest, hosts } = this.#world;
    const { reign } = latest;
    if (this.#world.isBeyondHelp) return true;
    if (this.#faults.recoveries.isUnderWay || this.#faults.volumes.isUnderWay) return false;
    if (reign === null || reign.fence !== null) return false;
    const primary = hosts.find((host) => host.id === reign.primaryId);
    const seen = primary?.process?.board.observations(0).find(({ status }) => status.memberId === primary.id);
    if (primary === undefined || seen === undefined) return false;
    const isPrimary = primary.postgres.kind === "primary" && seen.status.postgres.kind === "primary";
    if (primary.postgres.isReadOnly) return false;
    if (!isPrimary || !isWritable(latest, primary.id, seen.status.postgres)) return false;
    if (latest.members.some(({ isLeaving }) => isLeaving) || latest.restart != null) return false;
    if (latest.authorityChange != null) return false;
    const others = hosts.filter(
      (host) => host !== primary && this.#world.isMember(host) && !this.#world.lost.has(host),
    );
    return others.every(
      ({ postgres }) =>
        (postgres.isLate || this.#isReceivingWal(postgres, primary.postgres)) && postgres.corruption === null,
    );
  }

  /** From the primary, or from others that are. */
  #isReceivingWal(postgres: ModelPostgres, primary: ModelPostgres): boolean {
    if (postgres.isBeyondForkOf(primary)) return false;
    let at: ModelPostgres | null = postgres;
    for (let steps = 0; at !== null && at !== primary && steps < this.#world.hosts.length; steps += 1)
      at = at.source?.isRunning === true && at.isReceivingFrom(at.source) ? at.source : null;
    return at === primary;
  }
}
