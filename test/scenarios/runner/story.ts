/**
 * The simulator's cluster without chance: production's loops over the models of PostgreSQL, its supervisor and the log, under all
 * invariants. Nothing happens to it but what a scenario says.
 */
import type { MemberId } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { Durability } from "../../../src/cluster/spec/spec.ts";
import { Group } from "../../simulation/control-plane/group.ts";
import { type Host, isAlive, losePower } from "../../simulation/control-plane/host.ts";
import { Invariants } from "../../simulation/control-plane/invariants.ts";
import { MemberProcess } from "../../simulation/control-plane/member-process.ts";
import { afterEvent } from "../../simulation/control-plane/simulation.ts";
import { FIRST_AUTHORITY, World } from "../../simulation/control-plane/world.ts";
import { clusterState, id, member, SHORT_SPEC } from "../../support/situation.ts";
import { Narrator } from "./narrator.ts";

const TICK_MS = 10;
const HEARTBEAT_MS = 100;
/** After so long without anything new, time passes a heartbeat at a time. */
const CALM_MS = 1_500;
/** Without a leader for this long, another member leads. */
const ELECTION_MS = 600;
/** Nothing new for this long is rest: longer than any patience but that with a promotion. */
const REST_MS = 5_000;
const WAIT_MS_MAX = 300_000;

export class Story {
  readonly world: World;
  readonly narrator: Narrator;
  /** Hosts whose WAL stream brings nothing. */
  readonly stalled = new Set<Host>();
  /** Also those that have left the cluster. */
  readonly #hosts = new Map<string, Host>();
  readonly #invariants: Invariants;
  readonly #group: Group;
  #heartbeat = { atMs: 0, news: "" };
  #ledAtMs = 0;
  #records = 0;
  #replacements = 0;

  constructor(size: number, durability: Durability) {
    const state = clusterState({
      authority: FIRST_AUTHORITY,
      featureLevel: FEATURE_LEVEL,
      members: Array.from({ length: size }, (_, index) => member(`m${index + 1}`, { data: "none" })),
      initialization: null,
      reign: null,
      systemIdentifier: null,
      spec: { ...SHORT_SPEC, durability },
    });
    this.world = new World(null, state, "none", "all");
    this.#invariants = new Invariants(this.world);
    this.#group = new Group(this.world, this.#invariants);
    this.narrator = new Narrator(this.world);
    this.world.observer = this.narrator;
    for (const host of this.world.hosts) this.startMember(host);
    this.#group.elect();
  }

  host(name: string): Host {
    const found = this.#hosts.get(name);
    if (found === undefined) throw new Error(`there is no member '${name}'`);
    return found;
  }

  // --- Time ----------------------------------------------------------------------------------------------------------

  run(durationMs: number): void {
    for (const endMs = this.world.nowMs + durationMs; this.world.nowMs < endMs;) this.#tick();
  }

  /** Lets time pass until nothing new happens. */
  settle(): void {
    this.#runUntil("rest", () => this.narrator.quietMs >= REST_MS);
  }

  /** Lets time pass until a line holds these words. */
  until(words: string): void {
    this.#runUntil(`'${words}'`, () => this.narrator.has(words));
  }

  #runUntil(what: string, isThere: () => boolean): void {
    for (const endMs = this.world.nowMs + WAIT_MS_MAX; !isThere(); this.#tick())
      if (this.world.nowMs > endMs) throw new Error(`no ${what} within ${WAIT_MS_MAX / 1000} s`);
  }

  #tick(): void {
    this.#lead();
    this.world.pass(this.narrator.quietMs < CALM_MS ? TICK_MS : HEARTBEAT_MS, () => this.#afterEvent());
    this.#runPostgres();
    this.#afterEvent();
    this.narrator.addHold();
  }

  #afterEvent(): void {
    afterEvent(this.world, this.#invariants);
    this.narrator.addWaits();
  }

  /** A leader sends what is new at once, and else a heartbeat now and then. */
  #lead(): void {
    const { nowMs, leader, end, hosts, latest } = this.world;
    if (this.#group.isLed) this.#ledAtMs = nowMs;
    else if (nowMs - this.#ledAtMs >= ELECTION_MS) this.#group.elect();
    const news = `${end} ${leader.process?.board.significantVersion} ${hosts.map(isAlive)}`;
    if (news === this.#heartbeat.news && nowMs - this.#heartbeat.atMs < HEARTBEAT_MS) return;
    this.#heartbeat = { atMs: nowMs, news };
    this.#group.heartbeats();
    for (const host of hosts) {
      const isRemoved = latest.removed?.some((each) => each.id === host.id) === true;
      if (!isRemoved || !isAlive(host) || !this.world.reaches(leader, host)) continue;
      this.narrator.add(`${host.name}: hears that it was removed, stops PostgreSQL and ends`);
      this.#group.leave(host);
      // Only its member has ended.
      host.isUp = true;
    }
  }

  /** Each server is as quick as it can be. */
  #runPostgres(): void {
    for (const host of this.world.hosts) {
      const { postgres } = host;
      if (!host.isUp) continue;
      if (!this.stalled.has(host)) postgres.receiveAll();
      else if (postgres.isReceiving) postgres.receive(0);
      postgres.replayFurther();
      if (postgres.promotion === "told") postgres.promoteFurther();
      if (postgres.promotion === "opening") postgres.promoteFurther();
    }
  }

  // --- What people do ------------------------------------------------------------------------------------------------

  ask(change: Change, why = "somebody asked"): void {
    this.#group.agree(change, why);
  }

  /** A new machine is let in. One that replaces another has its name, empty disks and a new identity. */
  join(name: string, replaced?: Host): void {
    const { world } = this;
    if (replaced !== undefined) {
      this.powerOff(replaced);
      world.removeHost(replaced);
    }
    const memberId: MemberId = id(replaced === undefined ? name : `x${900 + ++this.#replacements}`);
    const token = { tokenId: world.newOperationId(), secretHash: "", expiresAtMs: world.nowMs + WAIT_MS_MAX };
    this.ask({ kind: "create-join-token", ...token, ...(replaced && { replaces: replaced.id }) });
    const joiner = member(name, { id: memberId, data: "none" });
    this.ask({ kind: "add-member", member: joiner, joinTokenId: token.tokenId });
    const host = world.addHost(name, memberId);
    host.known = world.end;
    this.startMember(host);
  }

  /** Commits on every PostgreSQL that takes them, appointed or not. */
  write(count: number): void {
    const primaries = this.world.hosts.filter(({ isUp, postgres }) => isUp && postgres.kind === "primary");
    if (primaries.length === 0) this.narrator.add("nobody takes writes");
    for (const host of primaries) {
      const { name, postgres } = host;
      const { server } = postgres;
      const records = Array.from({ length: count }, () => ({ id: ++this.#records, by: name, server }));
      for (const record of records) {
        postgres.write(record);
        this.#invariants.wrote(host, record);
      }
      this.#runPostgres();
      this.#tick();
      const acknowledged = records.filter((record) => this.#invariants.acknowledged.includes(record));
      this.narrator.add(`${name} wrote ${count}, ${acknowledged.length} acknowledged`);
    }
  }

  show(): void {
    const commits = this.#invariants.acknowledged.filter((record) => record.id > 0);
    this.narrator.show([...this.#hosts.values()], commits);
  }

  // --- What befalls hosts --------------------------------------------------------------------------------------------

  /** Its connections break: standbys do not wait for a timeout. */
  powerOff(host: Host): void {
    host.postgres.crash();
    this.#runPostgres();
    losePower(host);
  }

  boot(host: Host): void {
    host.isUp = true;
    host.boots += 1;
    this.startMember(host);
  }

  startMember(host: Host): void {
    if (host.process !== null) return;
    this.#hosts.set(host.name, host);
    host.lives += 1;
    host.process = new MemberProcess(this.world, this.#invariants, this.#group, host);
  }

  /** No packet passes between these, neither guacamole's nor PostgreSQL's. */
  cut({ name }: Host, others: readonly Host[]): void {
    for (const other of others.filter((each) => each.name !== name)) {
      this.world.network.cut(name, other.name);
      this.world.network.cut(other.name, name);
    }
  }
}
