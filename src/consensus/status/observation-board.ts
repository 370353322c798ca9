/**
 * Holds this member's observations of all members, in memory only: each member's latest status, when that
 * status was current, the last contact with the member, and whether it is reachable.
 *
 * The leader fills the board from the statuses that the members send. A follower fills it from the leader's
 * digest, so a newly elected leader starts with recent observations.
 *
 * A status never replaces a newer one of the same member, in whatever order they arrive.
 */
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../../cluster/observation.ts";
import type { AgedStatus, DigestEntry, RepeatedStatus } from "../../peer/status-codec.ts";
import { isSignificantChange, statusContentOf } from "./status-content.ts";

interface MemberRow {
  status: MemberStatus | null;
  /**
   * The status as `statusContentOf` formats it, which is compared to detect changes. If it is empty, the next
   * status is treated as changed.
   */
  content: string;
  /** All statuses from this sequence number on are known to have the same content. */
  since: number;
  statusAtMs: number;
  heardAtMs: number;
  /** Whether the local member has a connection to the member that this row describes. */
  isConnectedToSelf: boolean;
  /**
   * Whether the leader has a connection to the member that this row describes. Null until the leader has sent
   * its first list of all statuses (digest).
   */
  isConnectedToLeader: boolean | null;
  /**
   * True if the connection to the member broke after this status, so that its process may have restarted
   * since.
   */
  isPast: boolean;
  /** True if the member has closed its connection cleanly, and has not connected since. */
  hasHungUp: boolean;
  /** The boot ids of the member's earlier processes, whose statuses are ignored. */
  readonly pastBootIds: Set<string>;
}

export class ObservationBoard {
  readonly #ownId: MemberId;
  readonly #rows = new Map<MemberId, MemberRow>();
  #leaderId: MemberId | null = null;
  #version = 0;
  #significantVersion = 0;
  #ownVersion = 0;
  #ownSignificantVersion = 0;
  /** The number of full statuses that the board has accepted. */
  #fullStatusCount = 0;

  constructor(ownId: MemberId) {
    this.#ownId = ownId;
  }

  /** Increases with every change, except a change of the time of a last contact or of a repeated status. */
  get version(): number {
    return this.#version;
  }

  /**
   * The counters `version` and `significantVersion` without the changes of this member's own status, which
   * its main thread already has.
   */
  get versionsOfOthers(): { readonly version: number; readonly significantVersion: number } {
    return {
      version: this.#version - this.#ownVersion,
      significantVersion: this.#significantVersion - this.#ownSignificantVersion,
    };
  }

  /**
   * Increases whenever a follower could not derive the current digest from the last digest and the status
   * ages (`StatusAges.repeats`), and so needs a full digest.
   */
  get digestVersion(): number {
    return this.#version + this.#fullStatusCount;
  }

  /** The number of members on the board. */
  get size(): number {
    return this.#rows.size;
  }

  /** Increases with every significant change, which the other members should learn immediately. */
  get significantVersion(): number {
    return this.#significantVersion;
  }

  /**
   * Sets the Raft leader, whose connections determine which members are reported as connected. The leader
   * itself is reported as connected if the local member has a connection to it.
   */
  setLeader(leaderId: MemberId | null): void {
    if (this.#leaderId === leaderId) return;
    this.#leaderId = leaderId;
    this.#forgetLeadersView();
  }

  /**
   * Records a member's full status.
   * @returns whether the status has changed. Returns false for an outdated status, which is ignored.
   */
  recordStatus(from: MemberId, { status, ageMs }: Omit<AgedStatus, "host">, nowMs: number): boolean {
    const row = this.#ensureRow(from);
    if (!isNotOutdated(row, status)) return false;
    const isOtherProcess = row.status !== null && row.status.bootId !== status.bootId;
    if (row.status?.bootId === status.bootId && row.status.sequence === status.sequence) {
      row.statusAtMs = Math.max(row.statusAtMs, nowMs - ageMs);
      return false;
    }
    // The status comes from a process that exited before the member's known process started.
    if (isOtherProcess && isFromEarlierProcess(status, row, nowMs - ageMs)) {
      row.pastBootIds.add(status.bootId);
      return false;
    }
    if (isOtherProcess) {
      row.pastBootIds.add(row.status?.bootId ?? "");
      row.statusAtMs = 0;
    }
    // The run of equal statuses starts anew, because a status in between may have had other content.
    row.since = status.sequence;
    this.#fullStatusCount += 1;
    return this.#replaceStatus(row, status, statusContentOf(status), nowMs - ageMs);
  }

  /**
   * Records an unchanged status of which only the age was sent. The effect is the same as that of the full
   * status.
   *
   * @returns the same as `recordStatus`, or null if this member does not have the status that is repeated.
   */
  recordRepeatedStatus(
    { memberId, bootId, since, sequence, statusAgeMs, heardAgeMs }: RepeatedStatus,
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
    const content = row.content || statusContentOf(row.status);
    return this.#replaceStatus(row, { ...row.status, sequence }, content, nowMs - statusAgeMs);
  }

  #replaceStatus(row: MemberRow, status: MemberStatus, content: string, atMs: number): boolean {
    const hasChanged = content !== row.content;
    const versionIncrement = Number(hasChanged || row.isPast);
    const significantIncrement = Number(row.isPast || isSignificantChange(row.content, content));
    this.#version += versionIncrement;
    this.#significantVersion += significantIncrement;
    if (status.memberId === this.#ownId) {
      this.#ownVersion += versionIncrement;
      this.#ownSignificantVersion += significantIncrement;
    }
    row.status = status;
    row.isPast = false;
    row.content = content;
    row.statusAtMs = Math.max(row.statusAtMs, atMs);
    row.heardAtMs = Math.max(row.heardAtMs, atMs);
    return hasChanged;
  }

  /**
   * Returns a member's status in the short form that has only its ages, in whole milliseconds. Returns null
   * if the member has no status on the board.
   */
  repeatedStatusOf(memberId: MemberId, nowMs: number): RepeatedStatus | null {
    const row = this.#rows.get(memberId);
    if (row?.status == null) return null;
    const { bootId, sequence } = row.status;
    const statusAgeMs = Math.max(0, Math.ceil(nowMs - row.statusAtMs));
    const heardAgeMs = memberId === this.#ownId ? 0 : Math.max(0, Math.ceil(nowMs - row.heardAtMs));
    return { memberId, bootId, since: row.since, sequence, statusAgeMs, heardAgeMs };
  }

  /** This member's own status. Null if it has not published one yet. */
  get own(): { readonly status: MemberStatus; readonly atMs: number } | null {
    const row = this.#rows.get(this.#ownId);
    return row?.status == null ? null : { status: row.status, atMs: row.statusAtMs };
  }

  /**
   * Records the leader's observations of all members. The entry for this member is skipped, because this
   * member has a more recent status of itself.
   */
  recordDigest(entries: readonly DigestEntry[], nowMs: number): void {
    for (const { status, statusAgeMs, heardAgeMs, isConnected } of entries) {
      if (status.memberId === this.#ownId) continue;
      const row = this.#ensureRow(status.memberId);
      this.recordStatus(status.memberId, { status, ageMs: statusAgeMs }, nowMs);
      row.heardAtMs = Math.max(row.heardAtMs, nowMs - heardAgeMs);
      // The status is flagged as predating the disconnection, because the leader keeps repeating it after the
      // member's next process has connected.
      if (!isConnected) row.isPast = true;
      if (row.isConnectedToLeader !== isConnected) {
        row.isConnectedToLeader = isConnected;
        this.#version += 1;
        this.#significantVersion += 1;
      }
    }
  }

  recordContact(from: MemberId, nowMs: number): void {
    this.#ensureRow(from).heardAtMs = nowMs;
  }

  setConnected(id: MemberId, isConnected: boolean): void {
    const row = this.#ensureRow(id);
    if (row.isConnectedToSelf === isConnected) return;
    row.isConnectedToSelf = isConnected;
    if (isConnected) row.hasHungUp = false;
    else row.isPast = true;
    this.#version += 1;
    this.#significantVersion += 1;
    if (id === this.#leaderId && !isConnected) this.#forgetLeadersView();
  }

  recordHangUp(id: MemberId): void {
    const row = this.#ensureRow(id);
    this.#version += Number(!row.hasHungUp);
    row.hasHungUp = true;
  }

  /** Returns the observations of all members that have a status, including this member. */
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

  /** Returns the digest that the leader sends to the other members. */
  digest(nowMs: number): readonly DigestEntry[] {
    return this.observations(nowMs).map(({ status, statusAtMs, heardAtMs, isConnected }) => ({
      status,
      statusAgeMs: Math.max(0, nowMs - statusAtMs),
      heardAgeMs: Math.max(0, nowMs - heardAtMs),
      isConnected,
    }));
  }

  /**
   * Forgets the statuses of members that are not in `ids`, but remembers their connections. A joining member
   * replays old entries in which the others are not members yet, and their connections would not be reported
   * a second time.
   */
  forgetStatusesExcept(ids: ReadonlySet<MemberId>): void {
    // The loop iterates over a copy, because it adds the rows of connected members again.
    for (const [id, { isConnectedToSelf, status }] of [...this.#rows]) {
      if (ids.has(id) || id === this.#ownId) continue;
      this.#rows.delete(id);
      if (isConnectedToSelf) this.#ensureRow(id).isConnectedToSelf = true;
      if (status === null) continue;
      this.#version += 1;
      this.#significantVersion += 1;
    }
  }

  #isConnected(id: MemberId, row: MemberRow): boolean {
    if (this.#leaderId === this.#ownId || this.#leaderId === id) return row.isConnectedToSelf;
    return row.isConnectedToLeader ?? row.isConnectedToSelf;
  }

  /**
   * Discards what the leader has reported of its connections. Until the next digest this member's own
   * connections decide, and each member's next status is treated as changed.
   */
  #forgetLeadersView(): void {
    this.#version += 1;
    this.#significantVersion += 1;
    for (const row of this.#rows.values()) {
      row.isConnectedToLeader = null;
      // Even a repeated status must be treated as a change, because a new leader trusts only statuses that
      // have arrived since its election.
      row.content = "";
    }
  }

  #ensureRow(id: MemberId): MemberRow {
    let row = this.#rows.get(id);
    if (row === undefined) {
      row = {
        status: null,
        content: "",
        since: 0,
        statusAtMs: 0,
        heardAtMs: 0,
        isConnectedToSelf: false,
        isConnectedToLeader: null,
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
 * Checks whether a status comes from an earlier process than the status on the board. The processes'
 * incarnation numbers (`life`) decide. If a status has none, the times decide. That can be wrong for a status
 * that waited in the buffer of a frozen process, because its age was measured when it was sent.
 */
function isFromEarlierProcess({ life }: MemberStatus, row: MemberRow, atMs: number): boolean {
  const knownLife = row.status?.life;
  return life === undefined || knownLife === undefined ? atMs < row.statusAtMs : life < knownLife;
}

function isNotOutdated(row: MemberRow, status: MemberStatus): boolean {
  if (row.status === null) return true;
  if (row.status.bootId !== status.bootId) return !row.pastBootIds.has(status.bootId);
  return status.sequence >= row.status.sequence;
}
