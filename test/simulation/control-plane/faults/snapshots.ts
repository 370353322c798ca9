/**
 * Hosts that are set back to a snapshot. Such a host has forgotten what it acknowledged, so the others must refuse it (F14), and somebody
 * replaces it, as its message says.
 */
import type { LogIndex } from "../../../../src/base/ids.ts";
import { memberById } from "../../../../src/cluster/state.ts";
import type { Host } from "../host.ts";
import type { World } from "../world.ts";

/** So long somebody must have led while the host was off who had heard of it: only such a leader can note the end of its log. */
const LED_MS_MIN = 8_000;
/** So many entries a snapshot lacks at least: the last ones may not have been seen on the host. */
const FORGOTTEN_MIN = 20;

export class Snapshots {
  readonly #world: World;
  /** How much of the log each snapshot has. */
  readonly #taken = new Map<Host, LogIndex>();
  /** Hosts that are off, and will be set back: how long somebody has led since, and how much of the log they had. */
  readonly #planned = new Map<Host, { ledMs: number; readonly known: LogIndex }>();
  readonly #refused = new Set<Host>();

  constructor(world: World) {
    this.#world = world;
  }

  /** @returns false for a host that has no snapshot that is old enough. */
  plan(host: Host): boolean {
    const taken = this.#taken.get(host) ?? host.known;
    if (host.postgres.kind !== "standby" || host.known - taken < FORGOTTEN_MIN) return false;
    // A majority must stay up, or nobody leads.
    if (this.#world.hosts.some(({ isUp }) => !isUp)) return false;
    this.#planned.set(host, { ledMs: 0, known: host.known });
    return true;
  }

  /** Whether a host stays off for now: few would be off for long enough by chance. */
  keepsOff(host: Host): boolean {
    const planned = this.#planned.get(host);
    return planned !== undefined && planned.ledMs < LED_MS_MIN;
  }

  /** Hosts that still wait come back as they are. */
  end(): void {
    for (const host of this.#planned.keys()) if (this.keepsOff(host)) this.#planned.delete(host);
  }

  /** Some time has passed. Each host's snapshot is taken as soon as it has a log, since histories have few entries. */
  run(passedMs: number, isLed: boolean): void {
    for (const host of this.#world.hosts)
      if (host.known > 0 && !this.#taken.has(host)) this.#taken.set(host, host.known);
    if (!isLed) return;
    const observations = this.#world.leader.process?.consensus.observations;
    for (const [host, planned] of this.#planned) if (observations?.has(host.id)) planned.ledMs += passedMs;
  }

  /** A host gets power, and may have been set back. @returns whether the others refuse it. */
  refuses(host: Host): boolean {
    const planned = this.#planned.get(host);
    this.#planned.delete(host);
    const known = this.#taken.get(host);
    const member = memberById(this.#world.latest, host.id);
    if (planned === undefined || known === undefined || member === undefined) return this.#refused.has(host);
    this.#world.note(`${host.name} is set back from entry ${planned.known} to ${known}`);
    if (known >= (member.logIndex ?? 0))
      this.#world.broken("F14", `${host.name} takes part, and has forgotten what it acknowledged`);
    this.#refused.add(host);
    return true;
  }
}
