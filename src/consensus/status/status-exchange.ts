/**
 * Exchanges the members' statuses, which exist only in memory. Each member sends its status to the Raft
 * leader, and the leader sends a *digest* of all statuses to every member. A member sends its status to a new
 * leader as soon as it follows that leader, so the leader has all statuses after one round trip.
 *
 * A full status is sent only when it has changed. Otherwise only its age is sent, together with a heartbeat
 * or a heartbeat response. A member that gets the age of a status that it does not have requests the full
 * status.
 */
import { defined } from "../../base/assert.ts";
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { AgedStatus, Ages, DigestEntry, HostReport } from "../../peer/status-codec.ts";
import type { Message } from "../../raft/engine/message.ts";
import type { KnownHealth } from "../leadership/hand-over.ts";
import type { HashReport } from "./compare-hashes.ts";
import { ObservationBoard } from "./observation-board.ts";

/**
 * The interval at which an unchanged status or digest is repeated to a member whose release does not
 * understand status ages.
 */
export const REPEAT_MS = 500;
/**
 * The shortest interval between two transmissions of status ages to a member. In an idle Raft group, each
 * heartbeat carries them.
 */
export const AGES_MS = REPEAT_MS / 2;

export interface ExchangePorts {
  readonly selfId: MemberId;
  nowMs(): number;
  leaderId(): MemberId | null;
  /** Returns the ids of all members except this one. */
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
  /**
   * The members from which this member lacks a full status or digest. The next status ages to each of them
   * request it.
   */
  readonly #lackedFrom = new Set<MemberId>();
  #statusSentAtMs = Number.NEGATIVE_INFINITY;
  #digestSentAtMs = Number.NEGATIVE_INFINITY;
  /** The board's `news` when the last digest was sent to all members. -1 forces another digest. */
  #digestedNews = -1;
  #digestedEdition = -1;
  #isDigestDue = false;

  constructor(ports: ExchangePorts) {
    this.#ports = ports;
    this.board = new ObservationBoard(ports.selfId);
  }

  /** The members' latest reports on their hosts. */
  get health(): readonly KnownHealth[] {
    return [...this.#hosts].map(([memberId, { host, atMs }]) => ({ ...host, memberId, atMs }));
  }

  /** The members' latest hashes of their cluster state. */
  get hashes(): readonly HashReport[] {
    return [...this.#hosts].flatMap(([memberId, { host }]) =>
      host.stateHash === null ? [] : [{ memberId, ...host.stateHash }],
    );
  }

  /**
   * Records this member's status, and sends it to the leader if it has changed.
   * @param status the full status, or only its sequence number if its content is unchanged.
   */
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
    // Only the current leader's digest is accepted, because a former leader may not know yet that it was
    // replaced.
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
    // This makes the leader send a full digest promptly, so that the newly connected member gets all
    // statuses.
    this.#digestedNews = -1;
  }

  /** Must be called when another member has become the leader, or the leader was lost. */
  leaderChanged(): void {
    this.board.setLeader(this.#ports.leaderId());
    this.#digestedNews = -1;
    this.sendStatus();
  }

  /**
   * Returns the status ages to send with a Raft message, or null if none are due. A leader whose release does
   * not understand ages is sent the full status instead.
   */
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

  /**
   * Sends this member's full status to the leader. It is sent even if only the leader can open a connection.
   * The leader then still has contact with this member, and would otherwise keep trusting its last status.
   */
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
   * Sends the digest if it is due. The leader calls this in each iteration. A significant change is sent
   * immediately, but at most once per `heartbeatMs`. If only progress has changed, the digest is sent when
   * the next status ages would be due.
   *
   * @returns whether a significant change must wait for a later iteration.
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
