/**
 * Hosts are shut down in order: the member ends, then PostgreSQL in fast mode, then the power goes. A primary then starts again as it
 * was, with its unlogged tables, unless its volume is a snapshot of an earlier end (F22).
 */
import { endMember, type Host, losePower } from "../host.ts";
import type { World } from "../world.ts";

/** Between the stops, and between the boots, of hosts that go together. */
const APART_MS_MAX = 3_000;
/** A member may outlive its PostgreSQL. */
const MEMBER_FIRST_SHARE = 0.7;

export class CleanStops {
  readonly #world: World;
  readonly #boot: (host: Host) => void;

  constructor(world: World, boot: (host: Host) => void) {
    this.#world = world;
    this.#boot = boot;
  }

  /** Of this host, or of all, at any moment. */
  make(host: Host): void {
    const { chance, hosts } = this.#world;
    const spreadMs = chance.pick([0, 50, APART_MS_MAX]);
    for (const each of chance.is(0.6) ? hosts : [host]) {
      const isMemberFirst = chance.is(MEMBER_FIRST_SHARE);
      this.#world.later(each, chance.share() * spreadMs, () => {
        if (!isMemberFirst && each.isUp) each.postgres.stop();
        this.#world.later(each, isMemberFirst ? 0 : chance.share() * 200, () => {
          this.shutDown([each]);
          this.boot([each]);
        });
      });
    }
  }

  /** Their servers end in this order. */
  shutDown(hosts: readonly Host[]): void {
    for (const host of hosts.filter(({ isUp }) => isUp)) {
      this.#world.note(`${host.name} is shut down`);
      endMember(host);
      if (host.postgres.isRunning) host.postgres.stop();
      const { isFinal } = host.postgres;
      losePower(host);
      host.postgres.isFinal = isFinal;
    }
  }

  /** Seconds apart, in any order. */
  boot(hosts: readonly Host[]): void {
    for (const host of hosts)
      this.#world.later(host, this.#world.chance.share() * APART_MS_MAX, () => this.#boot(host));
  }
}
