/** What must never happen in a major upgrade (Z1 to Z4 of `roadmap/0026-major-upgrade.md`), beside F1 to F10. Seen by true time. */
import type { MemberId } from "../../../src/base/ids.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { Host } from "../control-plane/host.ts";
import type { Invariants } from "../control-plane/invariants.ts";
import type { WalRecord } from "../control-plane/model-postgres.ts";
import { majorOf, NEW_MAJOR } from "../control-plane/model-upgrading.ts";
import type { MemberAction, World } from "../control-plane/world.ts";

/** For an election, for the leader to see that commits wait, and for the standby that was kept to switch and to stream. */
const WAIT_MS_MAX = 8_000;

export class Ledger {
  readonly #world: World;
  readonly #invariants: Invariants;
  /** The system identifiers that have been the cluster's. */
  readonly #committed = new Set<string>();
  /** Acknowledged before the commit point: no loss that is announced or accepted later covers them. */
  #owed: readonly WalRecord[] = [];
  #tookPart: readonly MemberId[] = [];
  /** The cluster's system, once a commit was acknowledged on it. */
  #acknowledging: string | null = null;
  readonly #acknowledgedUpTo = new Map<string, number>();
  #acknowledgedAtMs = 0;
  /** When a wait of commits could last not be due to the way back. */
  #excusedAtMs = 0;
  /** So much goes wrong that clones and waits have other causes. */
  isStormy = false;
  #beganInEpoch = 0;

  constructor(world: World, invariants: Invariants) {
    this.#world = world;
    this.#invariants = invariants;
  }

  /** Since a commit was acknowledged last. */
  get waitedMs(): number {
    return this.#world.nowMs - this.#acknowledgedAtMs;
  }

  agreed(before: ClusterState, { systemIdentifier, upgrade }: ClusterState): void {
    if (systemIdentifier !== null) this.#committed.add(systemIdentifier);
    if (upgrade == null) return;
    const { goal, phase, primaryId, standbyIds } = upgrade;
    if (phase === "checking") this.#tookPart = [primaryId, ...standbyIds];
    if (phase === "checking") this.#beganInEpoch = before.reign?.epoch ?? 0;
    if (systemIdentifier === before.systemIdentifier) return;
    if (goal === "upgrade") {
      this.#owed = this.#invariants.acknowledged;
      const lacking = this.#world.hosts.find(
        ({ id, upgrading }) => this.#tookPart.includes(id) && upgrading?.linked?.system !== systemIdentifier,
      );
      if (lacking !== undefined) this.#world.broken("Z3", `${lacking.name} lacks the new data at the commit`);
      return;
    }
    const kept = this.#world.hosts.find(({ id }) => id === primaryId);
    if (kept?.postgres.system !== systemIdentifier)
      this.#world.broken("Z2", `the way back leads to ${kept?.name}, which has given up the old data`);
    this.#tookPart = [primaryId];
    this.#invariants.recovered(kept);
  }

  acts({ id, name, postgres }: Host, action: MemberAction): void {
    if (action.kind !== "clone" || !this.#tookPart.includes(id) || this.isStormy) return;
    // The model's usual delays may end a lease. That is a second fault, and two failovers may cost a member a clone without any upgrade.
    const { reign } = this.#world.latest;
    if (reign?.cohort.isLeased === true && reign.epoch > this.#beganInEpoch + 1) return;
    // As after any failover: it was promoted, died before anybody followed it, and its successor took the same number.
    const hasTwin = this.#world.hosts.some(
      ({ postgres: { kind, timeline, timelineMark } }) =>
        kind === "primary" && timeline === postgres.timeline && timelineMark !== postgres.timelineMark,
    );
    if (!hasTwin || postgres.timelineMark === null)
      this.#world.broken("Z3", `${name} took part, and is cloned: ${action.replace}`);
  }

  /** After every event. */
  check(): void {
    const { hosts, latest, nowMs } = this.#world;
    for (const host of hosts) {
      const { system, isRunning } = host.postgres;
      if (majorOf(system) === NEW_MAJOR && !this.#committed.has(system))
        this.#world.broken("Z2", `${host.name} has new data in place before the commit`);
      if (isRunning) this.#checkServer(host);
    }
    const { reign } = latest;
    const hasPrimary =
      reign?.fence === null &&
      hosts.some(({ id, postgres }) => id === reign.primaryId && postgres.kind === "primary");
    const isExcused = latest.wayBack == null || this.isStormy || !hasPrimary;
    if (isExcused) this.#excusedAtMs = nowMs;
    if (Math.min(this.waitedMs, nowMs - this.#excusedAtMs) > WAIT_MS_MAX)
      this.#world.broken("Z4", "commits wait while the way back is open");
  }

  #checkServer({ name, postgres, upgrading }: Host): void {
    const world = this.#world;
    const { system } = postgres;
    if (upgrading?.linked != null) world.broken("Z2", `${name} runs on files that two majors share`);
    if (postgres.kind !== "primary" || postgres.isFrozen) return;
    const server = `${name} ${postgres.server}`;
    const end = postgres.acknowledgedUpTo();
    if (end <= (this.#acknowledgedUpTo.get(server) ?? 0)) return;
    this.#acknowledgedUpTo.set(server, end);
    this.#acknowledgedAtMs = world.nowMs;
    if (system === world.latest.systemIdentifier) this.#acknowledging = system;
    else if (this.#acknowledging !== system)
      world.broken("Z4", `${name} acknowledges beside the other major`);
  }

  /** Z1, when the cluster is whole. */
  checkCommits({ name, postgres }: Host): void {
    const stored = new Set(postgres.wal);
    const lost = this.#owed.find((record) => !stored.has(record));
    if (lost !== undefined) this.#world.broken("Z1", `record ${lost.id} by ${lost.by} is not on ${name}`);
  }
}
