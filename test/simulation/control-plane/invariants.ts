/**
 * What must never happen (`roadmap/0002-failover.md`). Whoever looks here sees everything at once, and by true time: no
 * production code does.
 */
import type { Epoch, TimelineId } from "../../../src/base/ids.ts";
import { RESTORE_LOSS_TEXT } from "../../../src/cluster/backup/restore.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { whyDataUnknown } from "../../../src/cluster/failover/known-data.ts";
import { lostWalIn } from "../../../src/cluster/failover/lost-commits.ts";
import { isRunning } from "../../../src/cluster/history/operations.ts";
import { isRecoveryPromoting } from "../../../src/cluster/members/recover-group.ts";
import type { MemberStatus, Observation } from "../../../src/cluster/observation.ts";
import { commitRulesOf, type EpochState } from "../../../src/cluster/safety/epoch-state.ts";
import { epochOfTimeline } from "../../../src/cluster/safety/timelines.ts";
import { refusesStaleReads } from "../../../src/cluster/spec/spec.ts";
import { type ClusterState, isNeededByEpoch } from "../../../src/cluster/state.ts";
import { REASONS } from "../../../src/decision/reasons.ts";
import { areEnoughPledged, isLeasedEpoch, needsLease } from "../../../src/decision/safety/quorum.ts";
import type { SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";
import type { Host } from "./host.ts";
import { LossLimit } from "./loss-limit.ts";
import type { MemberProcess } from "./member-process.ts";
import type { ModelPostgres, WalRecord } from "./model-postgres.ts";
import type { World } from "./world.ts";

interface Appointment {
  readonly epoch: Epoch;
  readonly memberId: Host["id"];
  readonly atMs: number;
  /** It was said with it that something may be lost. */
  readonly isLossy: boolean;
  /** The server had ended already, and its last status did not show that yet. */
  readonly hadFallen: boolean;
}

type Cloning = SupervisorRequest<"clone">;

/** Commits up to there were acknowledged. */
interface Moment {
  readonly atMs: number;
  readonly end: number;
}

/** As `decideMember` has it: so many starts failed that the data is given up. */
const FAILED_STARTS = 10;

/** For so long after an acknowledgement a primary keeps its clients. */
const KEPT_ON_MS = 2_900;
/** So long a member may take from one look at its PostgreSQL to the next. */
const LOOKS_APART_MS = 500;
/** So long a look, a decision and what follows from it may take. */
const UNSEEN_MS = 2_000;

export class Invariants {
  readonly #world: World;
  /** Each acknowledged record, with the epoch under which it was. */
  readonly #acknowledged = new Map<WalRecord, Epoch>();
  readonly #writers = new Map<number, string>();
  readonly #appointments: Appointment[] = [];
  /** As it was agreed last. */
  #reign: EpochState | null = null;
  /** Reigns that were ended while one of their rules asked for neither standby nor lease. */
  readonly #endedUnguarded = new Set<Epoch>();
  #newestPromoted = 0;
  readonly #pledged = new Map<string, number>();
  /** Members that an operator rebuilds. */
  readonly #toBeRebuilt = new Set<string>();
  /** Nobody was told that these are safe, and somebody has read them. */
  readonly #shown = new Set<WalRecord>();
  /** The last records of servers that had no rule, and so were rightly open. */
  readonly #unguarded = new WeakSet<WalRecord>();
  /** Acknowledged records that a fault beyond F1 has taken from the primary, and that no operator has given up. */
  readonly #lost = new Set<WalRecord>();
  /** The leader has released a member because these hosts had its lost commits. Their data stays even if an operator removes them. */
  readonly #keepers = new Set<Host>();
  /** The Raft log has the timelines of these epochs. */
  readonly #recordedEpochs = new Set<Epoch>();
  /** Where the acknowledged commits were looked for last, and which have been acknowledged since. */
  #checkedBy = "";
  #fresh: WalRecord[] = [];

  /** What the last restore has replaced. Null: there was none, or an operator has decided otherwise since. */
  #givenUp: ReadonlySet<WalRecord> | null = null;
  /** The member for which an operator has accepted a loss in this epoch. */
  #acceptedId: Host["id"] | null = null;
  /** Who has written each timeline, by system and number. */
  readonly #timelines = new Map<string, string>();
  readonly #lossLimit: LossLimit;

  constructor(world: World) {
    this.#world = world;
    this.#lossLimit = new LossLimit(world);
  }

  /** Appointments of members that no rule named. */
  outsidersAppointed = 0;
  /** How often a primary sent its clients away. */
  cutOff = 0;
  /** When servers acknowledged something, the last of them, by the server. */
  readonly #acknowledgedAt = new Map<string, readonly Moment[]>();

  get acknowledged(): readonly WalRecord[] {
    return [...this.#acknowledged.keys()];
  }

  // --- Commits (F1, F2, F5, F6) --------------------------------------------------------------------------------------

  /** F2: one writer an epoch. */
  wrote({ name, supervisor }: Host, record: WalRecord): void {
    const { walEpoch } = supervisor.promises;
    const writer = this.#writers.get(walEpoch) ?? name;
    if (writer !== name) this.#world.broken("F2", `${name} and ${writer} both write in epoch ${walEpoch}`);
    this.#writers.set(walEpoch, name);
    if (record.isCancelled && this.#world.sabotage === "count-a-cancelled-commit")
      this.#note(record, walEpoch);
  }

  #note(record: WalRecord, epoch: Epoch): void {
    this.#acknowledged.set(record, epoch);
    this.#fresh.push(record);
  }

  /** Notes what clients are told by now. */
  acknowledge(): void {
    for (const host of this.#world.hosts) {
      const { postgres, isUp, name } = host;
      if (!isUp || postgres.isFrozen || postgres.kind !== "primary") continue;
      // A rollback has given up its major, with all commits. `../major-upgrade/ledger.ts` sees to it that it ends in time.
      if (this.#world.latest.formerSystems?.includes(postgres.system) === true) continue;
      const end = postgres.acknowledgedUpTo();
      this.#forgetUnseen(host, postgres.confirmedByConnected());
      for (let at = end - 1; at >= 0; at -= 1) {
        const record = postgres.wal[at];
        if (record === undefined || this.#acknowledged.has(record)) break;
        if (record.by !== name || record.server !== postgres.server || record.isCancelled) continue;
        this.#checkLease(host, record);
        this.#checkRevocation(host, record);
        this.#note(record, host.supervisor.promises.walEpoch);
        this.#noteMoment(host, end);
      }
    }
  }

  /**
   * F11: somebody reads from a primary that is said to take writes. What a server finds when it starts is visible at once; of its own
   * commits those that are acknowledged are.
   */
  read({ postgres, supervisor }: Host, records: readonly WalRecord[] = postgres.wal): void {
    for (const record of records) {
      if (this.#acknowledged.has(record) || record.server === postgres.server) continue;
      this.#shown.add(record);
      this.#note(record, supervisor.promises.walEpoch);
    }
  }

  /** F11: a client looks its commit up where it has sent it, on a server that has started since, and follows nobody. */
  lookUp(host: Host): void {
    const { name, postgres, supervisor } = host;
    const { settings } = supervisor;
    const admits = postgres.kind === "primary" || postgres.kind === "standby";
    if (!admits || settings?.synchronousStandbyNames == null || settings.isClosed === true) return;
    const last = postgres.wal.at(-1);
    if (last?.by === name && settings.upstream === null && !this.#unguarded.has(last))
      this.read(host, [last]);
  }

  /** L1: what a consumer of logical replication got counts like a commit that a client was told of. */
  tellConsumer({ wal }: ModelPostgres, end: number, epoch: Epoch): void {
    for (const record of wal.slice(0, end).toReversed()) {
      if (this.#acknowledged.has(record)) return;
      this.#note(record, epoch);
    }
  }

  /**
   * F6: nobody acknowledges alone once another was promoted. But for a primary that needs neither standby nor lease (`degrade`, and
   * none was left): who took the loss of what it acknowledges was told that it goes on.
   */
  #checkLease({ name, postgres, supervisor }: Host, record: WalRecord): void {
    const { walEpoch } = supervisor.promises;
    const isAlone = postgres.effective?.synchronousStandbyNames == null;
    if (this.#endedUnguarded.has(walEpoch) && this.#wasLossSaid(walEpoch)) return;
    if (isAlone && this.#newestPromoted > walEpoch)
      this.#world.broken("F6", `${name} acknowledges ${record.id} alone under epoch ${walEpoch}`);
  }

  /** F5: once its epoch is revoked, a primary acknowledges nothing but what pledged members hold. */
  #checkRevocation({ name, postgres, supervisor }: Host, record: WalRecord): void {
    const { walEpoch } = supervisor.promises;
    const { reign } = this.#world.latest;
    if (postgres.effective?.synchronousStandbyNames == null || reign === null) return;
    if (reign.epoch === walEpoch && !this.#isRevoked(reign)) return;
    if (reign.epoch > walEpoch && this.#wasLossSaid(walEpoch)) return;
    if (this.#isUnseenShortTimeline(walEpoch)) return;
    const isHeld =
      reign.epoch > walEpoch ? this.#isOnSuccessor(walEpoch, record) : this.#isOnPledged(reign, record);
    const isAway = this.#world.hosts.some(({ supervisor }) => supervisor.otherVolume !== null);
    if (!isHeld && !isAway && !this.#world.hadCopies)
      this.#world.broken("F5", `${name} acknowledges ${record.id} under epoch ${walEpoch}, which is revoked`);
  }

  #isRevoked(reign: EpochState): boolean {
    if (reign.fence === null || commitRulesOf(reign).some(({ isLeased }) => isLeased === true)) return false;
    // A standby with lost commits may have confirmed others that it never received, so its pledge proves nothing (F24).
    const pledged = this.#world.hosts
      .filter(
        ({ id, supervisor }) => id !== reign.primaryId && supervisor.promises.pledgedEpoch >= reign.epoch,
      )
      .filter(({ postgres }) => !this.#hasLostCommits(postgres));
    return areEnoughPledged(reign, new Set(pledged.map(({ id }) => id)));
  }

  #hasLostCommits({ wal }: ModelPostgres): boolean {
    const { hosts, latest } = this.#world;
    const primaryWal = hosts.find(({ id }) => id === latest.reign?.primaryId)?.postgres.wal ?? [];
    return this.#lost.values().some((record) => wal.includes(record) && !primaryWal.includes(record));
  }

  /** A standby that is ahead of a short timeline confirms commits that it lacks. No leader can know that until the timeline is recorded. */
  #isUnseenShortTimeline(epoch: Epoch): boolean {
    return epoch === this.#world.shortEpoch && !this.#recordedEpochs.has(epoch);
  }

  #isOnPledged(reign: EpochState, record: WalRecord): boolean {
    return this.#world.hosts.some(
      ({ id, supervisor, postgres }) =>
        id !== reign.primaryId &&
        supervisor.promises.pledgedEpoch >= reign.epoch &&
        postgres.wal.includes(record),
    );
  }

  /** Whoever was appointed next must have it: so must everybody who was appointed since. */
  #isOnSuccessor(epoch: Epoch, record: WalRecord): boolean {
    const next = this.#appointments.find((each) => each.epoch > epoch);
    const host = this.#world.hosts.find(({ id }) => id === next?.memberId);
    return host?.postgres.wal.includes(record) ?? true;
  }

  /** F1: whoever reigns by the newest appointment has every acknowledged commit. */
  #checkCommits(): void {
    const { reign } = this.#world.latest;
    if (reign === null) return;
    const host = this.#world.hosts.find(({ id }) => id === reign.primaryId);
    if (host?.postgres.kind !== "primary" || host.supervisor.promises.walEpoch !== reign.epoch) return;
    const by = `${host.name} ${reign.epoch} ${host.postgres.server}`;
    const isSame = by === this.#checkedBy;
    if (isSame && this.#fresh.length === 0) return;
    const stored = new Set(host.postgres.wal);
    // A running primary only adds to its WAL: what was there before is there still.
    const asked = isSame ? this.#fresh : [...this.#acknowledged.keys()];
    this.#checkedBy = by;
    this.#fresh = [];
    for (const record of asked) {
      const epoch = this.#acknowledged.get(record);
      if (epoch === undefined || stored.has(record)) continue;
      // Under a lease a loss is possible, and said with the appointment that brings it: then, and only then.
      const { hiddenLossEpoch } = this.#world;
      if (hiddenLossEpoch !== null && epoch <= hiddenLossEpoch) {
        if (!this.#wasLossSaid(epoch)) this.#lost.add(record);
      } else if (!this.#wasLossSaid(epoch) && !this.#world.hadCopies && !this.#isUnseenShortTimeline(epoch)) {
        const invariant = this.#shown.has(record) ? "F11" : "F1";
        this.#world.broken(invariant, `record ${record.id} by ${record.by} is not on ${host.name}`);
      }
      this.#acknowledged.delete(record);
    }
  }

  /** An operator gives up what is not on this host's disk, and nothing else. The other hosts are off. */
  recovered({ postgres, supervisor }: Host): void {
    const kept = new Set(
      postgres.kind === "primary" ? postgres.wal : postgres.wal.slice(0, postgres.flushed),
    );
    for (const record of this.#acknowledged.keys()) if (!kept.has(record)) this.#acknowledged.delete(record);
    this.#newestPromoted = supervisor.promises.walEpoch;
    this.#givenUp = null;
    this.#timelines.clear();
  }

  #wasLossSaid(since: Epoch): boolean {
    return this.#appointments.some(({ epoch, isLossy }) => isLossy && epoch > since);
  }

  // --- Pledges (F3, F4) ----------------------------------------------------------------------------------------------

  /** F3: a pledge is never taken back, whatever happens to the process or the host. */
  #checkPledges(): void {
    for (const { name, supervisor } of this.#world.hosts) {
      const { pledgedEpoch } = supervisor.promises;
      // Another volume has other pledges, and they do not count.
      if (supervisor.otherVolume !== null) {
        this.#pledged.delete(name);
        continue;
      }
      const before = this.#pledged.get(name) ?? 0;
      if (pledgedEpoch < before) this.#world.broken("F3", `${name} forgets that it pledged epoch ${before}`);
      if (pledgedEpoch > before) this.#pledged.set(name, pledgedEpoch);
    }
  }

  /** F4: only an appointment makes a primary, and none that was pledged away. */
  toldToPromote({ name, id }: Host, epoch: Epoch): void {
    const isAppointed = this.#appointments.some((each) => each.epoch === epoch && each.memberId === id);
    if (!isAppointed)
      this.#world.broken("F4", `${name} is promoted for epoch ${epoch} without an appointment`);
    if (epoch <= (this.#pledged.get(name) ?? 0))
      this.#world.broken("F4", `${name} is promoted for epoch ${epoch}, and had promised not to be`);
    this.#newestPromoted = Math.max(this.#newestPromoted, epoch);
  }

  /** F22: a server starts as primary only at the end of all that it wrote in its epoch: nobody has more of its timeline. */
  resumed({ name, postgres, supervisor }: Host): void {
    const { walEpoch } = supervisor.promises;
    const further = this.#world.hosts.find(
      (other) =>
        other.postgres.system === postgres.system &&
        other.postgres.timeline === postgres.timeline &&
        other.supervisor.promises.walEpoch === walEpoch &&
        other.postgres.wal.length > postgres.wal.length,
    );
    if (further !== undefined)
      this.#world.broken("F22", `${name} writes on, and ${further.name} has more WAL`);
  }

  // --- What a member does (F7, F9, F10) ------------------------------------------------------------------------------

  checkAction(host: Host, process: MemberProcess, action: SupervisorRequest): void {
    if (action.kind === "stop") this.#checkStop(host, process);
    const isReplacing = action.kind === "clone" || action.kind === "rewind";
    if (isReplacing && host.supervisor.otherVolume === "noticed" && !this.#toBeRebuilt.has(host.name))
      this.#world.broken("F7", `${host.name} replaces data that is unknown`);
    if (action.kind === "clone" && host.postgres.kind !== "absent") this.#checkClone(host, action);
    if (isReplacing) this.#checkLastCopy(host);
  }

  /** F24: only an operator gives up the last sound copy of a lost commit. */
  #checkLastCopy(host: Host): void {
    const { name, postgres, supervisor } = host;
    const isBroken = supervisor.needsClone !== null || supervisor.failedStarts >= FAILED_STARTS;
    const others = [...this.#world.hosts, ...this.#keepers].filter((each) => each !== host);
    for (const record of this.#lost) {
      if (!postgres.wal.includes(record)) continue;
      if (isBroken || this.#toBeRebuilt.has(name)) this.#lost.delete(record);
      else if (!others.some((other) => other.postgres.wal.includes(record)))
        this.#world.broken("F24", `${name} replaces the last copy of record ${record.id}`);
    }
  }

  /** F9: a primary that reigns and is not being replaced is stopped by nobody. */
  #checkStop({ name, id, postgres, supervisor, process }: Host, asking: MemberProcess): void {
    const { reign } = this.#world.latest;
    if (postgres.kind !== "primary" || postgres.isFrozen) return;
    if (asking.handedOver === supervisor.promises.walEpoch) return;
    const reigns = reign !== null && reign.primaryId === id && supervisor.promises.walEpoch === reign.epoch;
    if (reigns && reign.fence === null) this.#world.broken("F9", `${name} stops the primary that reigns`);
    const { pledgedEpoch, walEpoch } = supervisor.promises;
    // It was asked for before the recovery.
    if (asking !== process) return;
    // Its member may have seen it last during its promotion.
    const isNew = this.#world.nowMs - (this.#appointments.at(-1)?.atMs ?? 0) < UNSEEN_MS;
    if (reign !== null && isRecoveryPromoting(reign, id) && pledgedEpoch < walEpoch && !isNew)
      this.#world.broken("F8", `${name} restarts its primary for a recovery`);
  }

  #noteMoment(host: Host, end: number): void {
    const { nowMs } = this.#world;
    const moments = this.#acknowledgedAt.get(serverOf(host)) ?? [];
    // What was given up as lost is noted again, and is no news.
    if ((moments.at(-1)?.end ?? 0) >= end) return;
    const kept = moments.filter(({ atMs }) => nowMs - atMs < KEPT_ON_MS);
    this.#acknowledgedAt.set(serverOf(host), [...kept, { atMs: nowMs, end }]);
  }

  /** A standby that acknowledges commits, and is gone before the member looks again, was heard by nobody. */
  #forgetUnseen(host: Host, end: number): void {
    const moments = this.#acknowledgedAt.get(serverOf(host));
    if (moments === undefined || (moments.at(-1)?.end ?? 0) <= end) return;
    const isSeen = (moment: Moment) => moment.end <= end || this.#world.nowMs - moment.atMs >= LOOKS_APART_MS;
    this.#acknowledgedAt.set(serverOf(host), moments.filter(isSeen));
  }

  /** F15: clients stay where a commit was acknowledged not long ago. One of this very moment may have come too late to be seen. */
  letClientsGo(host: Host): void {
    const { name } = host;
    this.cutOff += 1;
    this.#world.note(`${name} lets its clients go`);
    const moments = this.#acknowledgedAt.get(serverOf(host)) ?? [];
    const ago = moments.map(({ atMs }) => this.#world.nowMs - atMs);
    if (ago.some((agoMs) => agoMs > UNSEEN_MS && agoMs < KEPT_ON_MS))
      this.#world.broken("F15", `${name} sends its clients away, and acknowledged their commits`);
  }

  /** F7: data is replaced only if an operator asked for it, or if it cannot go on. */
  #checkClone(host: Host, clone: Cloning): void {
    const isAsked = this.#toBeRebuilt.has(host.name);
    if (host.supervisor.isRestored && !isAsked)
      this.#world.broken("F7", `${host.name} is cloned over data that somebody restored there`);
    if (clone.replace !== null && !isAsked && !this.#isOfNoUse(host, clone))
      this.#world.broken("F7", `${host.name} is cloned over its data because ${clone.replace}`);
  }

  /** F7: a clone that was put in its place has every acknowledged commit that it replaced, wherever a rule counts on the member. */
  checkReplaced({ name, id, postgres, supervisor }: Host, source: string): void {
    if (!isNeededByEpoch(this.#world.latest, id)) return;
    const stored = new Set(postgres.wal);
    const lost = supervisor.aside?.find((record) => this.#acknowledged.has(record) && !stored.has(record));
    if (lost !== undefined && !this.#world.hadCopies)
      this.#world.broken("F7", `${name} is cloned from ${source}, which lacks record ${lost.id}`);
  }

  /** It does not start, or it can neither follow the primary of that reign nor be rewound. One that left cannot be looked at. */
  #isOfNoUse({ postgres, supervisor }: Host, { epoch, timelines }: Cloning): boolean {
    const { promises, needsClone, failedStarts } = supervisor;
    const isDamaged = failedStarts >= FAILED_STARTS && postgres.fatal?.includes("does not exist") !== true;
    if (needsClone !== null || isDamaged || postgres.readable < postgres.wal.length) return true;
    const primaryId = this.#appointments.find((each) => each.epoch === epoch)?.memberId;
    const primary = this.#world.hosts.find(({ id }) => id === primaryId)?.postgres;
    if (primary === undefined || postgres.wal.length < primary.walFrom) return true;
    const { consistentAt, timeline } = postgres;
    if (consistentAt !== null && primary.wal[consistentAt.lsn - 1] !== consistentAt.record) return true;
    // A timeline has the number of one of the primary's, and is another one.
    const newest = (consistentAt?.timeline ?? timeline) as TimelineId;
    const theirs = { timelines, walEpoch: epoch };
    return [...promises.timelines.map((each) => each.timeline), newest].some(
      (each) => epochOfTimeline(promises, each) !== epochOfTimeline(theirs, each),
    );
  }

  /** F12: data that nobody has touched is known, whatever else befalls its host. F24: none is kept without a loss. */
  checkAlarm(
    { name, supervisor }: Host,
    status: MemberStatus,
    seen: () => ReadonlyMap<Host["id"], Observation>,
  ): void {
    const { theme, sabotage, latest: state } = this.#world;
    if (sabotage !== "none" || status.isRestored === true) return;
    const hasLost = lostWalIn(state, status) !== null;
    if (hasLost && this.#world.hiddenLossEpoch === null)
      this.#world.broken("F24", `the data of ${name} is kept for nothing`);
    if (theme === "volumes" || hasLost) return;
    if (supervisor.otherVolume !== null) return;
    const observations = state.reign?.primaryId === status.memberId ? seen() : new Map();
    const doubt = whyDataUnknown({ state, observations }, status);
    if (doubt !== null) this.#world.broken("F12", `the data of ${name} is unknown for nothing: ${doubt.why}`);
  }

  /** F10: whatever is done or held has a reason that can be explained. */
  checkReason(reason: string): void {
    if (!Object.hasOwn(REASONS, reason))
      this.#world.broken("F10", `something happens for '${reason}', which nobody can explain`);
  }

  // --- What is agreed (F6, F8) ---------------------------------------------------------------------------------------

  agreed(change: Change, state: ClusterState): void {
    const { reign, members } = state;
    this.#checkOperations(state);
    if (change.kind === "record-lineage") this.#recordedEpochs.add(change.epoch);
    if (change.kind === "keep-data") {
      const keeper = this.#world.hosts.find(({ id }) => id === change.kept.releasedBy);
      if (keeper !== undefined) this.#keepers.add(keeper);
    }
    for (const { id, data } of members) {
      const host = data === "replace" ? this.#world.hosts.find((each) => each.id === id) : undefined;
      if (host !== undefined) this.#toBeRebuilt.add(host.name);
    }
    if (reign === null) return;
    if (change.kind === "accept-loss") this.#acceptedId = change.memberId;
    if (change.kind === "appoint") this.#appointed(change, reign);
    const before = this.#reign;
    this.#reign = reign;
    if (before !== null && before.epoch < reign.epoch && isUnguarded(before))
      this.#endedUnguarded.add(before.epoch);
    if (change.kind === "fence" && change.reason === "postmaster-died") this.#checkFall(reign);
  }

  /** O13: the claims of an operation hold only while it is listed as running. */
  #checkOperations(state: ClusterState): void {
    const { restart, upgrade, switchover, authorityChange, reign } = state;
    // A handover that was withdrawn has ended, and the next appointment clears its record.
    const isWithdrawn = switchover?.toSite !== undefined && reign?.fence != null;
    const named = { restart, upgrade, authorityChange, switchover: isWithdrawn ? null : switchover };
    for (const [name, part] of Object.entries(named))
      if (part != null && !isRunning(state, part.operationId))
        this.#world.broken("O13", `${name} names ${part.operationId}, which does not run`);
  }

  #appointed(change: Extract<Change, { kind: "appoint" }>, { epoch, primaryId }: EpochState): void {
    const isLossy = change.loss !== undefined;
    if (isOutsider(this.#world.latest, change.memberId)) this.outsidersAppointed += 1;
    // A primary that goes on succeeds nobody but itself.
    if (change.continues === undefined) {
      this.#checkPosition(change);
      if (isLossy && this.#acceptedId !== change.memberId)
        this.#lossLimit.check(this.#world.latest, change, (record) => this.#acknowledged.has(record));
      this.#checkRestore(change);
      this.#checkLeasesAreOver(epoch);
    }
    const server = this.#world.hosts.find(({ id }) => id === primaryId)?.postgres;
    const hadFallen = change.position !== null && server?.isRunning === false;
    this.#appointments.push({ epoch, memberId: primaryId, atMs: this.#world.nowMs, isLossy, hadFallen });
  }

  /** F18: only an operator goes back to what a restore has replaced. */
  #checkRestore({ memberId, loss }: Extract<Change, { kind: "appoint" }>): void {
    const { hosts } = this.#world;
    const host = hosts.find(({ id }) => id === memberId);
    if (this.#acceptedId === memberId) this.#givenUp = null;
    this.#acceptedId = null;
    if (host === undefined) return;
    if (loss === RESTORE_LOSS_TEXT) {
      const kept = new Set(host.postgres.wal);
      this.#givenUp = new Set(
        hosts.flatMap(({ postgres }) => postgres.wal).filter((each) => !kept.has(each)),
      );
    }
    const back = host.postgres.wal.find((record) => this.#givenUp?.has(record));
    if (back !== undefined)
      this.#world.broken("F18", `${host.name} is appointed with record ${back.id}, which a restore replaced`);
  }

  /** F19: no two promotions take the same number. */
  #checkTimelines(): void {
    for (const { name, postgres, isUp } of this.#world.hosts) {
      if (!isUp || (postgres.kind !== "primary" && postgres.promotion !== "opening")) continue;
      const key = `${postgres.system} ${postgres.timeline}`;
      const writer = this.#timelines.get(key) ?? name;
      if (writer !== name)
        this.#world.broken("F19", `${name} takes timeline ${postgres.timeline} of ${writer}`);
      this.#timelines.set(key, name);
    }
  }

  /** F12 and F23: whoever is appointed was known to the end of its WAL, and can replay it. */
  #checkPosition({ memberId, position, loss }: Extract<Change, { kind: "appoint" }>): void {
    const host = this.#world.hosts.find(({ id }) => id === memberId);
    if (position === null || host?.postgres.kind !== "standby") return;
    const end = Math.min(host.postgres.flushed, host.postgres.readable);
    if (position.lsn < end)
      this.#world.broken("F12", `${host.name} is taken to end at ${position.lsn}, and has WAL up to ${end}`);
    const { readable, wal } = host.postgres;
    if (loss === undefined && readable < Math.min(position.lsn, wal.length))
      this.#world.broken(
        "F23",
        `${host.name} is appointed at ${position.lsn}, and replays up to ${readable}`,
      );
  }

  /**
   * F6: whoever is appointed, nobody else may still acknowledge alone, or answer reads where those of the past are refused, by the
   * clock that holds it to its lease.
   */
  #checkLeasesAreOver(epoch: Epoch): void {
    const { latest } = this.#world;
    for (const { name, postgres, supervisor, isUp } of this.#world.hosts) {
      const { lease, promises } = supervisor;
      const isAlone = postgres.effective?.synchronousStandbyNames == null;
      // That the ending reign may acknowledge alone says nothing about the primary of an earlier one.
      const isBound =
        lease?.epoch === latest.reign?.epoch ? needsLease(latest) : refusesStaleReads(latest.spec);
      const mayReign = postgres.kind === "primary" && (isAlone || isBound);
      if (!isUp || !mayReign || lease === null || lease.epoch >= epoch) continue;
      if (lease.epoch <= promises.pledgedEpoch || lease.leftMs <= 0) continue;
      this.#world.broken(
        "F6",
        `${name} may reign for ${Math.round(lease.leftMs)} ms more, and has a successor`,
      );
    }
  }

  /** F8: writes are not given up for a fall that never was. A machine that was paused takes what it heard before for new. */
  #checkFall({ epoch, primaryId }: EpochState): void {
    if (this.#world.theme === "snapshots") return;
    const appointed = this.#appointments.find((each) => each.epoch === epoch);
    const host = this.#world.hosts.find(({ id }) => id === primaryId);
    if (appointed === undefined || host === undefined) return;
    if (appointed.hadFallen || host.postgres.endedAtMs >= appointed.atMs) return;
    this.#world.broken("F8", `the reign of ${host.name} ends for a fall, and it has not fallen`);
  }

  /** C9 of `roadmap/0012-certificates.md`: whichever step of another authority each of two members is at, they know each other. */
  #checkTrust(): void {
    for (const [one, other] of this.#world.strangers) {
      const areMembers = this.#world.isMember(one) && this.#world.isMember(other);
      if (!areMembers || !one.isUp || !other.isUp) continue;
      this.#world.broken("C9", `${one.name} and ${other.name} do not trust each other`);
    }
  }

  /** F28: a standby that has recorded the present epoch has no upstream while it has WAL beyond that epoch's fork. */
  #checkFollowers(): void {
    const { hosts, latest, hiddenLossEpoch, hadCopies } = this.#world;
    const primary = hosts.find(({ id }) => id === latest.reign?.primaryId);
    const epoch = latest.reign?.epoch;
    if (primary?.postgres.kind !== "primary" || primary.supervisor.promises.walEpoch !== epoch) return;
    // These faults move the fork, or bring other data, after a standby was compared.
    if (hiddenLossEpoch !== null || hadCopies) return;
    for (const { name, postgres, supervisor } of hosts) {
      // A backup that somebody has restored lies beside the former settings. It breaks the law only if it is started with them.
      if (supervisor.isRestored && !postgres.isRunning) continue;
      const hasUpstream = supervisor.promises.walEpoch === epoch && supervisor.settings?.upstream != null;
      if (hasUpstream && postgres.isBeyondForkOf(primary.postgres, postgres.readable))
        this.#world.broken("F28", `${name} has an upstream of epoch ${epoch}, and WAL beyond the fork`);
    }
  }

  /** After every event. */
  check(): void {
    for (const { postgres, supervisor } of this.#world.hosts) {
      const last = postgres.wal.at(-1);
      if (last !== undefined && supervisor.settings?.synchronousStandbyNames === null)
        this.#unguarded.add(last);
    }
    this.#checkTrust();
    this.#checkPledges();
    this.#checkTimelines();
    this.#checkFollowers();
    this.#checkCommits();
    this.#lossLimit.observe();
  }
}

/** No rule names it, and every rule counts. */
function isOutsider(state: ClusterState, memberId: Host["id"]): boolean {
  return state.reign !== null && !isLeasedEpoch(state.reign) && !isNeededByEpoch(state, memberId);
}

/** As in the warning that a person gets who accepts a loss. */
function isUnguarded(reign: EpochState): boolean {
  return commitRulesOf(reign).some(({ k, isLeased }) => k === 0 && isLeased !== true);
}

/** Each start of a PostgreSQL is another server. */
function serverOf({ name, postgres }: Host): string {
  return `${name} ${postgres.server}`;
}
