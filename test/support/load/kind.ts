/** What a kind of work is made of, and what it needs from a rig. */
import type { SeededRandom } from "../seeded-random.ts";
import type { Client } from "./client.ts";
import type { Server } from "./session.ts";

/** For each name, the words of which one is drawn. A word that stands twice is drawn twice as often. */
type Choices = Readonly<Record<string, readonly string[]>>;
type Chosen<C extends Choices> = { readonly [Name in keyof C]: C[Name][number] };

export interface Kind<C extends Choices = Choices> {
  readonly name: string;
  readonly choices: C;
  /** It works through a pooler in transaction mode, too. */
  readonly isPoolable?: true;
  /** For seconds at a time it keeps other applications from logging in or from writing. */
  readonly hinders?: true;
  /** `two-phase`: `max_prepared_transactions`. `replication`: a rule that admits the consumer's role. */
  readonly needs?: "two-phase" | "replication";
  /** SQLSTATEs that a fault can cause in this kind, and that are a bug in any other. */
  readonly bears?: readonly string[];
  /** How many run it at once; 1 unless it says. */
  clients?(chosen: Chosen<C>): number;
  /** Called again after an error, when the client's sessions are closed. */
  run(client: Client, chosen: Chosen<C>): Promise<void>;
}

/** A cluster that has `LOAD_SCHEMA`, as an application knows it. */
export interface Grounds {
  readonly database: string;
  /** Asked before each login. The load finds out which is primary. */
  servers(): readonly Server[];
  /** Null: the load connects directly. */
  poolers(): readonly Server[] | null;
  readonly hasLogicalWal: boolean;
  readonly random: SeededRandom;
  /** How long a transaction, a lock or a crowd is held at a time. */
  readonly holdMs: number;
  /** The load stops when this resolves. */
  readonly end: Promise<unknown>;
  /** No fault is in its way, so it outlasts `end` until it has done its work once. */
  readonly mustSucceed: boolean;
  /** @param server null: the session was a pooler's. */
  onEnded(server: Server | null, why: string): void;
}

/** Gives `run` the types of the choices. */
export function kind<const C extends Choices>(declared: Kind<C>): Kind {
  return declared;
}
