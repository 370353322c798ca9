/**
 * Fences the members of a cluster that a recovery has replaced (`cluster/members/former-clusters.ts`). If
 * they booted again, they could form a majority and run a second primary.
 *
 * This class plays both sides. In the recovered cluster it dials the former members' addresses, and sends
 * each member a notice of the recovery. In a former cluster it answers such a notice with a verdict, and
 * stops this member if the verdict requires that.
 *
 * A recovery may have run on a copy of a healthy cluster. Unless an operator has confirmed the recovery, all
 * reachable former members are therefore asked first, and they are stopped only if none objects.
 *
 * The class runs in the Raft thread, which listens before PostgreSQL is started.
 */

import type { ClusterId, MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import {
  decideOnReplacementNotice,
  type FormerCluster,
  isObjection,
  type LocalClusterKnowledge,
  type RunningFormerMember,
} from "../cluster/members/former-clusters.ts";
import type { ClusterState } from "../cluster/state.ts";
import { parseAddress } from "../peer/address.ts";
import {
  type ForeignMember,
  foreignMemberOf,
  parseNotice,
  parseVerdict,
  readJsonLine,
  writeJsonLine,
} from "../peer/foreign-member.ts";
import { LogLimiter } from "../peer/log-limiter.ts";
import { type Credentials, dialSecurely, type SecureSocket } from "../peer/secure-socket.ts";
import type { RecoveryEvidence } from "./recovery-evidence.ts";
import type { ClusterReplacement } from "./removal-record.ts";

const DIAL_DEADLINE_MS = 1000;
/**
 * For this long after a recovery, the former members' addresses are dialed at every poll, and afterwards less
 * often. A former member that dials this cluster is always notified immediately.
 */
const FREQUENT_DIAL_PERIOD_MS = 30 * 24 * 3_600_000;
const SLOW_DIAL_INTERVAL_MS = 10_000;
/** A former member is considered stopped after this long without contact. */
const CONTACT_TIMEOUT_MS = 15_000;
const OPEN_SOCKETS_MAX = 64;
const TRACKED_MEMBERS_MAX = 64;

export interface FormerClusterWatchOptions {
  readonly clusterId: ClusterId;
  readonly selfId: MemberId;
  /** The time of the newest command in the Raft log when this process started. Null if there was none. */
  readonly workedAtMs: number | null;
  readonly evidence: RecoveryEvidence;
  readonly state: () => Pick<ClusterState, "members" | "formerClusters"> | null;
  readonly credentials: () => Credentials;
  readonly isConnected: (id: MemberId) => boolean;
  readonly hasLeader: () => boolean;
  readonly nowMs: () => number;
  readonly wallMs: () => number;
  /** Called when the list of running former members changes. */
  readonly onFormerMembersChanged: (formers: readonly RunningFormerMember[]) => void;
  /**
   * Called when this member must stop, because a recovery has replaced its cluster. The verdict is sent after
   * this call.
   */
  readonly onReplaced: (replacement: ClusterReplacement) => void;
  readonly log: Log;
}

interface FormerMemberContact extends RunningFormerMember {
  readonly clusterId: ClusterId;
  readonly atMs: number;
}

export class FormerClusterWatch {
  readonly #options: FormerClusterWatchOptions;
  readonly #contacts = new Map<MemberId, FormerMemberContact>();
  /** The former clusters whose reachable members have all had the chance to object. */
  readonly #clustersAskedForObjections = new Set<ClusterId>();
  readonly #sockets = new Set<SecureSocket>();
  readonly #logLimiter = new LogLimiter();
  /** When this process first and last had a Raft leader. Null if it has never had one. */
  #leaderPeriod: LocalClusterKnowledge["hadLeader"] = null;
  #dialRound: Promise<void> | null = null;
  #dialRoundAtMs = Number.NEGATIVE_INFINITY;
  #lastReportJson = "[]";
  #isClosed = false;

  constructor(options: FormerClusterWatchOptions) {
    this.#options = options;
  }

  /**
   * Records whether this member has a leader, and dials the former members' addresses if that is due. Must be
   * called about once a second. Resolves when all addresses have been tried.
   */
  poll(): Promise<void> {
    const { state, evidence, hasLeader, nowMs, wallMs } = this.#options;
    const untilMs = wallMs();
    if (hasLeader()) {
      this.#leaderPeriod = { fromMs: this.#leaderPeriod?.fromMs ?? untilMs, untilMs };
      void evidence.recordHasLeader(untilMs);
    }
    evidence.flush();
    const newestFormerCluster = state()?.formerClusters?.at(-1);
    if (newestFormerCluster === undefined || this.#isClosed) return Promise.resolve();
    this.#forgetSilentMembers();
    const shouldDialOften =
      untilMs - newestFormerCluster.recoveredAtMs < FREQUENT_DIAL_PERIOD_MS || this.#contacts.size > 0;
    if (shouldDialOften || nowMs() - this.#dialRoundAtMs >= SLOW_DIAL_INTERVAL_MS)
      this.#dialRound ??= this.#dialFormerAddresses().finally(() => {
        this.#dialRound = null;
      });
    return this.#dialRound ?? Promise.resolve();
  }

  /** Exchanges a notice and a verdict with a member of another cluster, and then closes the socket. */
  async handleForeignMember(socket: SecureSocket, foreignMember: ForeignMember): Promise<void> {
    try {
      if (this.#isClosed || this.#sockets.size >= OPEN_SOCKETS_MAX) return;
      this.#sockets.add(socket);
      const formerCluster = this.#formerClusters().find(
        ({ clusterId }) => clusterId === foreignMember.clusterId,
      );
      await (formerCluster === undefined
        ? this.#answerNotice(socket, foreignMember)
        : this.#sendNotice(socket, foreignMember, formerCluster));
    } finally {
      this.#sockets.delete(socket);
      socket.destroy();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #formerClusters(): readonly FormerCluster[] {
    return this.#options.state()?.formerClusters ?? [];
  }

  async #dialFormerAddresses(): Promise<void> {
    const { state, nowMs } = this.#options;
    const currentAddresses = new Set(state()?.members.map(({ peerAddress }) => peerAddress));
    const addresses = new Set(
      this.#formerClusters().flatMap(({ members }) => members.map((m) => m.peerAddress)),
    );
    const unusedAddresses = [...addresses].filter((address) => !currentAddresses.has(address));
    const dialEach = () => Promise.all(unusedAddresses.map((address) => this.#dialAddress(address)));
    this.#dialRoundAtMs = nowMs();
    await dialEach();
    const newlyAskedIds = [...this.#runningClusterIds()].filter(
      (id) => !this.#clustersAskedForObjections.has(id),
    );
    for (const id of newlyAskedIds) this.#clustersAskedForObjections.add(id);
    // The second round follows immediately, because the members that have agreed to stop are about to accept
    // writes.
    if (newlyAskedIds.length > 0) await dialEach();
  }

  /**
   * Dials one former address. A failure is the desired result, because it means that nothing answers there,
   * or only a host without a certificate of this cluster's CA.
   */
  #dialAddress(addressText: string): Promise<void> {
    const address = parseAddress(addressText);
    if (!address.ok || this.#isClosed) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(() => {
      cancelDial();
      resolve();
    }, DIAL_DEADLINE_MS);
    const cancelDial = dialSecurely(address.value, this.#options.credentials(), {
      onFailed: () => resolve(),
      onSecure: (socket) => {
        clearTimeout(timer);
        const foreignMember = foreignMemberOf(socket, this.#options.clusterId);
        if (foreignMember === null) socket.destroy();
        resolve(
          foreignMember === null ? undefined : this.#handleDialedMember(addressText, socket, foreignMember),
        );
      },
    });
    return promise.finally(() => clearTimeout(timer));
  }

  #handleDialedMember(address: string, socket: SecureSocket, foreignMember: ForeignMember): Promise<void> {
    const formerClusters = this.#formerClusters();
    if (!formerClusters.some(({ clusterId }) => clusterId === foreignMember.clusterId)) {
      const formerMember = formerClusters
        .flatMap(({ members }) => members)
        .findLast((m) => m.peerAddress === address);
      this.#recordContact(foreignMember, "other-recovery", formerMember?.name);
    }
    return this.handleForeignMember(socket, foreignMember);
  }

  async #sendNotice(
    socket: SecureSocket,
    foreignMember: ForeignMember,
    formerCluster: FormerCluster,
  ): Promise<void> {
    const { members, claim, ...recoveryFacts } = formerCluster;
    const { memberId, clusterId } = foreignMember;
    const name = members.find(({ id }) => id === memberId)?.name;
    if (claim === "none") return this.#recordContact(foreignMember, "not-told", name);
    const { evidence } = this.#options;
    const objection = evidence.objectionTo(formerCluster);
    const isUndisputed = this.#clustersAskedForObjections.has(clusterId) && objection === null;
    const force = claim === "confirmed" || isUndisputed ? claim : "question";
    const answer = readJsonLine(socket);
    writeJsonLine(socket, { ...recoveryFacts, force, ...(objection === null ? {} : { objection }) });
    const verdict = parseVerdict(await answer);
    if (isObjection(verdict)) evidence.recordObjection(formerCluster, verdict);
    if (verdict !== "stops") return this.#recordContact(foreignMember, verdict ?? "no-answer", name);
    this.#options.log.warn("former-member.stops", { member: name ?? memberId });
    this.#contacts.delete(memberId);
    this.#reportFormerMembers();
  }

  async #answerNotice(socket: SecureSocket, foreignMember: ForeignMember): Promise<void> {
    const {
      clusterId,
      selfId,
      workedAtMs: lastCommandAtMs,
      evidence,
      state,
      isConnected,
      onReplaced,
      nowMs,
      log,
    } = this.#options;
    const notice = parseNotice(await readJsonLine(socket));
    if (notice?.clusterId !== clusterId || this.#isClosed) return;
    const verdict = decideOnReplacementNotice(notice, {
      selfId,
      members: state()?.members ?? [],
      isSurvivorConnected: isConnected(notice.survivorId),
      workedAtMs: Math.max(lastCommandAtMs ?? 0, evidence.lastHadLeaderAtMs ?? 0),
      hadLeader: this.#leaderPeriod,
      objection: evidence.objectionTo(notice),
    });
    if (isObjection(verdict)) evidence.recordObjection(notice, verdict);
    if (verdict === "stops")
      onReplaced({
        by: foreignMember.clusterId,
        address: socket.remoteAddress,
        recoveredAt: new Date(notice.recoveredAtMs).toISOString(),
      });
    else if (verdict !== "agrees" && this.#logLimiter.isNew(foreignMember.clusterId, verdict, nowMs()))
      log.warn("member.not-replaced", {
        by: foreignMember.clusterId,
        address: socket.remoteAddress,
        why: verdict,
      });
    writeJsonLine(socket, { verdict });
  }

  #recordContact(
    { memberId, clusterId }: ForeignMember,
    why: RunningFormerMember["why"],
    name: string = memberId,
  ): void {
    if (!this.#contacts.has(memberId) && this.#contacts.size >= TRACKED_MEMBERS_MAX) return;
    const atMs = this.#options.nowMs();
    this.#contacts.set(memberId, { name, why, clusterId, atMs });
    this.#reportFormerMembers();
  }

  #forgetSilentMembers(): void {
    const nowMs = this.#options.nowMs();
    for (const [id, { atMs }] of this.#contacts)
      if (nowMs - atMs > CONTACT_TIMEOUT_MS) this.#contacts.delete(id);
    const runningIds = this.#runningClusterIds();
    for (const id of this.#clustersAskedForObjections)
      if (!runningIds.has(id)) this.#clustersAskedForObjections.delete(id);
    this.#reportFormerMembers();
  }

  #runningClusterIds(): ReadonlySet<ClusterId> {
    return new Set([...this.#contacts.values()].map(({ clusterId }) => clusterId));
  }

  #reportFormerMembers(): void {
    const formers = [...this.#contacts.values()].map(({ name, why }) => ({ name, why }));
    const json = JSON.stringify(formers);
    if (json === this.#lastReportJson || this.#isClosed) return;
    this.#lastReportJson = json;
    this.#options.onFormerMembersChanged(formers);
  }
}
