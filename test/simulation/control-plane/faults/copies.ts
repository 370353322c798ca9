/**
 * Hosts that were copied, and their copies switched on: each receives WAL under the name of its original, and PostgreSQL counts either.
 * What a copy alone acknowledged is not found again, so that one thing is asked: that nobody counts on it for long (F14).
 */
import type { Host } from "../host.ts";
import { ModelPostgres } from "../model-postgres.ts";
import type { World } from "../world.ts";

/** So long a copy may count while the primary's member runs and somebody leads. */
const FOUND_MS_MAX = 20_000;
const COPY_MS_MAX = 60_000;

interface Copy {
  readonly of: Host;
  readonly postgres: ModelPostgres;
  /** For how long it has counted without anything that would have kept the cluster from finding it. */
  countedMs: number;
}

export class Copies {
  readonly #world: World;
  #copies: readonly Copy[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /** A standby's disk is copied, and the copy started: it has the same settings, and its own way to the primary. */
  make(of: Host): void {
    const settings = of.supervisor.settings;
    if (of.postgres.kind !== "standby" || settings === null || this.#copies.some((copy) => copy.of === of))
      return;
    const postgres = new ModelPostgres(
      of.name,
      this.#world.surroundings(() => {}),
    );
    postgres.copyFrom(of.postgres);
    postgres.start(settings);
    const copy = { of, postgres, countedMs: 0 };
    this.#copies = [...this.#copies, copy];
    this.#world.hadCopies = true;
    this.#world.note(`${of.name} is copied, and the copy switched on`);
    this.#world.later(of, this.#world.chance.share() * COPY_MS_MAX, () => this.#end(copy));
  }

  #end(copy: Copy): void {
    copy.postgres.crash();
    this.#copies = this.#copies.filter((each) => each !== copy);
    this.#world.note(`the copy of ${copy.of.name} is switched off`);
  }

  endAll(): void {
    for (const copy of this.#copies) this.#end(copy);
  }

  /** Some time has passed. */
  run(passedMs: number, isLed: boolean): void {
    for (const copy of this.#copies) {
      copy.postgres.replayFurther();
      copy.postgres.receive(3);
      // Nobody keeps a copy from following what was built anew. Only how long it counts is asked.
      copy.postgres.corruption = null;
      const primary = this.#world.hosts.find(({ postgres }) => copy.postgres.isReceivingFrom(postgres));
      const isWatched = isLed && primary?.process?.isFrozen === false && !primary.postgres.isFrozen;
      const isCounted = primary?.postgres.countsOn(copy.postgres) === true;
      copy.countedMs = isWatched && isCounted ? copy.countedMs + passedMs : 0;
      if (copy.countedMs > FOUND_MS_MAX)
        this.#world.broken("F14", `${primary?.name} counts on ${copy.of.name}, of which there are two`);
    }
  }
}
