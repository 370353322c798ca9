/**
 * Hosts on which somebody restores a backup by hand while they are off, and an operator who is asked about it (F7): she makes the data the
 * cluster's, or gives it up.
 */
import type { TimelineId } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import type { Group } from "../group.ts";
import type { Host } from "../host.ts";
import { ModelPostgres } from "../model-postgres.ts";
import type { World } from "../world.ts";

const ADOPTED_SHARE = 0.3;
const THINKING_MS_MAX = 20_000;
const ACCEPTED_MS = 60_000;
const ASKED = "somebody decides about restored data";

export class Restores {
  readonly #world: World;
  readonly #group: Group;
  #backup: ModelPostgres | null = null;
  /** Hosts that are off, and will have the backup. */
  readonly #planned = new Set<Host>();
  readonly #decidesAtMs = new Map<Host, number>();

  constructor(world: World, group: Group) {
    this.#world = world;
    this.#group = group;
  }

  /** @returns false where there was no backup yet: there is one now, of this host, or its place is not in order. */
  plan(host: Host): boolean {
    if (host.supervisor.needsClone !== null) return false;
    if (this.#backup === null && host.postgres.isOpen) {
      this.#backup = new ModelPostgres(
        "backup",
        this.#world.surroundings(() => {}),
      );
      this.#backup.copyFrom(host.postgres);
      return false;
    }
    if (this.#backup === null || host.postgres.kind === "absent") return false;
    this.#planned.add(host);
    return true;
  }

  /** A host gets power. */
  boot(host: Host): void {
    if (!this.#planned.delete(host) || this.#backup === null || host.supervisor.needsClone !== null) return;
    const { chance } = this.#world;
    host.postgres.copyFrom(this.#backup);
    // It may have been recovered and promoted before.
    if (chance.is(0.6)) host.postgres.promoteAlone();
    host.supervisor.findOther();
    this.#decidesAtMs.set(host, this.#world.nowMs + chance.share() * THINKING_MS_MAX);
    this.#world.note(`a backup is restored on ${host.name}`);
  }

  run(): void {
    // She also gives up a delayed standby that cannot follow any more.
    const kept = this.#world.hosts.find(({ process }) => process?.reason === "delayed-data-kept");
    if (kept !== undefined && this.#group.isLed && this.#world.chance.is(0.01)) {
      const operationId = this.#world.newOperationId();
      this.#group.agree({ kind: "reinitialize-member", memberId: kept.id, operationId }, ASKED);
    }
    for (const [host, atMs] of this.#decidesAtMs) {
      if (!host.supervisor.isRestored) this.#decidesAtMs.delete(host);
      else if (this.#world.nowMs >= atMs && this.#group.isLed) this.#decide(host);
    }
  }

  #decide(host: Host): void {
    const { chance, latest, leader } = this.#world;
    const { reign } = latest;
    if (reign === null || !host.isUp) return;
    this.#decidesAtMs.set(host, this.#world.nowMs + chance.share() * THINKING_MS_MAX);
    const isPrimary = reign.primaryId === host.id;
    if (!isPrimary && !chance.is(ADOPTED_SHARE)) {
      const operationId = this.#world.newOperationId();
      this.#group.agree({ kind: "reinitialize-member", memberId: host.id, operationId }, ASKED);
      return;
    }
    const { postgres, supervisor } = host;
    if (!postgres.isOpen || postgres.replay.isReplayingOwnWal) return;
    supervisor.perform({ kind: "pledge", epoch: reign.epoch }, () => {});
    const position = { timeline: postgres.timeline as TimelineId, lsn: postgres.wal.length as Lsn };
    const expiresAtMs = this.#world.wallMs(leader) + ACCEPTED_MS;
    const loss = { epoch: reign.epoch, memberId: host.id, position, expiresAtMs, isRestored: true } as const;
    this.#group.agree({ kind: "accept-loss", ...loss }, ASKED);
  }
}
