/** Three members' views of one cluster state with the real rules, for the loops of `src/agent/monitoring`. m1 is primary. */

import type { ThisMember } from "../../../src/agent/this-member.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change, Command } from "../../../src/cluster/command.ts";
import type { Consensus, StoredEvent } from "../../../src/cluster/consensus.ts";
import type { CountingClock } from "../counting-clock.ts";
import { clusterState, clusterView, id, primary, type Seen, standby } from "../situation.ts";

const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };
const STANDBY = standby({ walReceiver: { upstream: "m1:5432", status: "streaming" } });

export class WatchedCluster {
  state = clusterState();
  leader: string | null = "m2";
  events: StoredEvent[] = [];
  /** Of the log. */
  entries = 0;
  /** A member that is not here has never been heard. */
  readonly seen: Record<string, Seen> = {
    m1: { postgres: primary(1, ["m2", "m3"]) },
    m2: { postgres: STANDBY },
    m3: { postgres: STANDBY },
  };
  readonly #clock: CountingClock;
  readonly #listeners = new Set<() => void>();

  constructor(clock: CountingClock) {
    this.#clock = clock;
  }

  report(name: string, more: NonNullable<Seen["more"]>): void {
    this.seen[name] = { postgres: this.seen[name]?.postgres ?? STANDBY, more };
  }

  commit(change: Change) {
    this.entries += 1;
    const command = { id: String(this.entries), atMs: this.#clock.wallMs(), by: "ann", change };
    const { state, outcome, events } = apply(this.state, command);
    this.state = state ?? this.state;
    for (const event of events) this.events.push({ ...event, id: (this.events.at(-1)?.id ?? 0) + 1 });
    return { kind: "applied", outcome };
  }

  /** Members publish their status meanwhile. */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second += 1) {
      for (const listener of this.#listeners) listener();
      await this.#clock.pass(1_000);
    }
  }

  watcher(name: string): ThisMember {
    const cluster = this;
    const clock = this.#clock;
    const consensus = {
      get state() {
        return cluster.state;
      },
      get appliedIndex() {
        return cluster.entries;
      },
      get raft() {
        const { leader, state } = cluster;
        const role = leader === name ? "leader" : "follower";
        return {
          role,
          isReady: true,
          leaderId: leader && id(leader),
          voterIds: state.members.map((each) => each.id),
        };
      },
      get observations() {
        const times = { heardAtMs: clock.nowMs(), statusAtMs: clock.nowMs() };
        const { observations } = clusterView(cluster.state, cluster.seen);
        return new Map([...observations].map(([each, seen]) => [each, { ...seen, ...times }]));
      },
      onChange: (listener: () => void) => {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
      },
      propose: async ({ change }: Command) => this.commit(change),
      barrier: async () => ({ kind: "reached" }),
      readEvents: async (afterId: number, count: number) =>
        this.events.filter((each) => each.id > afterId).slice(0, count),
    };
    return {
      selfId: id(name),
      consensus: consensus as unknown as Consensus,
      status: () => null,
      newId: () => crypto.randomUUID(),
      clock,
      log: QUIET,
    };
  }
}
