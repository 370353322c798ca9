/**
 * How members exchange their statuses: each sends its own to the leader, and the leader sends all to everybody. They are kept in memory
 * only. A new leader gets each member's status as soon as that follows it, so it knows everything after one round trip.
 *
 * A whole status travels when it has changed. Otherwise its age rides on a heartbeat or its answer, and whoever lacks the status says so.
 */
import { defined } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { AgedStatus, Ages, DigestEntry, HostReport } from "../../peer/status-codec.ts";
import type { Message } from "../../raft/engine/message.ts";
import type { KnownHealth } from "../leadership/hand-over.ts";
import type { HashReport } from "./compare-hashes.ts";
import { ObservationBoard } from "./observation-board.ts";

/** How often an unchanged status or digest is repeated to a member that takes no ages. */
export const REPEAT_MS = 500;
/** Ages are at least so far apart. Each heartbeat of a group at rest takes them along. */
export const AGES_MS = REPEAT_MS / 2;

export interface ExchangePorts {
  readonly selfId: MemberId;
  nowMs(): number;
  leaderId(): MemberId | null;
  /** All other members. */
  otherIds(): readonly MemberId[];
  host(): HostReport;
  takesAges(id: MemberId): boolean;
  sendStatus(to: MemberId, status: AgedStatus): void;
  sendDigest(to: MemberId, digest: readonly DigestEntry[]): void;
}

export class StatusExchange {
  readonly board: ObservationBoard;
  readonly #ports: ExchangePorts;
  readonly #hosts = new Map<MemberId, { readonly host: HostReport; readonly atMs: number }>();
  readonly #agesSentAtMs = new Map<MemberId, number>();
  /** Members that take this one to know more than it does. */
  readonly #lackedFrom = new Set<MemberId>();
  #statusSentAtMs = Number.NEGATIVE_INFINITY;
  #digestSentAtMs = Number.NEGATIVE_INFINITY;
  #digestedNews = -1;
  #digestedEdition = -1;
  #isDigestDue = false;

  constructor(ports: ExchangePorts) {
    this.#ports = ports;
    this.board = new ObservationBoard(ports.selfId);
  }

  /** The members' reports about their hosts. */
  get health(): readonly KnownHealth[] {
    return [...this.#hosts].map(([memberId, { host, atMs }]) => ({ ...host, memberId, atMs }));
  }

  /** The members' hashes of their states. */
  get hashes(): readonly HashReport[] {
    return [...this.#hosts].flatMap(([memberId, { host }]) =>
      host.stateHash === null ? [] : [{ memberId, ...host.stateHash }],
    );
  }

  /** @param status a number: that of a status which says the same as the last one. */
  publish(status: MemberStatus | number, atMs: number): void {
    const { selfId } = this.#ports;
    const nowMs = this.#ports.nowMs();
    const ageMs = Math.max(0, nowMs - atMs);
    let isNew: boolean;
    if (typeof status === "number") {
      const last = defined(this.board.repeatOf(selfId, nowMs), "the first status is a whole one");
      isNew = this.board.takeRepeat({ ...last, sequence: status, statusAgeMs: ageMs }, nowMs) === true;
    } else isNew = this.board.takeStatus(selfId, { status, ageMs }, nowMs);
    if (isNew) this.sendStatus();
  }

  takeStatus(from: MemberId, status: AgedStatus): void {
    const nowMs = this.#ports.nowMs();
    if (status.host !== null) this.#hosts.set(from, { host: status.host, atMs: nowMs });
    this.board.takeStatus(from, status, nowMs);
  }

  takeDigest(from: MemberId, digest: readonly DigestEntry[]): void {
    // A former leader may not know yet that it was replaced.
    if (from === this.#ports.leaderId()) this.board.takeDigest(digest, this.#ports.nowMs());
    else this.#lackedFrom.add(from);
  }

  takeAges(from: MemberId, { repeats, host, isLacking }: Ages): void {
    const nowMs = this.#ports.nowMs();
    const isOfLeader = from === this.#ports.leaderId();
    if (host !== null) this.#hosts.set(from, { host, atMs: nowMs });
    for (const repeat of repeats) {
      const isBelieved = repeat.memberId === from || (isOfLeader && repeat.memberId !== this.#ports.selfId);
      if (isBelieved && this.board.takeRepeat(repeat, nowMs) === null) this.#lackedFrom.add(from);
    }
    if (!isLacking) return;
    if (isOfLeader) this.sendStatus();
    else this.#digestedNews = -1;
  }

  connected(id: MemberId, isConnected: boolean): void {
    this.board.setConnected(id, isConnected);
    if (!isConnected) return;
    if (id === this.#ports.leaderId()) this.sendStatus();
    // A new connection gets everything that is known at once.
    this.#digestedNews = -1;
  }

  /** The leader has changed, or there is none. */
  leaderChanged(): void {
    this.board.setLeader(this.#ports.leaderId());
    this.#digestedNews = -1;
    this.sendStatus();
  }

  /** What travels with one of Raft's messages, if that is due. A leader of an older release is sent the whole status instead. */
  agesBeside({ type, to }: Message): Ages | null {
    const isAnswer = type === "heartbeat-response";
    if (type !== "heartbeat" && !isAnswer) return null;
    const { selfId } = this.#ports;
    const nowMs = this.#ports.nowMs();
    const takesAges = this.#ports.takesAges(to);
    if (!takesAges && isAnswer && nowMs - this.#statusSentAtMs >= REPEAT_MS) this.sendStatus();
    if (!takesAges) return null;
    const isLacking = this.#lackedFrom.delete(to);
    if (!isLacking && nowMs - (this.#agesSentAtMs.get(to) ?? Number.NEGATIVE_INFINITY) < AGES_MS) return null;
    this.#agesSentAtMs.set(to, nowMs);
    const isDigested = this.board.edition === this.#digestedEdition;
    const others = isAnswer || !isDigested ? [] : this.#ports.otherIds().filter((id) => id !== to);
    const ids = isAnswer || isDigested ? [selfId, ...others] : [];
    const repeats = ids.flatMap((id) => this.board.repeatOf(id, nowMs) ?? []);
    if (!isAnswer && !isDigested) this.#isDigestDue = true;
    return { repeats, host: isAnswer ? this.#ports.host() : null, isLacking };
  }

  /** Also if only the leader can connect: it hears this member then, and would go on believing its last status. */
  sendStatus(): void {
    const leaderId = this.#ports.leaderId();
    const { own } = this.board;
    if (own === null || leaderId === null || leaderId === this.#ports.selfId) return;
    const nowMs = this.#ports.nowMs();
    const { status, atMs } = own;
    this.#statusSentAtMs = nowMs;
    this.#ports.sendStatus(leaderId, { status, ageMs: Math.max(0, nowMs - atMs), host: this.#ports.host() });
  }

  /**
   * For a leader, at each turn: sends news at once, but at most once in `heartbeatMs`. What has only moved goes in place of the next ages.
   *
   * @returns whether news wait for a later turn.
   */
  sendDigest(heartbeatMs: number): boolean {
    const nowMs = this.#ports.nowMs();
    const sinceMs = nowMs - this.#digestSentAtMs;
    const hasNews = this.board.news !== this.#digestedNews;
    const isForAll = this.#isDigestDue || (hasNews && sinceMs >= heartbeatMs);
    if (!isForAll && sinceMs < REPEAT_MS) return hasNews;
    const ids = this.#ports.otherIds().filter((id) => isForAll || !this.#ports.takesAges(id));
    if (ids.length === 0) return false;
    this.#digestSentAtMs = nowMs;
    if (isForAll) {
      this.#isDigestDue = false;
      this.#digestedNews = this.board.news;
      this.#digestedEdition = this.board.edition;
    }
    const digest = this.board.digest(nowMs);
    for (const id of ids) this.#ports.sendDigest(id, digest);
    return false;
  }

  keepOnly(ids: ReadonlySet<MemberId>): void {
    this.board.keepOnly(ids);
    for (const kept of [this.#hosts, this.#agesSentAtMs, this.#lackedFrom])
      for (const id of kept.keys()) if (!ids.has(id)) kept.delete(id);
  }
}
