/**
 * Hosts that get new addresses: one, several, or all at once. Each member reports its own (F16). Where a member finds no majority any more,
 * somebody does what `guacamole status` says there, and it must help (F10).
 */
import { describeWarnings } from "../../../../src/api/status/warnings.ts";
import { memberById } from "../../../../src/cluster/state.ts";
import { parseAddressChanges } from "../../../../src/recovery/set-address-command.ts";
import { mergePeers } from "../../../../src/store/identity.ts";
import { addressesOf, type Host, isAlive } from "../host.ts";
import type { World } from "../world.ts";

/** So long the others may take to learn where a member is, while it runs and can reach who leads. */
const REPORTED_MS_MAX = 20_000;
/** So long somebody watches members that find no majority before the command is typed. */
const READING_MS = 5_000;
/** So long they may take to find one after it. */
const FOUND_MS_MAX = 10_000;

/** As the warning has it. */
const COMMAND = /'guacamole recover set-address ([^']+)'/;

export class Moves {
  readonly #world: World;
  readonly #restart: (host: Host) => void;
  /** For how long each has been unknown at its new address, without anything that would have kept it from telling. */
  readonly #untoldMs = new Map<Host, number>();
  /** For how long each member has found no leader, or since somebody did what helps. */
  readonly #lostMs = new Map<Host, number>();
  /** Where the command was run since. */
  readonly #followed = new Set<Host>();
  #moves = 0;

  /** @param restart ends a member, and starts it again with what its files say then. */
  constructor(world: World, restart: (host: Host) => void) {
    this.#world = world;
    this.#restart = restart;
  }

  /** One host moves, or some with it, or all. */
  make(host: Host): void {
    const { chance, hosts } = this.#world;
    const dice = chance.share();
    const moving =
      dice < 0.5 ? [host] : hosts.filter((each) => each === host || dice > 0.75 || chance.is(0.5));
    this.#world.hasMoves = true;
    this.#followed.clear();
    this.#lostMs.clear();
    for (const each of moving) {
      this.#moves += 1;
      each.address = `${each.name}.${this.#moves}`;
      this.#untoldMs.delete(each);
      this.#world.note(`${each.name} moves to ${each.address}`);
      this.#restart(each);
    }
  }

  /** Some time has passed. */
  run(passedMs: number, isLed: boolean): void {
    if (!this.#world.hasMoves) return;
    if (isLed) this.#checkReports(passedMs);
    this.#watch(passedMs, isLed);
  }

  /** F16 */
  #checkReports(passedMs: number): void {
    const { hosts, latest, leader } = this.#world;
    for (const host of hosts) {
      const member = memberById(latest, host.id);
      const isTold = member === undefined || member.peerAddress === addressesOf(host).peerAddress;
      const canTell = isAlive(host) && (host === leader || this.#world.reaches(host, leader));
      const untoldMs = isTold || !canTell ? 0 : (this.#untoldMs.get(host) ?? 0) + passedMs;
      this.#untoldMs.set(host, untoldMs);
      if (untoldMs > REPORTED_MS_MAX)
        this.#world.broken("F16", `${host.name} is at ${host.address}, and the cluster does not know`);
    }
  }

  /** F10: members that nothing but their addresses keeps from a leader, or from a majority that could elect one. */
  #watch(passedMs: number, isLed: boolean): void {
    const { hosts, leader } = this.#world;
    const isFollowing = (host: Host) => isLed && (host === leader || this.#world.reaches(host, leader));
    const lost = hosts.filter(isAlive).filter((host) => !isFollowing(host) && this.#isLost(host, isLed));
    const isNowLost = new Set<Host>(lost);
    for (const host of hosts) {
      if (isNowLost.has(host)) this.#lostMs.set(host, (this.#lostMs.get(host) ?? 0) + passedMs);
      else if (isAlive(host)) {
        this.#lostMs.delete(host);
        this.#followed.delete(host);
      }
    }
    const isLostFor = (host: Host, ms: number) => (this.#lostMs.get(host) ?? 0) > ms;
    const stuck = lost.filter((host) => this.#followed.has(host) && isLostFor(host, FOUND_MS_MAX));
    if (stuck.length > 0) {
      const names = stuck.map(({ name }) => name).join(", ");
      this.#world.broken("F10", `'guacamole recover set-address' was run on ${names}, and does not help`);
    }
    // A member says nothing as long as it believes in a leader, who may have lost the majority a moment ago.
    const isAlone = ({ process }: Host) => process?.consensus.raft.leaderId === null;
    const reading = lost.filter(
      (host) => !this.#followed.has(host) && isLostFor(host, READING_MS) && isAlone(host),
    );
    if (reading.length > 0) this.#follow(reading, lost);
  }

  #isLost(host: Host, isLed: boolean): boolean {
    const { hosts, config, network, leader } = this.#world;
    if (!this.#world.isMember(host)) return false;
    // Between it and the leader others may still report for it. Then it says nothing.
    if (isLed) return network.connects(host.name, leader.name) && this.#commandOf(host) !== null;
    const voters = hosts.filter((other) => config.voters.includes(other.id) && isAlive(other));
    const isMajority = (some: readonly Host[]) => some.length * 2 > config.voters.length;
    const there = voters.filter((other) => other === host || network.connects(host.name, other.name));
    const found = there.filter((other) => other === host || this.#world.reaches(host, other));
    return isMajority(there) && !isMajority(found);
  }

  /** Each of them says the command in its status, and there it is run. */
  #follow(reading: readonly Host[], lost: readonly Host[]): void {
    for (const host of reading) {
      const command = this.#commandOf(host);
      if (command === null) {
        this.#world.broken("F10", `${host.name} finds no majority, and does not say what helps`);
        return;
      }
      const addresses = new Map(
        command.split(" ").map((each): [string, string] => {
          const name = each.replace(/=ADDRESS$/, "");
          return [name, this.#addressOf(name)];
        }),
      );
      this.#world.note(`somebody runs 'guacamole recover set-address' on ${host.name}`);
      const moves = parseAddressChanges(this.#world.knownTo(host), host.id, addresses);
      if (!moves.ok) this.#world.broken("F10", `${host.name} refuses the command: ${moves.error}`);
      else if (this.#world.sabotage !== "forget-where-others-are")
        host.peers = mergePeers(host.peers, moves.value.moved);
      this.#restart(host);
    }
    for (const host of reading) this.#followed.add(host);
    // What is done on one can help the others.
    for (const host of lost) this.#lostMs.set(host, 0);
  }

  #commandOf(host: Host): string | null {
    const { process } = host;
    if (process === null) return null;
    const { state, raft, observations, appliedIndex } = process.consensus;
    const [nowMs, nowWallMs] = [this.#world.hostMs(host), this.#world.wallMs(host)];
    const snapshot = {
      selfId: host.id,
      selfStatus: null,
      state,
      raft,
      observations,
      appliedIndex,
      nowMs,
      nowWallMs,
    };
    const warnings = describeWarnings(snapshot, new Date(nowWallMs).toISOString());
    return warnings.map(({ hint }) => COMMAND.exec(hint)?.[1]).find((each) => each !== undefined) ?? null;
  }

  /** The same line is for every host: whoever types it knows where the members are now, whatever a host has missed. */
  #addressOf(name: string): string {
    const { hosts, latest } = this.#world;
    const member = latest.members.find((each) => each.name === name);
    return hosts.find(({ id }) => id === member?.id)?.address ?? name;
  }
}
