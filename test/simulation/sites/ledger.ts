/**
 * What must never happen between two sites (`roadmap/0025-second-site.md`), seen by true time.
 *
 * - Y1: two sites never acknowledge commits, unless an operator has accepted a loss and the sites have not heard each other since.
 * - Y2: a handover loses no acknowledged commit, also with a failover right after it.
 * - Y4: WAL that a site gives up is kept as a fork.
 */
import type { Position } from "../../../src/base/lsn.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { isAsyncDurability, synchronousStandbysOf } from "../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { Host } from "../control-plane/host.ts";
import type { ModelPostgres, WalRecord } from "../control-plane/model-postgres.ts";
import { InvariantBroken, type MemberAction } from "../control-plane/world.ts";
import type { Site } from "./site.ts";

export class Ledger {
  readonly #sites: readonly Site[];
  /** Every acknowledged commit. */
  readonly #acknowledged = new Set<WalRecord>();
  /** Those that must not be lost, each with the number of losses that were announced before its epoch began. */
  readonly #owed = new Map<WalRecord, number>();
  /** Those that were owed when an offer was taken. No failover may lose them, also not under `async`, unless a person accepts it. */
  readonly #handed = new Set<WalRecord>();
  /** Those that a forced promotion may have lost. */
  readonly #forked = new Set<WalRecord>();
  readonly #kept = new Set<WalRecord>();
  /** By site and epoch. */
  readonly #appointments = new Map<string, { readonly term: number; readonly losses: number }>();
  #losses = 0;
  /** The newest term in which a commit was acknowledged. */
  #term = 0;
  /** Terms below it were ended by force, so their primaries may go on until they hear of it. */
  #forcedTerm = 0;
  /** An operator has accepted a loss, and the sites have not agreed since on who writes. */
  #isContested = false;
  readonly #checked = new Map<Site, string>();
  /** Clones that replaced data. */
  clones = 0;

  constructor(sites: readonly Site[]) {
    this.#sites = sites;
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.size;
  }

  /** @param after the site's state with that change. */
  agreed(site: Site, change: Change, after: ClusterState): void {
    if (change.kind === "begin-promotion" || change.kind === "reclaim") {
      this.#isContested = true;
      for (const record of this.#owed.keys()) this.#forked.add(record);
      this.#owed.clear();
      // Each site's own invariants know nothing of the other's promotion.
      for (const { world } of this.#sites) world.hadCopies = true;
    }
    if (["begin-promotion", "reclaim", "accept-loss"].includes(change.kind)) this.#handed.clear();
    if (change.kind === "take-offer") {
      this.#checkCopies(site);
      for (const [record, losses] of this.#owed) if (losses === this.#losses) this.#handed.add(record);
    }
    if (change.kind !== "appoint") return;
    if (change.loss !== undefined) this.#losses += 1;
    const term = after.link?.own.tookAt ?? 1;
    this.#appointments.set(`${site.name} ${after.reign?.epoch}`, { term, losses: this.#losses });
  }

  /** Y2: the first failover could lose what fewer members have than have any other commit. */
  #checkCopies({ hosts, state: { spec }, world }: Site): void {
    const last = [...this.#owed].findLast(([, losses]) => losses === this.#losses)?.[0];
    const copies = hosts.filter(({ postgres }) => last === undefined || postgres.wal.includes(last));
    if (copies.length <= (isAsyncDurability(spec) ? 0 : synchronousStandbysOf(spec)))
      world.broken("Y2", `the offer is taken with ${copies.length} copies of record ${last?.id}`);
  }

  acts({ postgres }: Host, action: MemberAction): void {
    if (action.kind === "clone" && action.replace !== null) this.clones += 1;
    if (action.kind === "rewind")
      this.#keep(postgres, { timeline: action.forkTimeline, lsn: action.forkLsn });
    if (action.kind === "clone" && action.fork !== undefined) this.#keep(postgres, action.fork);
  }

  /** As `saveDivergedWal` of `supervisor/local-data.ts`. */
  #keep({ wal, ancestors }: ModelPostgres, { timeline, lsn }: Position): void {
    const beganAt = ancestors.findLast((each) => each.timeline < timeline)?.endLsn ?? 0;
    const endedAt = ancestors.find((each) => each.timeline === timeline)?.endLsn ?? wal.length;
    for (const record of wal.slice(Math.min(Math.max(lsn, beganAt), endedAt))) this.#kept.add(record);
  }

  /** After every event. */
  check(): void {
    if (this.#isContested) this.#settle();
    for (const site of this.#sites) {
      for (const host of site.hosts) this.#acknowledge(site, host);
      this.#checkCommits(site);
    }
  }

  #settle(): void {
    const [one, other] = this.#sites.map(({ state }) => state.link);
    if (one == null || other == null) return;
    if (one.theirs.tookAt !== other.own.tookAt || other.theirs.tookAt !== one.own.tookAt) return;
    const writing = this.#sites.filter(
      ({ state }) => state.reign !== null || state.following?.ending != null,
    );
    const [winner] = writing;
    if (winner === undefined || writing.length > 1)
      throw new InvariantBroken(`Y1: the sites have heard each other, and ${writing.length} write`);
    this.#isContested = false;
    this.#forcedTerm = Math.max(one.own.tookAt, other.own.tookAt);
    // Both may have taken the same term.
    for (const [key, appointment] of this.#appointments) {
      if (!key.startsWith(winner.name)) this.#appointments.set(key, { ...appointment, term: 0 });
    }
  }

  #acknowledge(site: Site, { name, isUp, postgres, supervisor }: Host): void {
    if (!isUp || postgres.isFrozen || postgres.kind !== "primary") return;
    const fresh: WalRecord[] = [];
    for (let at = postgres.acknowledgedUpTo() - 1; at >= 0; at -= 1) {
      const record = postgres.wal[at];
      if (record?.by !== name || record.server !== postgres.server || this.#acknowledged.has(record)) break;
      fresh.unshift(record);
    }
    if (fresh.length === 0) return;
    const { term = 0, losses = 0 } =
      this.#appointments.get(`${site.name} ${supervisor.promises.walEpoch}`) ?? {};
    const isExcused = this.#isContested || term < this.#forcedTerm;
    if (!isExcused && term < this.#term)
      site.world.broken("Y1", `${name} acknowledges in term ${term}, and term ${this.#term} has begun`);
    if (!isExcused) this.#term = term;
    for (const record of fresh) {
      this.#acknowledged.add(record);
      if (isExcused) this.#forked.add(record);
      else this.#owed.set(record, losses);
    }
  }

  /** Y2: each new primary has all that is owed. */
  #checkCommits(site: Site): void {
    const { primary, state } = site;
    const key = `${site.name} ${state.reign?.epoch}`;
    if (primary === null || this.#checked.get(site) === key) return;
    this.#checked.set(site, key);
    if ((this.#appointments.get(key)?.term ?? 0) < this.#forcedTerm) return;
    const stored = new Set(primary.postgres.wal);
    for (const [record, losses] of this.#owed) {
      if (stored.has(record)) continue;
      if (losses === this.#losses || this.#handed.has(record))
        site.world.broken("Y2", `record ${record.id} by ${record.by} is not on ${primary.name}`);
      this.#owed.delete(record);
    }
  }

  /** Y4, once every member follows this primary. An announced loss within a site is that site's own business. */
  checkForks(site: Site, { postgres }: Host): void {
    const stored = new Set(postgres.wal);
    const lost = [...this.#forked].find((record) => !stored.has(record) && !this.#kept.has(record));
    if (lost !== undefined && this.#losses === 0)
      site.world.broken("Y4", `record ${lost.id} by ${lost.by} was given up, and is in no fork`);
  }
}
