/** Two clusters and the link between them, in one thread and from one seed. After every event all invariants are checked. */
import type { Change } from "../../../src/cluster/command.ts";
import { isAsyncDurability } from "../../../src/cluster/spec/spec.ts";
import { Chance } from "../control-plane/chance.ts";
import { endMember, type Host, losePower } from "../control-plane/host.ts";
import { Network } from "../control-plane/network.ts";
import { afterEvent } from "../control-plane/simulation.ts";
import type { Neighbourhood } from "../control-plane/world.ts";
import { Ledger } from "./ledger.ts";
import { ModelLink } from "./model-link.ts";
import { handOver, link, promote } from "./operators.ts";
import { misbehave, type PlantedBug } from "./planted-bugs.ts";
import { Site } from "./site.ts";

/**
 * `calm`: only handovers. `lagging`: one member lacks the last commits, another pledges late, and the first primary dies at once.
 * `troubled`: faults of every kind. `forced`: and operators who accept a loss.
 */
export type Weather = "calm" | "lagging" | "troubled" | "forced";

/** After these, something is likely to go wrong. */
const STEPS_OF_HANDOVER: readonly Change["kind"][] = [
  ...(["begin-handover", "fence", "cede", "take-offer", "refuse-offer", "appoint"] as const),
  ...(["record-lineage", "record-source", "begin-promotion", "reclaim"] as const),
];
const WAITING_MAX = 150;
const CUT_MS_MAX = 8_000;
const AWAY_MS_MAX = 6_000;
const STEP_MS_MAX = 150;
const LONG_STEP_MS = 400;
const LAG_MS = 300;
/** This outlasts a handover, and a failover after it that waits for a lease. */
const LEASED_AWAY_MS_MAX = 12_000;
const LATE_PLEDGE_MS = 450;

function awayMsMaxOf({ state }: Site): number {
  return isAsyncDurability(state.spec) ? LEASED_AWAY_MS_MAX : AWAY_MS_MAX;
}

export class TwoSites {
  readonly trace: string[] = [];
  readonly sites: readonly [Site, Site];
  readonly ledger: Ledger;
  /** How often each change was committed. */
  readonly counts = new Map<Change["kind"], number>();
  /** Null: nothing happens but writes. */
  weather: Weather | null = null;
  /**
   * Leaders send heartbeats after every long step. Otherwise heartbeats are left to chance, and two long steps without one make a healthy
   * primary seem silent, which causes a failover.
   */
  hasSteadyHeartbeats = false;
  readonly #chance: Chance;
  readonly #network: Network;
  readonly #links: readonly ModelLink[];
  readonly #bug: PlantedBug | null;
  #records = 0;
  /** It receives no WAL for a while. */
  #lagging: Host | null = null;

  constructor(seed: number, bug: PlantedBug | null) {
    this.#bug = bug;
    this.#chance = new Chance(seed);
    this.#network = new Network(this.#chance);
    const hosts = () => this.sites.flatMap((site) => site.hosts);
    const lookAtSource: Neighbourhood["lookAtSource"] = (from, found) =>
      this.#links[this.sites.findIndex((site) => site.hosts.includes(from))]?.look(from, found);
    const shared = { chance: this.#chance, network: this.#network, trace: this.trace, hosts, lookAtSource };
    const first = new Site(seed, 3, true, { ...shared, prefix: "a" });
    const second = new Site(seed, seed % 8 === 0 ? 5 : 3, false, { ...shared, prefix: "b" });
    this.sites = [first, second];
    this.#links = [new ModelLink(first, second), new ModelLink(second, first)];
    this.ledger = new Ledger(this.sites);
    for (const site of this.sites) {
      site.world.observer = {
        logged: () => {},
        elected: () => {},
        regrouped: () => {},
        acts: (host, action) => this.ledger.acts(host, action),
        applied: ({ change }, { state, outcome }) => {
          if (state === null || !outcome.ok) return;
          this.counts.set(change.kind, (this.counts.get(change.kind) ?? 0) + 1);
          this.ledger.agreed(site, change, state);
          this.#afterChange(site, change);
          this.#leaveLaggard(site, change);
        },
      };
      for (const host of site.hosts) site.faults.startMember(host);
    }
  }

  get #isTroubled(): boolean {
    return this.weather === "troubled" || this.weather === "forced";
  }

  /** A moment passes, and something happens on each site. */
  step(): void {
    const chance = this.#chance;
    const passedMs = chance.is(0.01) ? LONG_STEP_MS : 1 + chance.below(12);
    const [first, second] = this.sites;
    const untilMs = first.world.nowMs + passedMs;
    for (let due = this.#network.next(untilMs); due !== null; due = this.#network.next(untilMs)) {
      for (const { world } of this.sites) world.nowMs = Math.max(world.nowMs, due.atMs);
      due.arrive();
      this.#check();
    }
    for (const { world } of this.sites) world.nowMs = untilMs;
    if (this.hasSteadyHeartbeats && passedMs === LONG_STEP_MS)
      for (const { group } of this.sites) group.heartbeats();
    if (second.state.initialization === null) link(first, second);
    for (const site of this.sites) this.#live(site);
    for (const each of this.#links) {
      each.isSlow = this.#isTroubled;
      if (chance.is(0.1)) each.report();
    }
    if (this.weather !== null) this.#disturb();
    this.#check();
  }

  #otherThan(site: Site): Site {
    return this.sites[site === this.sites[0] ? 1 : 0];
  }

  #check(): void {
    for (const site of this.sites) {
      if (this.#bug !== null) misbehave(this.#bug, site, this.#otherThan(site));
      afterEvent(site.world, site.invariants);
    }
    this.ledger.check();
  }

  #live(site: Site): void {
    const chance = this.#chance;
    const host = chance.pick(site.hosts);
    const { isUp, postgres } = host;
    if (isUp) {
      postgres.replayFurther();
      if (postgres.promotion === "none") postgres.receive(this.#lags(site, host) ? 0 : 1 + chance.below(6));
      else if (chance.is(postgres.promotion === "told" ? 0.25 : 0.8)) postgres.promoteFurther();
    }
    const dice = chance.share();
    if (dice < 0.5) this.#write(site, chance.pick(site.hosts));
    else if (dice < 0.7) site.group.heartbeats();
    else if (dice < 0.8 && !site.group.isLed) site.group.elect();
  }

  /** Clients write wherever a server lets them. */
  #write(site: Site, host: Host): void {
    const { name, isUp, postgres } = host;
    if (!isUp || postgres.kind !== "primary" || postgres.isFrozen || postgres.isDiskStuck) return;
    if (postgres.isReadOnly || postgres.wal.length - postgres.acknowledgedUpTo() > WAITING_MAX) return;
    this.#records += 1;
    const record = { id: this.#records, by: name, server: postgres.server };
    postgres.write(record);
    site.invariants.wrote(host, record);
  }

  #disturb(): void {
    const chance = this.#chance;
    const site = chance.pick(this.sites);
    const dice = chance.share();
    if (dice < 0.008 && (this.#isTroubled || this.isWhole())) {
      if (this.weather === "lagging") this.#handOverWithLaggard(site);
      else handOver(site);
    }
    if (!this.#isTroubled) return;
    if (dice > 0.995) site.faults.happen();
    else if (dice > 0.9943) this.#cutLink(site);
    else if (dice > 0.994) for (const host of site.hosts) this.#powerOff(site, host);
    else if (dice > 0.9925 && this.weather === "forced") this.#force();
  }

  #force(): void {
    const isBoth = this.#chance.is(0.4);
    for (const site of isBoth ? this.sites : [this.#chance.pick(this.sites)]) promote(site);
  }

  #afterChange(site: Site, { kind }: Change): void {
    const chance = this.#chance;
    if (!this.#isTroubled || !STEPS_OF_HANDOVER.includes(kind) || !chance.is(0.25)) return;
    site.world.later(site.world.leader, chance.share() * STEP_MS_MAX, () => {
      if (!this.#isTroubled) return;
      const hit = chance.is(0.6) ? site : chance.pick(this.sites);
      const { reign, following } = hit.state;
      const vital = hit.hosts.find(({ id }) => id === (reign?.primaryId ?? following?.headId));
      const dice = chance.share();
      if (dice < 0.25) this.#cutLink(site);
      else if (dice < 0.5) this.#powerOff(hit, vital ?? hit.world.leader);
      else if (dice < 0.6) vital?.postgres.crash();
      else if (dice < 0.7) this.#killMember(hit, hit.world.leader);
      else if (dice < 0.85 && this.weather === "forced") this.#force();
      else hit.faults.happen();
    });
  }

  #handOverWithLaggard(site: Site): void {
    const { world, hosts, state } = this.#otherThan(site);
    if (site.writer === null || this.#lagging !== null) return;
    this.#lagging = hosts.find(({ id }) => id !== state.following?.headId) ?? null;
    world.later(world.leader, LAG_MS, () => handOver(site));
    world.later(world.leader, awayMsMaxOf(site), () => {
      this.#lagging = null;
    });
  }

  /** Under a lease one copy is enough for a handover, so there all but the head lag. */
  #lags({ hosts, state }: Site, host: Host): boolean {
    if (this.#lagging === null || !hosts.includes(this.#lagging)) return false;
    const firstId = state.following?.headId ?? state.reign?.primaryId;
    return isAsyncDurability(state.spec) ? host.id !== firstId : host === this.#lagging;
  }

  #leaveLaggard(site: Site, change: Change): void {
    const { world, hosts } = site;
    if (this.weather === null || this.#lagging === null || !hosts.includes(this.#lagging)) return;
    if (change.kind === "take-offer") {
      const late = hosts.find((host) => host !== this.#lagging && host !== world.leader)?.supervisor;
      late?.end();
      world.later(world.leader, LATE_PLEDGE_MS, () => late?.begin());
    }
    const { spec, reign } = site.state;
    const appointed = change.kind === "appoint" && change.reason === "site-promoted" ? change.memberId : null;
    // The inherited rule ends with the first cohort, and that waits for no standby there.
    const isSettled = change.kind === "settle-cohort" && reign?.reason === "site-promoted";
    const first = isAsyncDurability(spec) ? (isSettled ? reign.primaryId : null) : appointed;
    for (const host of hosts)
      if (host.id === first)
        world.later(host, STEP_MS_MAX, () => this.#powerOff(site, host, awayMsMaxOf(site)));
  }

  #powerOff({ world, faults }: Site, host: Host, awayMsMax = AWAY_MS_MAX): void {
    if (!host.isUp) return;
    world.note(`${host.name} dies`);
    losePower(host);
    world.later(host, this.#chance.share() * awayMsMax, () => faults.boot(host));
  }

  #killMember({ world, faults }: Site, host: Host): void {
    world.note(`${host.name}'s member killed`);
    endMember(host);
    world.later(host, this.#chance.share() * AWAY_MS_MAX, () => faults.startMember(host));
  }

  /** The API in one direction or in both, PostgreSQL, or all of them. */
  #cutLink({ world }: Site): void {
    const chance = this.#chance;
    const what = chance.pick(["one API", "both APIs", "PostgreSQL", "everything"] as const);
    world.note(`the link is cut: ${what}`);
    for (const each of what === "one API" ? [chance.pick(this.#links)] : this.#links) {
      if (what !== "PostgreSQL") each.isApiCut = true;
      if (what === "PostgreSQL" || what === "everything") each.cutPostgres(true);
    }
    world.later(world.leader, chance.share() * CUT_MS_MAX, () => this.#mendLink());
  }

  #mendLink(): void {
    this.sites[0].world.note("the link is mended");
    for (const each of this.#links) {
      each.isApiCut = false;
      each.cutPostgres(false);
    }
  }

  /** Everything works again. */
  heal(): void {
    this.weather = null;
    this.#mendLink();
    for (const { faults } of this.sites) faults.end();
  }

  /** Y3: one site writes, and every other server streams a beginning of its WAL. No operation of the link is left open. */
  isWhole(): boolean {
    const [writing, other] = this.sites[0].state.reign === null ? this.sites.toReversed() : this.sites;
    const primary = writing?.writer?.postgres;
    if (primary === undefined || writing?.state.switchover !== null) return false;
    const following = other?.state.following;
    if (following == null || following.ending !== null || following.history.timeline !== primary.timeline)
      return false;
    return this.sites.every(
      ({ hosts, state }) =>
        state.members.every(({ data }) => data === "ready") &&
        !state.operations.some(({ kind, status }) => status === "running" && kind !== "restart") &&
        hosts.every(({ postgres, supervisor }) => {
          const { wal, timeline, corruption, isReceiving } = postgres;
          const isOfEpoch = supervisor.promises.walEpoch === (state.reign ?? following).epoch;
          const isBeginning = timeline === primary.timeline && primary.wal[wal.length - 1] === wal.at(-1);
          return isOfEpoch && isBeginning && corruption === null && (isReceiving || postgres === primary);
        }),
    );
  }

  describe(): string {
    return this.sites.map((site) => site.describe()).join("\n");
  }
}
