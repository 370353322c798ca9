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
  type FormerCluster,
  type HeardFormer,
  isObjection,
  judgeNotice,
  type OwnKnowledge,
} from "../cluster/members/former-clusters.ts";
import type { ClusterState } from "../cluster/state.ts";
import { parseAddress } from "../peer/address.ts";
import { LogLimiter } from "../peer/log-limiter.ts";
import { type Credentials, dialSecurely, type SecureSocket } from "../peer/secure-socket.ts";
import {
  parseNotice,
  parseVerdict,
  readLine,
  type Stranger,
  strangerAt,
  writeLine,
} from "../peer/stranger.ts";
import type { LifeEvidence } from "./life-evidence.ts";
import type { Replacement } from "./removal-note.ts";

const DIAL_DEADLINE_MS = 1000;
/**
 * For this long after a recovery, the former members' addresses are dialed at every poll, and afterwards less
 * often. A former member that dials this cluster is always notified immediately.
 */
const EAGER_MS = 30 * 24 * 3_600_000;
const LATE_ROUND_MS = 10_000;
/** A former member is considered stopped after this long without contact. */
const SILENT_MS = 15_000;
const MEETINGS_MAX = 64;
const HEARD_MAX = 64;

export interface FormerWatchOptions {
  readonly clusterId: ClusterId;
  readonly selfId: MemberId;
  /** The time of the newest command in the Raft log when this process started. Null if there was none. */
  readonly workedAtMs: number | null;
  readonly evidence: LifeEvidence;
  readonly state: () => Pick<ClusterState, "members" | "formerClusters"> | null;
  readonly credentials: () => Credentials;
  readonly isConnected: (id: MemberId) => boolean;
  readonly hasLeader: () => boolean;
  readonly nowMs: () => number;
  readonly wallMs: () => number;
  /** Called when the list of running former members changes. */
  readonly onHeard: (formers: readonly HeardFormer[]) => void;
  /**
   * Called when this member must stop, because a recovery has replaced its cluster. The verdict is sent after
   * this call.
   */
  readonly onReplaced: (replacement: Replacement) => void;
  readonly log: Log;
}

interface Heard extends HeardFormer {
  readonly clusterId: ClusterId;
  readonly atMs: number;
}

export class FormerWatch {
  readonly #options: FormerWatchOptions;
  readonly #heard = new Map<MemberId, Heard>();
  /** The former clusters whose reachable members have all had the chance to object. */
  readonly #asked = new Set<ClusterId>();
  readonly #sockets = new Set<SecureSocket>();
  readonly #complaints = new LogLimiter();
  /** When this process first and last had a Raft leader. Null if it has never had one. */
  #led: OwnKnowledge["led"] = null;
  #round: Promise<void> | null = null;
  #roundAtMs = Number.NEGATIVE_INFINITY;
  #reported = "[]";
  #isClosed = false;

  constructor(options: FormerWatchOptions) {
    this.#options = options;
  }

  /**
   * Records whether this member has a leader, and dials the former members' addresses if that is due. Must be
   * called about once a second. Resolves when all addresses have been tried.
   */
  look(): Promise<void> {
    const { state, evidence, hasLeader, nowMs, wallMs } = this.#options;
    const untilMs = wallMs();
    if (hasLeader()) {
      this.#led = { fromMs: this.#led?.fromMs ?? untilMs, untilMs };
      void evidence.noteLed(untilMs);
    }
    evidence.flush();
    const newest = state()?.formerClusters?.at(-1);
    if (newest === undefined || this.#isClosed) return Promise.resolve();
    this.#forgetSilent();
    const isEager = untilMs - newest.recoveredAtMs < EAGER_MS || this.#heard.size > 0;
    if (isEager || nowMs() - this.#roundAtMs >= LATE_ROUND_MS)
      this.#round ??= this.#tryAll().finally(() => {
        this.#round = null;
      });
    return this.#round ?? Promise.resolve();
  }

  /** Exchanges a notice and a verdict with a member of another cluster, and then closes the socket. */
  async meet(socket: SecureSocket, stranger: Stranger): Promise<void> {
    try {
      if (this.#isClosed || this.#sockets.size >= MEETINGS_MAX) return;
      this.#sockets.add(socket);
      const former = this.#formers().find(({ clusterId }) => clusterId === stranger.clusterId);
      await (former === undefined ? this.#answer(socket, stranger) : this.#tell(socket, stranger, former));
    } finally {
      this.#sockets.delete(socket);
      socket.destroy();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #formers(): readonly FormerCluster[] {
    return this.#options.state()?.formerClusters ?? [];
  }

  async #tryAll(): Promise<void> {
    const { state, nowMs } = this.#options;
    const taken = new Set(state()?.members.map(({ peerAddress }) => peerAddress));
    const addresses = new Set(this.#formers().flatMap(({ members }) => members.map((m) => m.peerAddress)));
    const free = [...addresses].filter((address) => !taken.has(address));
    const tryEach = () => Promise.all(free.map((address) => this.#try(address)));
    this.#roundAtMs = nowMs();
    await tryEach();
    const fresh = [...this.#running()].filter((id) => !this.#asked.has(id));
    for (const id of fresh) this.#asked.add(id);
    // The second round follows immediately, because the members that have agreed to stop are about to accept
    // writes.
    if (fresh.length > 0) await tryEach();
  }

  /**
   * Dials one former address. A failure is the desired result, because it means that nothing answers there,
   * or only a host without a certificate of this cluster's CA.
   */
  #try(text: string): Promise<void> {
    const address = parseAddress(text);
    if (!address.ok || this.#isClosed) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(() => {
      giveUp();
      resolve();
    }, DIAL_DEADLINE_MS);
    const giveUp = dialSecurely(address.value, this.#options.credentials(), {
      onFailed: () => resolve(),
      onSecure: (socket) => {
        clearTimeout(timer);
        const stranger = strangerAt(socket, this.#options.clusterId);
        if (stranger === null) socket.destroy();
        resolve(stranger === null ? undefined : this.#meetAt(text, socket, stranger));
      },
    });
    return promise.finally(() => clearTimeout(timer));
  }

  #meetAt(address: string, socket: SecureSocket, stranger: Stranger): Promise<void> {
    const formers = this.#formers();
    if (!formers.some(({ clusterId }) => clusterId === stranger.clusterId)) {
      const before = formers.flatMap(({ members }) => members).findLast((m) => m.peerAddress === address);
      this.#hear(stranger, "other-recovery", before?.name);
    }
    return this.meet(socket, stranger);
  }

  async #tell(socket: SecureSocket, stranger: Stranger, former: FormerCluster): Promise<void> {
    const { members, claim, ...facts } = former;
    const { memberId, clusterId } = stranger;
    const name = members.find(({ id }) => id === memberId)?.name;
    if (claim === "none") return this.#hear(stranger, "not-told", name);
    const { evidence } = this.#options;
    const objection = evidence.objectionTo(former);
    const isUndisputed = this.#asked.has(clusterId) && objection === null;
    const force = claim === "confirmed" || isUndisputed ? claim : "question";
    const answer = readLine(socket);
    writeLine(socket, { ...facts, force, ...(objection === null ? {} : { objection }) });
    const verdict = parseVerdict(await answer);
    if (isObjection(verdict)) evidence.keep(former, verdict);
    if (verdict !== "stops") return this.#hear(stranger, verdict ?? "no-answer", name);
    this.#options.log.warn("former-member.stops", { member: name ?? memberId });
    this.#heard.delete(memberId);
    this.#report();
  }

  async #answer(socket: SecureSocket, stranger: Stranger): Promise<void> {
    const { clusterId, selfId, workedAtMs, evidence, state, isConnected, onReplaced, nowMs, log } =
      this.#options;
    const notice = parseNotice(await readLine(socket));
    if (notice?.clusterId !== clusterId || this.#isClosed) return;
    const verdict = judgeNotice(notice, {
      selfId,
      members: state()?.members ?? [],
      isSurvivorConnected: isConnected(notice.survivorId),
      workedAtMs: Math.max(workedAtMs ?? 0, evidence.ledBeforeMs ?? 0),
      led: this.#led,
      objection: evidence.objectionTo(notice),
    });
    if (isObjection(verdict)) evidence.keep(notice, verdict);
    if (verdict === "stops")
      onReplaced({
        by: stranger.clusterId,
        address: socket.remoteAddress,
        recoveredAt: new Date(notice.recoveredAtMs).toISOString(),
      });
    else if (verdict !== "agrees" && this.#complaints.isNew(stranger.clusterId, verdict, nowMs()))
      log.warn("member.not-replaced", {
        by: stranger.clusterId,
        address: socket.remoteAddress,
        why: verdict,
      });
    writeLine(socket, { verdict });
  }

  #hear({ memberId, clusterId }: Stranger, why: HeardFormer["why"], name: string = memberId): void {
    if (!this.#heard.has(memberId) && this.#heard.size >= HEARD_MAX) return;
    const atMs = this.#options.nowMs();
    this.#heard.set(memberId, { name, why, clusterId, atMs });
    this.#report();
  }

  #forgetSilent(): void {
    const nowMs = this.#options.nowMs();
    for (const [id, { atMs }] of this.#heard) if (nowMs - atMs > SILENT_MS) this.#heard.delete(id);
    const running = this.#running();
    for (const id of this.#asked) if (!running.has(id)) this.#asked.delete(id);
    this.#report();
  }

  #running(): ReadonlySet<ClusterId> {
    return new Set([...this.#heard.values()].map(({ clusterId }) => clusterId));
  }

  #report(): void {
    const formers = [...this.#heard.values()].map(({ name, why }) => ({ name, why }));
    const text = JSON.stringify(formers);
    if (text === this.#reported || this.#isClosed) return;
    this.#reported = text;
    this.#options.onHeard(formers);
  }
}
