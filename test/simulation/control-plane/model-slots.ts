/** Replication slots on the servers, and a backup tool that receives all WAL through one, from whoever is primary. */
import type { LogicalSlotsPort, SlotsPort } from "../../../src/agent/ports.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { isMemberSlot, type ObservedLogicalSlots } from "../../../src/cluster/replication/logical-slots.ts";
import type { ObservedSlots, SlotStep } from "../../../src/cluster/replication/replication-slots.ts";
import { isRetentionSlot, retentionSlotOf } from "../../../src/cluster/replication/retention-slots.ts";
import type { Host } from "./host.ts";
import type { Invariants } from "./invariants.ts";
import type { MemberProcess } from "./member-process.ts";
import type { ModelPostgres, WalRecord } from "./model-postgres.ts";
import type { World } from "./world.ts";

export const TOOL = "backup";

/** What a slot keeps, and since when it does. */
export interface ModelSlot {
  /** Null: nobody has used it yet, and it keeps nothing. */
  readonly restart: number | null;
  readonly began: number;
}

const ANSWER_MS_MAX = 60;
const RECORDS_AT_ONCE = 12;
const AWAY_MS_MAX = 15_000;

export class ModelSlotsPort implements SlotsPort {
  readonly #world: World;
  readonly #host: Host;
  readonly #process: MemberProcess;

  constructor(world: World, host: Host, process: MemberProcess) {
    this.#world = world;
    this.#host = host;
    this.#process = process;
  }

  slots(names: readonly string[]): Promise<ObservedSlots> {
    return this.ask((postgres) => ({
      redoLsn: postgres.redo as Lsn,
      slots: [...postgres.slots]
        .filter(([name]) => names.includes(name) || isRetentionSlot(name))
        .map(([name, { restart }]) => ({
          name,
          restartLsn: restart as Lsn | null,
          keptBytes: postgres.wal.length - (restart ?? postgres.wal.length),
          isActive: false,
          isPhysical: true,
          isLost: false,
        })),
    }));
  }

  changeSlot(step: SlotStep): Promise<void> {
    return this.ask((postgres) => {
      this.#world.note(
        `${this.#host.name} slot ${step.kind}${step.kind === "advance" ? ` to ${step.toLsn}` : ""}`,
      );
      if (step.kind === "drop") postgres.slots.delete(step.name);
      else if (step.kind === "create") postgres.createSlot(step.name, step.isReserving);
      else {
        const isTooFar =
          this.#world.sabotage ===
          (isRetentionSlot(step.name) ? "move-slots-past-their-members" : "move-slots-on-too-far");
        postgres.advanceSlot(step.name, isTooFar ? Number.POSITIVE_INFINITY : step.toLsn);
      }
      this.#checkRetention(step.name);
    });
  }

  /** U9: the primary's slot for a member lets go of no WAL that this member lacks. */
  #checkRetention(name: string): void {
    const { latest, hosts } = this.#world;
    const { id, postgres } = this.#host;
    const owner = hosts.find((host) => retentionSlotOf(host.id) === name);
    const { restart = null, began } = postgres.slots.get(name) ?? {};
    // Where a slot begins, PostgreSQL's last checkpoint decides.
    if (restart === began) return;
    const isPrimary = latest.reign?.primaryId === id && latest.reign.fence === null;
    if (owner === undefined || restart === null || !isPrimary || !owner.postgres.isOpen) return;
    if (owner.postgres.wal[restart - 1] !== postgres.wal[restart - 1])
      this.#world.broken(
        "U9",
        `${this.#host.name} keeps WAL for ${owner.name} from ${restart} on, and it needs more`,
      );
  }

  ask<T>(answer: (postgres: ModelPostgres) => T): Promise<T> {
    const { chance } = this.#world;
    return new Promise((resolve, reject) => {
      this.#world.later(this.#host, chance.share() * ANSWER_MS_MAX, () => {
        const { postgres } = this.#host;
        const isThere = postgres.isOpen && !postgres.isFrozen;
        const value = isThere ? answer(postgres) : null;
        this.#process.enter(() => (isThere ? resolve(value as T) : reject(new Error("no answer"))));
      });
    });
  }
}

/** The same for the slots of members, through which standbys stream where there is logical replication. */
export class ModelLogicalSlotsPort extends ModelSlotsPort implements LogicalSlotsPort {
  logicalSlots(): Promise<ObservedLogicalSlots> {
    return this.ask((postgres) => ({
      version: "18.6",
      logical: [],
      members: [...postgres.slots]
        .filter(([name]) => isMemberSlot(name))
        .map(([name, { restart }]) => ({
          name,
          isActive: postgres.isOccupied(name),
          isLost: false,
          keptBytes: restart === null ? 0 : 1,
        })),
    }));
  }

  logRunningTransactions(): Promise<void> {
    return this.ask(() => undefined);
  }
}

/** Receives all changes from whoever is primary. */
export class Consumer {
  readonly #world: World;
  /** How far it got. */
  received = 0;

  constructor(world: World) {
    this.#world = world;
  }

  receive({ postgres, supervisor }: Host, invariants: Invariants): void {
    const isIgnored = this.#world.sabotage === "send-consumers-what-no-standby-has";
    const end = isIgnored ? postgres.wal.length : postgres.consumable;
    this.received = Math.max(this.received, end);
    invariants.tellConsumer(postgres, end, supervisor.promises.walEpoch);
  }
}

export class BackupTool {
  readonly #world: World;
  #from: Host | null = null;
  #taken = 0;
  /** Slots are where it was then. If it had to begin anew since, they keep nothing of what it asks for a second time. */
  #furthest = 0;
  #last: WalRecord | undefined;
  #awayUntilMs = 0;
  /** How often it went on with another primary. */
  continued = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** It is let in by a load balancer, and takes some more. U4: no WAL is missing that a slot was there for. */
  receive(host: Host): void {
    const { nowMs, chance } = this.#world;
    if (nowMs < this.#awayUntilMs) return;
    // Only who was away for a while needs what the slot keeps.
    if (chance.is(0.05)) this.#awayUntilMs = nowMs + chance.share() * AWAY_MS_MAX;
    const { postgres, name } = host;
    const slot = postgres.slots.get(TOOL);
    if (slot === undefined) return;
    // What it has may be of no history any more. Then somebody makes a new base backup.
    const isKnown = this.#from !== null && postgres.wal[this.#taken - 1] === this.#last;
    const isMissing = isKnown && this.#taken < postgres.walFrom;
    if (isMissing && this.#taken === this.#furthest && slot.began <= this.#taken)
      this.#world.broken(
        "U4",
        `${name} has no WAL from ${this.#taken} on, and had a slot since ${slot.began}`,
      );
    const goesOn = isKnown && this.#taken >= postgres.walFrom;
    if (goesOn && this.#from !== host) this.continued += 1;
    this.#from = host;
    const from = goesOn ? this.#taken : (slot.restart ?? postgres.flushed);
    // The last file that it has is not complete, and after a failover it begins that one anew.
    this.#taken = Math.max(from, Math.min(postgres.acknowledgedUpTo(), from + RECORDS_AT_ONCE));
    this.#furthest = Math.max(this.#furthest, this.#taken);
    this.#last = postgres.wal[this.#taken - 1];
    const began = slot.restart === null ? from : slot.began;
    postgres.slots.set(TOOL, { restart: Math.max(slot.restart ?? 0, this.#taken), began });
  }
}
