/** What a file in `subjects/` is made of: the things that happen to one feature, and the judge of what it promises. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { Cause } from "./causes.ts";
import type { Scene } from "./scene.ts";
import type { Shape } from "./shape.ts";
import type { World } from "./world.ts";

/** For each name, the words of which one is drawn. A word that stands twice is drawn twice as often. */
export type Choices = Readonly<Record<string, readonly string[]>>;
export type Chosen<C extends Choices> = { readonly [Name in keyof C]: C[Name][number] };

export interface Action<C extends Choices = Choices> {
  readonly name: string;
  /**
   * `alone`: a command beside which no second one is drawn. `trouble` happens to hosts, and is over when `run` ends. `load` is an
   * application's work: it begins first, and lasts until `scene.others` are over.
   */
  readonly kind: "operator" | "alone" | "trouble" | "load";
  readonly choices: C;
  /** How often it is drawn, beside the others of its kind; 1 unless it says. */
  readonly weight?: number;
  /** Its round has no other step: it needs the WAL to itself. */
  readonly isSolitary?: true;
  /** Of a command: it waits for no client's commit, so its round may be quiet. Every trouble may be in a quiet round. */
  readonly bearsQuiet?: true;
  fits?(shape: Shape): boolean;
  /** Steps that are mostly drawn beside it, as in a script but without their seconds. Choices that are left out are drawn. */
  company?(chosen: Chosen<C>): readonly string[];
  /** Before its round begins: what takes long, and is not the point. */
  prepare?(world: World): Promise<void>;
  causes?(scene: Scene, chosen: Chosen<C>): readonly Cause[];
  run(scene: Scene, chosen: Chosen<C>): Promise<void>;
}

export interface Subject {
  readonly actions: readonly Action[];
  /** After each round, when the cluster has healed. @throws {Finding} */
  judge?(world: World): Promise<void>;
}

/** A promise that was not kept. */
export class Finding extends Error {
  override readonly name = "Finding";
  /** Which promise, in a few words that are the same each time. */
  readonly promise: string;

  constructor(promise: string, evidence: string) {
    super(`${promise}: ${evidence}`);
    this.promise = promise;
  }
}

/** Gives `run` the types of the choices. */
export function action<const C extends Choices>(declared: Action<C>): Action {
  return declared;
}

/** Each file of `subjects/` exports `subject`, which makes one with empty books: one for each cluster. */
export async function loadSubjects(): Promise<readonly Subject[]> {
  const folder = join(import.meta.dir, "subjects");
  const files: { subject: () => Subject }[] = await Promise.all(
    readdirSync(folder)
      .toSorted()
      .map((name) => import(join(folder, name))),
  );
  return files.map((file) => file.subject());
}
