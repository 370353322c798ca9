/** What befalls hosts, processes, disks, clocks and the network between them. */
import type { LogIndex } from "../../../../src/base/ids.ts";
import { memberById } from "../../../../src/cluster/state.ts";
import { needsLease } from "../../../../src/decision/safety/quorum.ts";
import type { Group } from "../group.ts";
import { endMember, type Host, losePower } from "../host.ts";
import type { Invariants } from "../invariants.ts";
import { MemberProcess } from "../member-process.ts";
import type { Theme, World } from "../world.ts";
import { CleanStops } from "./clean-stops.ts";
import { Copies } from "./copies.ts";
import { Moves } from "./moves.ts";
import type { People } from "./people.ts";
import { Recoveries } from "./recoveries.ts";
import { Restores } from "./restores.ts";
import { Snapshots } from "./snapshots.ts";
import { Volumes } from "./volumes.ts";
import { WaysOut } from "./ways-out.ts";

const HOUR_MS = 3_600_000;
/** A supervisor is there again before a lease that it held can be over. */
const SUPERVISOR_RESTART_MS = 500;
const SUPERVISOR_HANGS_MS = 12_000;
const MEMBER_RESTART_MS = 2_000;
/** How long most of what befalls a host lasts, at most. */
const FAULT_MS_MAX = 15_000;
/** Some leases long. */
const LEASED_FAULT_MS_MAX = 9_000;
const UNSYNCED_MAX = 4;
/** So soon somebody tries again to replace a member. */
const REPLACED_AGAIN_MS = 1_000;
const DISK_MENDED_MS = 8_000;

interface Shares {
  readonly replacements?: number;
  readonly operations?: number;
  readonly doubts?: number;
  readonly freezes?: number;
  readonly elections?: number;
  readonly cuts?: number;
  readonly killedSupervisors?: number;
  readonly setClocks?: number;
  readonly namedOutsiders?: number;
  readonly authorities?: number;
  readonly copies?: number;
  readonly lockOuts?: number;
  readonly sicknesses?: number;
  readonly longTransactions?: number;
  readonly snapshots?: number;
  readonly pauses?: number;
  readonly moves?: number;
  readonly stops?: number;
  readonly restores?: number;
  readonly recoveries?: number;
  readonly volumes?: number;
  readonly slots?: number;
  readonly cascades?: number;
  readonly poolers?: number;
  readonly cleanStops?: number;
  readonly hangs?: number;
  readonly updates?: number;
}

/** What happens more or less often than else, where that is what a history is about. */
const MORE: Partial<Readonly<Record<Theme, Shares>>> = {
  "local-faults": { hangs: 6, updates: 4 },
  outsider: { namedOutsiders: 43 },
  leased: { operations: 2, freezes: 30, cuts: 60, setClocks: 20 },
  promotions: { doubts: 30, killedSupervisors: 15 },
  looks: { doubts: 30 },
  authorities: { authorities: 150 },
  copies: { copies: 40 },
  "lock-outs": { lockOuts: 60, freezes: 30 },
  shut: { longTransactions: 80, doubts: 10 },
  sickness: { sicknesses: 60 },
  snapshots: { snapshots: 60, pauses: 30 },
  moves: { moves: 30 },
  stops: { stops: 120 },
  restores: { restores: 40 },
  recoveries: { recoveries: 8, replacements: 0, authorities: 0, doubts: 12 },
  volumes: {
    volumes: 15,
    replacements: 0,
    authorities: 0,
    operations: 3,
    freezes: 3,
    cuts: 4,
    setClocks: 15,
  },
  "clean-stops": { cleanStops: 12, replacements: 0, authorities: 0, freezes: 5, cuts: 8 },
  slots: { slots: 5 },
  backups: { operations: 60 },
  cascades: { cascades: 20 },
  poolers: { poolers: 15, operations: 30, stops: 5, elections: 10, killedSupervisors: 10 },
  sites: { replacements: 0, authorities: 0, operations: 8 },
  major: { replacements: 0, authorities: 0, operations: 4 },
  losses: { authorities: 0, operations: 30 },
  cohorts: { replacements: 40, operations: 40, freezes: 60, elections: 40, cuts: 40 },
};

type Kind = (host: Host) => void;

export class Faults {
  readonly #world: World;
  readonly #invariants: Invariants;
  readonly #group: Group;
  readonly #copies: Copies;
  readonly #snapshots: Snapshots;
  readonly #restores: Restores;
  readonly recoveries: Recoveries;
  readonly volumes: Volumes;
  readonly cleanStops: CleanStops;
  readonly #moves: Moves;
  readonly #waysOut: WaysOut;
  readonly #people: People;
  readonly #replaced = new Set<Host>();

  /** Each as often as it comes up. */
  readonly #kinds: readonly Kind[];

  constructor(world: World, invariants: Invariants, group: Group, people: People) {
    this.#world = world;
    this.#invariants = invariants;
    this.#group = group;
    this.#copies = new Copies(world);
    this.#snapshots = new Snapshots(world);
    this.#restores = new Restores(world, group);
    this.recoveries = new Recoveries(world, invariants, group, {
      powerOff: (host) => this.#powerOff(host),
      boot: (host) => this.boot(host),
      killMember: (host) => this.#killMember(host),
    });
    this.volumes = new Volumes(world, group, {
      powerOff: (host) => this.#powerOff(host),
      boot: (host) => this.boot(host),
    });
    this.cleanStops = new CleanStops(world, (host) => this.boot(host));
    this.#waysOut = new WaysOut(world, group);
    this.#moves = new Moves(world, (host) => this.#killMember(host));
    this.#people = people;
    const more = MORE[world.theme] ?? {};
    const shares: readonly (readonly [share: number, kind: Kind])[] = [
      [more.replacements ?? 5, () => people.replace()],
      [more.operations ?? 12, () => people.operate()],
      [more.doubts ?? 4, () => people.suspectNeedlessly()],
      [more.freezes ?? 13, (host) => this.#freeze(host)],
      [10, (host) => this.#killPostgres(host)],
      [8, (host) => this.#powerOff(host)],
      [3, (host) => this.boot(host)],
      [more.elections ?? 4, () => group.elect()],
      [more.cuts ?? 15, (host) => this.#cut(host)],
      [2, () => world.network.mendAll()],
      [4, (host) => this.#killMember(host)],
      [more.killedSupervisors ?? 5, (host) => this.#killSupervisor(host)],
      [3, (host) => this.#killBoth(host)],
      [more.setClocks ?? 6, (host) => this.#setWallClock(host)],
      [3, (host) => this.#spoilDisk(host)],
      [3, (host) => this.#spoilStarts(host)],
      [more.namedOutsiders ?? 0, () => people.nameOutsider()],
      [more.authorities ?? 3, () => people.turnAuthority()],
      [more.copies ?? 0, (host) => this.#copies.make(host)],
      [more.lockOuts ?? 0, (host) => this.#lockOut(host)],
      [more.sicknesses ?? 0, (host) => this.#sicken(host)],
      [more.longTransactions ?? 0, () => this.#beginLongTransaction()],
      [more.snapshots ?? 0, (host) => this.#setBack(host)],
      [more.pauses ?? 0, (host) => this.#pauseMachine(host)],
      [more.moves ?? 0, (host) => this.#moves.make(host)],
      [more.stops ?? 0, () => people.stopOrStart()],
      [more.restores ?? 0, (host) => this.#restore(host)],
      [more.recoveries ?? 0, (host) => this.recoveries.make(host)],
      [more.volumes ?? 0, (host) => this.volumes.make(host)],
      [more.slots ?? 0, () => people.declareSlot()],
      [more.cascades ?? 0, () => people.changeUpstreams()],
      [more.poolers ?? 0, (host) => this.#spoilPooler(host)],
      [more.cleanStops ?? 0, (host) => this.cleanStops.make(host)],
      [more.hangs ?? 0, (host) => this.#hangMember(host)],
      [more.updates ?? 0, (host) => this.#updatePrograms(host)],
    ];
    this.#kinds = shares.flatMap(([share, kind]) => Array.from({ length: share }, () => kind));
  }

  /** One of them, to somebody. */
  happen(): void {
    const { hosts, chance } = this.#world;
    const host = chance.pick(hosts);
    chance.pick(this.#kinds)(host);
    if (hosts.filter(({ isUp }) => !isUp).length > hosts.length / 2) this.boot(host);
  }

  /** What goes on by itself. */
  pass(passedMs: number): void {
    this.#copies.run(passedMs, this.#group.isLed);
    this.#snapshots.run(passedMs, this.#group.isLed);
    this.#moves.run(passedMs, this.#group.isLed);
    this.#restores.run();
    this.volumes.run();
    this.recoveries.run();
    const isLostForGood = this.#world.theme === "losses" || this.#world.theme === "snapshots";
    if (this.#world.isHealed && isLostForGood) this.#waysOut.run(passedMs);
  }

  /** Fewer than half of the voters, at one moment, and for good. */
  #lose(): void {
    const { chance, hosts, config, lost } = this.#world;
    const countMax = Math.ceil(config.voters.length / 2) - 1;
    const count = 1 + chance.below(Math.max(1, countMax));
    const doomed = [...hosts].sort(() => chance.share() - 0.5).slice(0, count);
    if (doomed.filter(({ id }) => config.voters.includes(id)).length > countMax) return;
    // Without the data there is no way out.
    const hasData = ({ id, supervisor }: Host) => {
      const member = memberById(this.#world.latest, id);
      const isThere = member !== undefined && member.data !== "none" && supervisor.needsClone === null;
      return isThere && member.isLeaving !== true;
    };
    if (!hosts.some((host) => hasData(host) && !doomed.includes(host))) return;
    for (const host of doomed) {
      this.#powerOff(host);
      lost.add(host);
      this.#world.note(`${host.name} is lost for good`);
    }
  }

  /** Everything works again, but for the wall clocks, and for hosts that are lost. */
  end(): void {
    if (this.#world.theme === "losses") this.#lose();
    this.#copies.endAll();
    this.#snapshots.end();
    this.#world.network.mendAll();
    for (const host of this.#world.hosts) {
      this.boot(host);
      this.startMember(host);
      if (!host.supervisor.isRunning) host.supervisor.begin();
      host.process?.thaw();
      host.postgres.thaw();
      host.postgres.isClosed = false;
      host.postgres.lacksLocale = false;
      this.#mendDisk(host);
      host.supervisor.failingStarts = 0;
      host.supervisor.breaksRewind = false;
    }
    this.#world.isHealed = true;
    this.#world.note("healed");
  }

  // --- Hosts and processes -------------------------------------------------------------------------------------------

  #killPostgres({ name, postgres }: Host): void {
    this.#world.note(`${name} postmaster killed`);
    postgres.crash();
  }

  #powerOff(host: Host): void {
    if (!host.isUp) return;
    this.#world.note(`${host.name} dies`);
    // How far it had got with what is agreed is synced with what comes next only.
    host.known = Math.max(0, host.known - this.#world.chance.below(UNSYNCED_MAX)) as LogIndex;
    losePower(host);
    this.#later(host, () => this.boot(host));
    if (this.#world.sabotage === "forget-pledges-at-a-crash") host.supervisor.forgetPledges();
  }

  boot(host: Host): void {
    if (host.isUp || this.#world.lost.has(host) || this.#snapshots.keepsOff(host)) return;
    if (this.#snapshots.refuses(host)) {
      if (!this.#replaced.has(host)) this.#replace(host);
      this.#replaced.add(host);
      return;
    }
    this.#world.note(`${host.name} boots`);
    host.isUp = true;
    host.boots += 1;
    this.#restores.boot(host);
    this.volumes.boot(host);
    this.startMember(host);
  }

  /** At the next boot, if it has a snapshot already. */
  #setBack(host: Host): void {
    if (host.isUp && this.#snapshots.plan(host)) this.#powerOff(host);
  }

  /** At the next boot, once there is a backup. */
  #restore(host: Host): void {
    if (host.isUp && this.#restores.plan(host)) this.#powerOff(host);
  }

  /** The way out that a refused host names. */
  #replace(host: Host): void {
    if (!this.#world.isMember(host)) return;
    this.#people.replace(host.id);
    this.#world.later(host, REPLACED_AGAIN_MS, () => this.#replace(host));
  }

  startMember(host: Host): void {
    if (host.process !== null || !host.isUp) return;
    host.lives += 1;
    host.process = new MemberProcess(this.#world, this.#invariants, this.#group, host);
  }

  #killMember(host: Host): void {
    if (!host.isUp || host.process === null) return;
    this.#world.note(`${host.name}'s member killed`);
    endMember(host);
    this.#world.later(host, this.#world.chance.share() * MEMBER_RESTART_MS, () => this.startMember(host));
  }

  #killBoth(host: Host): void {
    this.#killMember(host);
    this.#killSupervisor(host);
  }

  #killSupervisor(host: Host): void {
    const { name, supervisor, isUp } = host;
    if (!isUp || !supervisor.isRunning) return;
    const share = this.#world.chance.share();
    // Where it holds nobody to a lease, one in four is away (or hangs) for long.
    const isLong = share > 0.75 && supervisor.lease === null;
    this.#world.note(`${name}'s supervisor ${isLong ? "hangs" : "killed"}`);
    supervisor.end();
    this.#world.later(host, share * (isLong ? SUPERVISOR_HANGS_MS : SUPERVISOR_RESTART_MS), () => {
      if (!supervisor.isRunning) supervisor.begin();
    });
  }

  /** A signal stops a member, or all of a PostgreSQL; another lets it go on. */
  #freeze(host: Host): void {
    const { name, isUp, process, postgres } = host;
    if (!isUp) return;
    if (this.#world.chance.is(0.6)) {
      if (process === null || process.isFrozen) return;
      process.freeze();
      this.#world.note(`${name}'s member freezes`);
      this.#later(host, () => {
        process.thaw();
        this.#world.note(`${name}'s member thaws`);
      });
    } else {
      if (!postgres.isRunning || postgres.isFrozen) return;
      postgres.isFrozen = true;
      this.#world.note(`${name}'s PostgreSQL freezes`);
      this.#later(host, () => postgres.thaw());
    }
  }

  #hangMember(host: Host): void {
    const { name, process } = host;
    if (process === null) return;
    this.#world.note(`${name}'s main thread hangs`);
    process.hang();
    this.#later(host, () => process.thaw());
  }

  #updatePrograms({ name, postgres }: Host): void {
    this.#world.note(`${name}'s programs are replaced`);
    postgres.outdatedServer = postgres.server;
  }

  /** PgBouncer is killed, or hangs until its keeper replaces it. */
  #spoilPooler(host: Host): void {
    const { name, pooler } = host;
    if (pooler === undefined) return;
    pooler.isHanging = this.#world.chance.is(0.5);
    this.#world.note(`${name}'s pooler ${pooler.isHanging ? "hangs" : "is killed"}`);
    if (pooler.isHanging) this.#later(host, () => pooler.crash());
    else pooler.crash();
  }

  /** One member, or all of them: roles and databases are the same everywhere. */
  #lockOut(host: Host): void {
    const { chance, hosts } = this.#world;
    const isEverywhere = chance.is(0.5);
    for (const { postgres } of isEverywhere ? hosts : [host]) postgres.isClosed = true;
    this.#world.note(`${isEverywhere ? "all members are" : `${host.name}'s member is`} locked out`);
    this.#later(host, () => {
      for (const { postgres } of isEverywhere ? hosts : [host]) postgres.isClosed = false;
      this.#world.note("nobody is locked out any more");
    });
  }

  /** It ends after a while, or with its primary. Then nothing but a promotion opens the standbys, also when all else is healed. */
  #beginLongTransaction(): void {
    const { chance, hosts } = this.#world;
    for (const host of hosts.filter(({ postgres }) => postgres.kind === "primary" && !postgres.isFrozen)) {
      const { name, postgres } = host;
      const transaction = { server: postgres.server, kind: chance.pick(["savepoints", "lock"] as const) };
      postgres.setLongTransaction(transaction);
      this.#world.note(`${name} has a long transaction with ${transaction.kind}`);
      this.#later(host, () => {
        if (postgres.longTransaction === transaction) postgres.setLongTransaction(null);
      });
    }
  }

  /** A host loses a locale for a while. Or servers lose their shared memory, which nobody but their members mends. */
  #sicken(host: Host): void {
    const { chance, hosts } = this.#world;
    if (chance.is(0.4)) {
      host.postgres.lacksLocale = true;
      this.#world.note(`${host.name} lacks a locale`);
      this.#later(host, () => {
        host.postgres.lacksLocale = false;
      });
      return;
    }
    for (const { name, postgres } of chance.is(0.3) ? hosts : [host]) {
      postgres.sickness = { server: postgres.server, isShutOut: chance.is(0.5) };
      this.#world.note(`${name} loses its shared memory`);
    }
  }

  /**
   * A virtual machine is paused, and its clock stands still with it. Whoever has a lease would keep it too long: that is a known limit, so
   * only others are paused.
   */
  #pauseMachine(host: Host): void {
    const { name, isUp, process, postgres, supervisor, boots } = host;
    const isIdle = !isUp || process === null || process.isFrozen || postgres.isFrozen;
    if (isIdle || supervisor.lease !== null || needsLease(this.#world.latest)) return;
    const pausedAtMs = this.#world.nowMs;
    process.freeze();
    postgres.isFrozen = postgres.isRunning;
    this.#world.note(`${name} is paused`);
    this.#later(host, () => {
      if (host.boots !== boots) return;
      const { offsetMs, rate } = host.clock;
      host.clock = { offsetMs: offsetMs - rate * (this.#world.nowMs - pausedAtMs), rate };
      this.#world.note(`${name} goes on as if no time had passed`);
      postgres.thaw();
      process.thaw();
    });
  }

  /** What befell a host is over after a while. */
  #later(host: Host, happen: () => void): void {
    const { theme, latest } = this.#world;
    const usualMs = theme === "leased" ? LEASED_FAULT_MS_MAX : FAULT_MS_MAX;
    const longestMs =
      theme === "patient" || theme === "local-faults" ? 2 * latest.spec.timing.suspectMs : usualMs;
    this.#world.later(host, this.#world.chance.share() * longestMs, happen);
  }

  // --- Network, clocks, disks ----------------------------------------------------------------------------------------

  /** From all others, or from one; then often in one direction only. */
  #cut(host: Host): void {
    const { chance, hosts, network } = this.#world;
    const isWhole = chance.is(0.6);
    const others = hosts.filter((each) => each !== host);
    if (others.length === 0) return;
    const isOneWay = !isWhole && chance.is(0.6);
    for (const { name } of isWhole ? others : [chance.pick(others)]) {
      network.cut(host.name, name);
      if (!isOneWay) network.cut(name, host.name);
      this.#later(host, () => network.mend(host.name, name));
      this.#world.note(`${host.name} cut from ${name}${isOneWay ? ", one way" : ""}`);
    }
  }

  /** One host's, or everybody's. */
  #setWallClock(host: Host): void {
    const { chance, hosts } = this.#world;
    const jumpMs = chance.is(0.5) ? HOUR_MS : -HOUR_MS;
    const isEverybodys = chance.is(0.5);
    for (const each of isEverybodys ? hosts : [host]) each.wallOffsetMs += jumpMs;
    this.#world.note(
      `${isEverybodys ? "all wall clocks are" : `${host.name}'s wall clock is`} set by ${jumpMs} ms`,
    );
  }

  #spoilDisk(host: Host): void {
    const { chance, hosts } = this.#world;
    if (hosts.some(({ postgres }) => postgres.isDiskStuck)) return;
    host.postgres.isDiskStuck = true;
    host.supervisor.isDiskFull = chance.is(0.5);
    this.#world.note(`${host.name}'s disk ${host.supervisor.isDiskFull ? "is full" : "hangs"}`);
    this.#world.later(host, chance.share() * DISK_MENDED_MS, () => this.#mendDisk(host));
  }

  #mendDisk(host: Host): void {
    host.postgres.isDiskStuck = false;
    host.supervisor.isDiskFull = false;
  }

  #spoilStarts({ name, supervisor }: Host): void {
    const { chance } = this.#world;
    if (chance.is(0.3)) {
      supervisor.breaksRewind = true;
      return;
    }
    supervisor.failingStarts = 1 + chance.below(14);
    supervisor.lacksDirectory = supervisor.failingStarts % 2 === 0;
    this.#world.note(`${name}'s next ${supervisor.failingStarts} starts fail`);
  }
}
