/** One round, as its steps see it. */

import type { Host } from "./host.ts";
import { SAYS } from "./messages.ts";
import { type Answer, guacamole, type Where } from "./operator.ts";
import type { Round } from "./script.ts";
import { Finding } from "./subject.ts";
import type { World } from "./world.ts";

/** `standby` replays at once; `other` is the last of the other members, and may be a witness or late; `leader` leads Raft. */
export const ROLES = ["primary", "standby", "other", "leader"] as const;
export type Role = (typeof ROLES)[number];

export class Scene {
  readonly world: World;
  /** Who had which role when the round began. */
  readonly cast: Readonly<Record<Role, Host>>;
  /** Its step is the only one beside loads: no fault is in its way, and nothing undoes what it did. */
  readonly isCalm: boolean;
  readonly hasOnlyLoads: boolean;
  /** A load locks a catalog, so any transaction may wait for longer than the poolers pause. */
  readonly #locksCatalog: boolean;
  /** Resolves when the troubles of the round are over. */
  troubles: Promise<unknown> = Promise.resolve();
  /** Resolves when all steps but the loads are over. */
  others: Promise<unknown> = Promise.resolve();

  constructor(world: World, round: Round, primary: Host, leader: Host) {
    const standby = world.promptServers.find((host) => host !== primary) ?? primary;
    const others = world.hosts.filter(
      (host) => world.members.has(host) && host !== primary && host !== standby,
    );
    this.world = world;
    this.cast = { primary, standby, other: others.at(-1) ?? standby, leader };
    this.isCalm = round.filter(({ action }) => action.kind !== "load").length === 1;
    this.hasOnlyLoads = round.every(({ action }) => action.kind === "load");
    this.#locksCatalog = round.some(({ action }) => action.name === "load-catalog-rebuild");
  }

  /** A command that is right for a healthy cluster, or is refused. @throws {Finding} if it fails with nothing in its way. */
  async operate(words: readonly string[], where: Where = {}): Promise<Answer> {
    const answer = await guacamole(this.world, words, where);
    if (this.#locksCatalog && SAYS.pooledTransactionStays.test(answer.told)) return answer;
    // The manual has that exit code also for a step that is refused after an earlier one.
    if (this.isCalm && answer.outcome === "open" && !SAYS.earlierStepDone.test(answer.told))
      throw new Finding(
        `'${words.slice(0, 2).join(" ").replace(/ m\d$/, "")}' succeeds with nothing in its way`,
        answer.told,
      );
    return answer;
  }

  /** Holds a calm command to its word. @param findFlaw says what is not as `done` promises; null: all is. */
  async ifDone(
    { outcome, told }: Answer,
    promise: string,
    findFlaw: () => Promise<string | null>,
  ): Promise<void> {
    const flaw = this.isCalm && outcome === "done" ? await findFlaw() : null;
    if (flaw !== null) throw new Finding(promise, `${flaw}, after ${told}`);
  }
}
