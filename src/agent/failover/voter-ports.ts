/**
 * Probes the ports of the other voters while a primary knows no Raft leader, to learn whether enough of them
 * run for a failover (`cut-off.ts`).
 */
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

  /** Starts a probe of each voter's ports, and never waits. The member's next check gets the results. */
  probe(voters: readonly Member[]): void {
    const [clock, isRefusing] = [this.#clock, this.#isRefusing];
    if (isRefusing === undefined) return;
    for (const voter of voters) {
      const watch = this.#watches.get(voter.id) ?? new PortWatch({ clock, isRefusing });
      this.#watches.set(voter.id, watch);
      watch.probe(voter, () => this.#refusedAtMs.set(voter.id, clock.nowMs()));
    }
  }

  /** Returns, for each voter, the time since its ports last refused a probe, or null if they never did. */
  seen(voters: readonly Member[], nowMs: number): NonNullable<MemberView["otherVoters"]> {
    return voters.map(({ id }) => {
      const atMs = this.#refusedAtMs.get(id);
      return { refusedAgoMs: atMs === undefined ? null : nowMs - atMs };
    });
  }
}
