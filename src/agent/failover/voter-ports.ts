/** Asks the ports of the other voters while a primary hears nobody, to learn whether any of them could take over (`cut-off.ts`). */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import type { MemberView } from "../../decision/member-view.ts";
import type { LocalPostgres } from "../ports.ts";
import { PortWatch } from "./port-watch.ts";

export class VoterPorts {
  readonly #clock: Clock;
  readonly #isRefusing: LocalPostgres["isRefusing"];
  readonly #watches = new Map<MemberId, PortWatch>();
  readonly #refusedAtMs = new Map<MemberId, number>();

  constructor(clock: Clock, isRefusing: LocalPostgres["isRefusing"]) {
    this.#clock = clock;
    this.#isRefusing = isRefusing;
  }

  /** Never waits: the next look has the answers. */
  ask(voters: readonly Member[]): void {
    const [clock, isRefusing] = [this.#clock, this.#isRefusing];
    if (isRefusing === undefined) return;
    for (const voter of voters) {
      const watch = this.#watches.get(voter.id) ?? new PortWatch({ clock, isRefusing });
      this.#watches.set(voter.id, watch);
      watch.ask(voter, () => this.#refusedAtMs.set(voter.id, clock.nowMs()));
    }
  }

  seen(voters: readonly Member[], nowMs: number): NonNullable<MemberView["otherVoters"]> {
    return voters.map(({ id }) => {
      const atMs = this.#refusedAtMs.get(id);
      return { refusedAgoMs: atMs === undefined ? null : nowMs - atMs };
    });
  }
}
