/**
 * All hosts but one are given up, and an operator recovers the cluster there (F8): from what that host knows, or from an old backup of the
 * state. Later the others join again as new members, with their data and their supervisors' promises.
 */
import type { MemberId } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { recoveryChange } from "../../../../src/cluster/members/recover-group.ts";
import { type ClusterState, memberById } from "../../../../src/cluster/state.ts";
import { member } from "../../../support/situation.ts";
import type { Group } from "../group.ts";
import { addressesOf, type Host } from "../host.ts";
import type { Invariants } from "../invariants.ts";
import { admitted } from "../model-certificates.ts";
import type { World } from "../world.ts";

/** What an operator does to hosts. */
export interface Switches {
  powerOff(host: Host): void;
  boot(host: Host): void;
  killMember(host: Host): void;
}

/** Recoveries read a clock that is right. */
const TODAY_MS = 1_800_000_000_000;
const THINKING_MS_MAX = 4_000;
const TOKEN_MS = 1_000;
const ASKED = "a former host joins";

export class Recoveries {
  readonly #world: World;
  readonly #invariants: Invariants;
  readonly #group: Group;
  readonly #switches: Switches;
  #backup: ClusterState | null = null;
  #survivor: Host | null = null;
  /** Hosts that were left behind, and have not joined yet. */
  #former: readonly Host[] = [];
  #actsAtMs = 0;
  #joins = 0;
  /** The next recovery waits for a primary that runs: few would meet one by chance. */
  #awaitsPrimary = false;

  constructor(world: World, invariants: Invariants, group: Group, switches: Switches) {
    this.#world = world;
    this.#invariants = invariants;
    this.#group = group;
    this.#switches = switches;
  }

  /** The operator has more to do. */
  get isUnderWay(): boolean {
    return this.#former.length > 0;
  }

  /** The first time, somebody makes a backup. It is used again and again. */
  make(host: Host): void {
    const { chance, latest } = this.#world;
    if (latest.reign === null) return;
    if (this.#backup === null || chance.is(0.1)) this.#backup = latest;
    else if (chance.is(0.5)) this.#awaitsPrimary = true;
    else this.#recoverAnyhow(host);
  }

  #recoverAnyhow(host: Host): void {
    const { chance } = this.#world;
    const backup = chance.is(0.5) ? this.#backup : null;
    this.#recover(host, backup ?? this.#world.knownTo(host), chance.is(0.5));
  }

  #recover(host: Host, from: ClusterState, makePrimary: boolean): void {
    const world = this.#world;
    if (from.reign === null || memberById(from, host.id) === undefined || !hasWholeData(host)) return;
    const others = world.hosts.filter((each) => each !== host);
    for (const other of others) {
      this.#switches.powerOff(other);
      world.lost.add(other);
      world.removeHost(other);
    }
    this.#former = [...this.#former, ...others];
    if (world.chance.is(0.3)) this.#switches.powerOff(host);
    else this.#switches.killMember(host);
    const change = this.#change(host, from, makePrimary);
    const { state: after, outcome } = apply(from, {
      id: world.newCommandId(),
      atMs: 0,
      by: "offline",
      change,
    });
    const state = outcome.ok && after !== null ? after : world.broken("F8", `${change.kind} is refused`);
    this.#invariants.recovered(host);
    this.#group.beginAnew(host, state);
    host.certificates = admitted(state);
    this.#survivor = host;
    this.#actsAtMs = world.nowMs + 1_000 + world.chance.share() * THINKING_MS_MAX;
    const how = makePrimary ? "as primary" : "as it is";
    world.note(`${host.name} is recovered ${how}, from epoch ${from.reign.epoch} to ${state.epochFloor}`);
  }

  #change(host: Host, from: ClusterState, makePrimary: boolean): Change {
    const { chance, nowMs, sabotage } = this.#world;
    const request = { clusterId: from.clusterId, memberId: host.id, makePrimary };
    if (sabotage === "recover-in-the-old-epoch") return { kind: "recover-group", ...request };
    // The command does not always find the supervisor's files.
    const promisedEpoch = chance.is(0.5) ? host.supervisor.promises.newestEpoch : 0;
    return recoveryChange(from, { ...request, wallMs: TODAY_MS + nowMs, promisedEpoch });
  }

  run(): void {
    const world = this.#world;
    const primary = world.hosts.find(({ isUp, postgres }) => isUp && postgres.kind === "primary");
    if (this.#awaitsPrimary && primary !== undefined && !world.isHealed && world.chance.is(0.02)) {
      this.#awaitsPrimary = false;
      this.#recoverAnyhow(primary);
    }
    const { reign } = world.latest;
    const survivor = this.#survivor;
    if (survivor === null || reign === null) return;
    for (const { name, supervisor } of world.hosts) {
      const { newestEpoch } = supervisor.promises;
      if (newestEpoch > reign.epoch)
        world.broken("F8", `${name} knows epoch ${newestEpoch}, and refuses what is asked in ${reign.epoch}`);
    }
    if (world.nowMs < this.#actsAtMs || !this.#group.isLed) return;
    this.#actsAtMs = world.nowMs + 1_000 + world.chance.share() * THINKING_MS_MAX;
    const [next, ...rest] = this.#former;
    // The way out that the leader prints.
    if (survivor.process?.decision?.reason === "reign-abandoned") this.#recover(survivor, world.latest, true);
    else if (next !== undefined && reign.fence === null && reign.isAbandoned !== true && this.#join(next))
      this.#former = rest;
  }

  #join(host: Host): boolean {
    const world = this.#world;
    this.#joins += 1;
    const tokenId = `again-${this.#joins}`;
    const id = `${tokenId}-${host.id}` as MemberId;
    const expiresAtMs = world.wallMs(world.leader) + TOKEN_MS;
    this.#group.agree({ kind: "create-join-token", tokenId, secretHash: "", expiresAtMs }, ASKED);
    const joiner = {
      ...member(host.name, { data: "none" }),
      ...addressesOf(host),
      id,
      name: `${host.name}-${this.#joins}`,
    };
    if (!this.#group.agree({ kind: "add-member", member: joiner, joinTokenId: tokenId }, ASKED)) return false;
    Object.assign(host, { id, known: world.end, certificates: admitted(world.latest) });
    world.hosts = [...world.hosts, host];
    world.lost.delete(host);
    world.note(`${host.name} joins again`);
    this.#switches.boot(host);
    return true;
  }
}

/** The command refuses other data, and a copy that is not consistent yet needs its source. */
function hasWholeData({ isUp, postgres, supervisor }: Host): boolean {
  const isWhole = supervisor.needsClone === null && supervisor.look().work === null;
  return isUp && isWhole && postgres.kind !== "absent" && postgres.consistentAt === null;
}
