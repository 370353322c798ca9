/**
 * What this member knows of the others, in memory only: their statuses, when those were true, when each member was last heard, and
 * whether it can be reached. The leader gets it from the members' statuses, the others from the leader's digest. So a new leader starts
 * with recent knowledge.
 */
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../../cluster/observation.ts";
import type { AgedStatus, DigestEntry, Repeat } from "../../peer/status-codec.ts";
import { contentOf, isNews } from "./status-content.ts";

interface Row {
  status: MemberStatus | null;
  /** To recognise changes. Empty: the next status counts as changed. */
  content: string;
  /** From this sequence number on all statuses are known to have said the same. */
  since: number;
  statusAtMs: number;
  heardAtMs: number;
  /** By this member's own connection. */
  isConnectedHere: boolean;
  /** By the leader's connection. Null before the first digest. */
  isConnectedThere: boolean | null;
  /** The connection broke after this status. */
  isPast: boolean;
  /** As in `Observation`. */
  hasHungUp: boolean;
  /** Earlier processes of the member. Their statuses do not count any more. */
  readonly pastBootIds: Set<string>;
}

export class ObservationBoard {
  readonly #ownId: MemberId;
  readonly #rows = new Map<MemberId, Row>();
  #leaderId: MemberId | null = null;
  #version = 0;
  #news = 0;
  #ownVersion = 0;
  #ownNews = 0;
  #sequences = 0;

  constructor(ownId: MemberId) {
    this.#ownId = ownId;
  }

  /** Grows with every change, except the times at which members were heard or repeated their status. */
  get version(): number {
    return this.#version;
  }

  /** `version` and `news` without this member's own statuses, which its main thread has already. */
  get ofOthers(): { readonly version: number; readonly news: number } {
    return { version: this.#version - this.#ownVersion, news: this.#news - this.#ownNews };
  }

  /** Grows whenever whoever has the last digest could no longer make the present one of `repeats`. */
  get edition(): number {
    return this.#version + this.#sequences;
  }

  /** How many members are known. */
  get size(): number {
    return this.#rows.size;
  }

  /** Grows with changes that other members should learn at once. */
  get news(): number {
    return this.#news;
  }

  /** Sets whose connections count: the leader's, except for the connection to the leader itself. */
  setLeader(leaderId: MemberId | null): void {
    if (this.#leaderId === leaderId) return;
    this.#leaderId = leaderId;
    this.#forgetLeadersView();
  }

  /** @returns whether the status has changed. False also if it came too late to count. */
  takeStatus(from: MemberId, { status, ageMs }: Omit<AgedStatus, "host">, nowMs: number): boolean {
    const row = this.#row(from);
    if (!isNewer(row, status)) return false;
    const isOtherLife = row.status !== null && row.status.bootId !== status.bootId;
    if (row.status?.bootId === status.bootId && row.status.sequence === status.sequence) {
      row.statusAtMs = Math.max(row.statusAtMs, nowMs - ageMs);
      return false;
    }
    // The status is from a process that ended before the known one started.
    if (isOtherLife && isEarlierLife(status, row, nowMs - ageMs)) {
      row.pastBootIds.add(status.bootId);
      return false;
    }
    if (isOtherLife) {
      row.pastBootIds.add(row.status?.bootId ?? "");
      row.statusAtMs = 0;
    }
    // A status in between may have been another.
    row.since = status.sequence;
    this.#sequences += 1;
    return this.#replace(row, status, contentOf(status), nowMs - ageMs);
  }

  /**
   * A status by its age alone. It has the same effect as all of it.
   *
   * @returns as `takeStatus`. Null: the status that it repeats is not known here.
   */
  takeRepeat(
    { memberId, bootId, since, sequence, statusAgeMs, heardAgeMs }: Repeat,
    nowMs: number,
  ): boolean | null {
    const row = this.#rows.get(memberId);
    if (row?.status == null) return null;
    if (row.status.bootId === bootId ? row.status.sequence < since : !row.pastBootIds.has(bootId))
      return null;
    row.heardAtMs = Math.max(row.heardAtMs, nowMs - heardAgeMs);
    if (row.status.bootId !== bootId || sequence < row.status.sequence) return false;
    if (sequence === row.status.sequence) {
      row.statusAtMs = Math.max(row.statusAtMs, nowMs - statusAgeMs);
      return false;
    }
    const content = row.content || contentOf(row.status);
    return this.#replace(row, { ...row.status, sequence }, content, nowMs - statusAgeMs);
  }

  #replace(row: Row, status: MemberStatus, content: string, atMs: number): boolean {
    const isNew = content !== row.content;
    const versions = Number(isNew || row.isPast);
    const news = Number(row.isPast || isNews(row.content, content));
    this.#version += versions;
    this.#news += news;
    if (status.memberId === this.#ownId) {
      this.#ownVersion += versions;
      this.#ownNews += news;
    }
    row.status = status;
    row.isPast = false;
    row.content = content;
    row.statusAtMs = Math.max(row.statusAtMs, atMs);
    row.heardAtMs = Math.max(row.heardAtMs, atMs);
    return isNew;
  }

  /** A member's status by its age alone, in whole milliseconds. Null: it has none. */
  repeatOf(memberId: MemberId, nowMs: number): Repeat | null {
    const row = this.#rows.get(memberId);
    if (row?.status == null) return null;
    const { bootId, sequence } = row.status;
    const statusAgeMs = Math.max(0, Math.ceil(nowMs - row.statusAtMs));
    const heardAgeMs = memberId === this.#ownId ? 0 : Math.max(0, Math.ceil(nowMs - row.heardAtMs));
    return { memberId, bootId, since: row.since, sequence, statusAgeMs, heardAgeMs };
  }

  /** This member's own status. Null: it has none yet. */
  get own(): { readonly status: MemberStatus; readonly atMs: number } | null {
    const row = this.#rows.get(this.#ownId);
    return row?.status == null ? null : { status: row.status, atMs: row.statusAtMs };
  }

  /** The leader's knowledge of all members. This member knows its own status better. */
  takeDigest(entries: readonly DigestEntry[], nowMs: number): void {
    for (const { status, statusAgeMs, heardAgeMs, isConnected } of entries) {
      if (status.memberId === this.#ownId) continue;
      const row = this.#row(status.memberId);
      this.takeStatus(status.memberId, { status, ageMs: statusAgeMs }, nowMs);
      row.heardAtMs = Math.max(row.heardAtMs, nowMs - heardAgeMs);
      // The leader goes on repeating this status when the member's next process connects.
      if (!isConnected) row.isPast = true;
      if (row.isConnectedThere !== isConnected) {
        row.isConnectedThere = isConnected;
        this.#version += 1;
        this.#news += 1;
      }
    }
  }

  heard(from: MemberId, nowMs: number): void {
    this.#row(from).heardAtMs = nowMs;
  }

  setConnected(id: MemberId, isConnected: boolean): void {
    const row = this.#row(id);
    if (row.isConnectedHere === isConnected) return;
    row.isConnectedHere = isConnected;
    if (isConnected) row.hasHungUp = false;
    else row.isPast = true;
    this.#version += 1;
    this.#news += 1;
    if (id === this.#leaderId && !isConnected) this.#forgetLeadersView();
  }

  noteHangUp(id: MemberId): void {
    const row = this.#row(id);
    this.#version += Number(!row.hasHungUp);
    row.hasHungUp = true;
  }

  /** The observations of all members with a status, this one included. */
  observations(nowMs: number): readonly Observation[] {
    const observations: Observation[] = [];
    for (const [id, row] of this.#rows) {
      if (row.status === null) continue;
      const { status, statusAtMs } = row;
      const isOwn = id === this.#ownId;
      observations.push({
        status,
        statusAtMs,
        heardAtMs: isOwn ? nowMs : row.heardAtMs,
        isConnected: isOwn || this.#isConnected(id, row),
        ...(row.isPast ? { isPast: true } : {}),
        ...(row.hasHungUp ? { hasHungUp: true } : {}),
      });
    }
    return observations;
  }

  /** The digest for the other members. */
  digest(nowMs: number): readonly DigestEntry[] {
    return this.observations(nowMs).map(({ status, statusAtMs, heardAtMs, isConnected }) => ({
      status,
      statusAgeMs: Math.max(0, nowMs - statusAtMs),
      heardAgeMs: Math.max(0, nowMs - heardAtMs),
      isConnected,
    }));
  }

  /**
   * Forgets removed members. Their connections are remembered all the same: a joining member replays old entries in which the others
   * are no members yet, and nobody reports the connections again later.
   */
  keepOnly(ids: ReadonlySet<MemberId>): void {
    // Iterates over a copy, because remaining rows are added again.
    for (const [id, { isConnectedHere, status }] of [...this.#rows]) {
      if (ids.has(id) || id === this.#ownId) continue;
      this.#rows.delete(id);
      if (isConnectedHere) this.#row(id).isConnectedHere = true;
      if (status === null) continue;
      this.#version += 1;
      this.#news += 1;
    }
  }

  #isConnected(id: MemberId, row: Row): boolean {
    if (this.#leaderId === this.#ownId || this.#leaderId === id) return row.isConnectedHere;
    return row.isConnectedThere ?? row.isConnectedHere;
  }

  /** Until the next digest this member's own connections count, and the next statuses count as changed. */
  #forgetLeadersView(): void {
    this.#version += 1;
    this.#news += 1;
    for (const row of this.#rows.values()) {
      row.isConnectedThere = null;
      // Under another leader a repeated status counts as changed: a new leader counts only statuses that came since.
      row.content = "";
    }
  }

  #row(id: MemberId): Row {
    let row = this.#rows.get(id);
    if (row === undefined) {
      row = {
        status: null,
        content: "",
        since: 0,
        statusAtMs: 0,
        heardAtMs: 0,
        isConnectedHere: false,
        isConnectedThere: null,
        isPast: false,
        hasHungUp: false,
        pastBootIds: new Set(),
      };
      this.#rows.set(id, row);
    }
    return row;
  }
}

/**
 * Statuses with a process counter are compared by it. For others the time must do, which can be wrong if a status waited for a frozen
 * process, because its age is from when it was sent.
 */
function isEarlierLife({ life }: MemberStatus, row: Row, atMs: number): boolean {
  const known = row.status?.life;
  return life === undefined || known === undefined ? atMs < row.statusAtMs : life < known;
}

function isNewer(row: Row, status: MemberStatus): boolean {
  if (row.status === null) return true;
  if (row.status.bootId !== status.bootId) return !row.pastBootIds.has(status.bootId);
  return status.sequence >= row.status.sequence;
}
