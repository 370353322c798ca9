/** The state of the small world, and the bounds within which it is searched. */

import type { Epoch, MemberId } from "../../../src/base/ids.ts";
import type { FencingState, MemberStatus, SynchronousStatus } from "../../../src/cluster/observation.ts";
import type { SyncStandbysId } from "../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { RuleRecord } from "../../../src/supervisor/safety/fencing-state.ts";
import { id } from "../../support/situation.ts";
import { idOf } from "./canonical.ts";
import type { FaultName } from "./faults.ts";
import type { Server, WalRecord } from "./postgres.ts";

export interface Bounds {
  /** The members with PostgreSQL. The first one is the primary of epoch 1. */
  readonly members: number;
  readonly hasWitness?: true;
  /** The spec's `synchronousStandbys`. */
  readonly k: number;
  /** The rule with which epoch 1 begins, such as `{ k: 1, standbys: ["m2"] }`. By default it has `k`, and all standbys. */
  readonly firstRule?: { readonly k: number; readonly standbys: readonly string[] };
  readonly degrades?: true;
  /** The standbys run without a rule, and have yet to get their settings, as after a change from `async`. */
  readonly standbysLackRule?: true;
  /** The member that may not become the primary. */
  readonly noFailover?: string;
  /** The zone of each member. With zones, the spec has `acrossZones`. */
  readonly zones?: readonly string[];
  /** The last epoch is never fenced. Unless it is played, no member learns of it, and only earlier primaries go on. */
  readonly epochs: number;
  readonly playsLastEpoch?: true;
  /** The last epoch is played and fenced after all, so that a loss is offered. Nobody is appointed after it. */
  readonly fencesLastEpoch?: true;
  /** The search begins after the steps whose sentences begin like these. So it reaches worlds that are too far from the first one. */
  readonly opening?: readonly string[];
  /** Each promotion writes one more commit. */
  readonly commits: number;
  readonly ruleChanges: number;
  /** A history has at most `count` faults, of any of these kinds. The leader may fence an epoch at any time, which is no fault. */
  readonly faults: { readonly count: number; readonly kinds: readonly FaultName[] };
  readonly checksProgress?: true;
}

/** Returns the first epoch in which no member acts. */
export const unplayedEpochOf = ({ epochs, playsLastEpoch, fencesLastEpoch }: Bounds): number =>
  playsLastEpoch || fencesLastEpoch ? epochs + 1 : epochs;

/** What is left of the bounds. */
export interface Budget {
  readonly commits: number;
  readonly ruleChanges: number;
  readonly faults: number;
}

export interface Host {
  readonly server: Server;
  /** The supervisor's files, which survive every crash. */
  readonly promises: FencingState;
  readonly stored: (RuleRecord & { readonly epoch: Epoch }) | null;
  /** The last state of the Raft log on which the member has acted. It may act on any later one, however old that is by now. */
  readonly known: ClusterState;
  /** The fields of the member's `SyncStandbyNamesWatch`. */
  readonly watch: object;
  /** What the member of a primary reports about its rule. Null on other hosts. */
  readonly ruleReport: {
    readonly synchronous: SynchronousStatus;
    readonly cohortKnown: SyncStandbysId;
  } | null;
}

/** What the applications were told. No decision can see it. */
export interface Clients {
  /** The WAL up to the newest acknowledged commit. */
  readonly acknowledged: readonly WalRecord[];
  /** A server that has acknowledged a commit of another history. */
  readonly contradictedBy: number | null;
  /** An operator has given up what the primaries before this epoch still acknowledge. */
  readonly firstEpoch: number;
}

/** All parts of a world are canonical. */
export interface World {
  /** The state after each entry of the Raft log. Raft itself is left to its own simulator. */
  readonly log: readonly ClusterState[];
  readonly hosts: readonly Host[];
  readonly clients: Clients;
  readonly budget: Budget;
  /** An old status that can still reach the leader. */
  readonly delayedStatus: MemberStatus | null;
}

export interface Step {
  /** What happens, as a sentence for the trace. */
  readonly text: string;
  readonly world: World;
}

/** Returns a short string that only equal worlds have. */
export function keyOf({ log, hosts, clients, budget, delayedStatus }: World): string {
  const codes: number[] = [];
  for (const part of [log, clients, budget, delayedStatus ?? log, ...hosts]) {
    const number = idOf(part);
    codes.push(number >>> 16, number & 0xffff);
  }
  return String.fromCharCode(...codes);
}

export const latestOf = ({ log }: Pick<World, "log">): ClusterState => log[log.length - 1] as ClusterState;

/** The world always has an epoch. */
export const reignOf = ({ reign }: ClusterState) => reign as NonNullable<ClusterState["reign"]>;

export const nameOf = (number: number): string => `m${number + 1}`;

export const memberIdOf = (number: number): MemberId => id(nameOf(number));

/** Takes a member's name, id, host name or `application_name`, which all end with its one digit. */
export const numberOf = (name: string): number => Number(name.at(-1)) - 1;

export const primaryOf = (state: ClusterState): number => numberOf(reignOf(state).primaryId);
