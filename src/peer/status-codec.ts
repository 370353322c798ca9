/**
 * Defines and validates the statuses that members send each other as JSON. They carry ages instead of
 * timestamps, so that the clocks of different hosts are never compared.
 */
import { type LogIndex, type MemberId, parseMemberId } from "../base/ids.ts";
import type { StateHash } from "../cluster/consensus.ts";
import { OLDEST_LEVEL } from "../cluster/feature-level.ts";
import type { FencingState, MemberStatus, PostgresStatus } from "../cluster/observation.ts";
import { MalformedError } from "./malformed.ts";

/**
 * Measurements of a member's host, and the hash of its applied state. The member sends them with each status.
 */
export interface HostReport {
  /** The duration of the slowest write to the Raft log in the last ten seconds. */
  readonly commitWorstMs: number;
  /** The 99th percentile of the Raft thread's wake-up delay in the last ten seconds. */
  readonly latenessMs: number;
  readonly isDiskFull: boolean;
  /** The hash of the applied cluster state. Null if the member has none. */
  readonly stateHash: StateHash | null;
}

/** A member's status, and its age at the time when it was sent. */
export interface AgedStatus {
  readonly status: MemberStatus;
  readonly ageMs: number;
  /** Null if the member sent no report on its host. */
  readonly host: HostReport | null;
}

/**
 * One member's entry in the digest, which is the list of all members' statuses that the leader sends to the
 * followers.
 */
export interface DigestEntry {
  readonly status: MemberStatus;
  readonly statusAgeMs: number;
  /** The time since the leader's last contact with the member. */
  readonly heardAgeMs: number;
  readonly isConnected: boolean;
}

/**
 * The short form in which an unchanged member status is sent again: it carries the status's age, but not its
 * content. All statuses of the process `bootId` with the sequence numbers from `since` to `sequence` have the
 * same content.
 */
export interface RepeatedStatus {
  readonly memberId: MemberId;
  readonly bootId: string;
  readonly since: number;
  readonly sequence: number;
  readonly statusAgeMs: number;
  readonly heardAgeMs: number;
}

/**
 * The ages of unchanged statuses. A heartbeat carries them instead of an unchanged digest, and its response
 * carries them instead of an unchanged status.
 */
export interface StatusAges {
  readonly repeats: readonly RepeatedStatus[];
  /** The sender's report on its host. Null if the sender is the leader. */
  readonly host: HostReport | null;
  /**
   * True if the sender has received the age of a status that it does not have, and so needs the full status.
   */
  readonly isLacking: boolean;
}

const POSTGRES_KINDS: ReadonlySet<string> = new Set<PostgresStatus["kind"]>([
  "unknown",
  "witness",
  "absent",
  "foreign",
  "stopped",
  "starting",
  "unresponsive",
  "standby",
  "primary",
]);

/** @throws {MalformedError} if `value` is not a status of the member `from`. */
export function parseAgedStatus(value: unknown, from: MemberId): AgedStatus {
  const { status, ageMs, host } = requireObject(value, "a status");
  const parsed = parseStatus(status);
  if (parsed.memberId !== from) throw new MalformedError(`a status of ${parsed.memberId}, sent by ${from}`);
  return {
    status: parsed,
    ageMs: requireDuration(ageMs),
    host: (host ?? null) === null ? null : parseHostReport(host),
  };
}

function isOfOlderRelease(status: unknown): boolean {
  const { featureLevel } = requireObject(status, "a status");
  return typeof featureLevel === "number" && featureLevel < OLDEST_LEVEL;
}

/** @throws {MalformedError} if `value` is not a valid `StatusAges`. */
export function parseStatusAges(value: unknown): StatusAges {
  const { repeats, host, isLacking } = requireObject(value, "a list of ages");
  if (!Array.isArray(repeats)) throw new MalformedError("ages that are not a list");
  for (const item of repeats) {
    const repeat = requireObject(item, "a repeated status");
    requireString(repeat, "memberId");
    requireString(repeat, "bootId");
    requireCounts(repeat, ["since", "sequence"]);
    requireDuration(repeat["statusAgeMs"]);
    requireDuration(repeat["heardAgeMs"]);
  }
  return {
    repeats,
    host: (host ?? null) === null ? null : parseHostReport(host),
    isLacking: isLacking === true,
  };
}

function parseHostReport(value: unknown): HostReport {
  const { commitWorstMs, latenessMs, isDiskFull, stateHash } = requireObject(value, "a status' host");
  if (typeof isDiskFull !== "boolean") throw new MalformedError("a host without isDiskFull");
  return {
    commitWorstMs: requireDuration(commitWorstMs),
    latenessMs: requireDuration(latenessMs),
    isDiskFull,
    stateHash: stateHash === null ? null : parseStateHash(requireObject(stateHash, "a state's hash")),
  };
}

function parseStateHash(value: Record<string, unknown>): StateHash {
  requireCount(value, "index");
  return { index: value["index"] as LogIndex, hash: requireString(value, "hash") };
}

/** @throws {MalformedError} if `value` is not a digest. */
export function parseDigest(value: unknown): readonly DigestEntry[] {
  if (!Array.isArray(value)) throw new MalformedError("a digest that is not a list");
  // A leader of the previous release passes on the statuses of older members.
  const items = value.filter((item) => !isOfOlderRelease(requireObject(item, "a digest's entry")["status"]));
  return items.map((item: unknown) => {
    const { status, statusAgeMs, heardAgeMs, isConnected } = requireObject(item, "a digest's entry");
    if (typeof isConnected !== "boolean") throw new MalformedError("a digest's entry without isConnected");
    return {
      status: parseStatus(status),
      statusAgeMs: requireDuration(statusAgeMs),
      heardAgeMs: requireDuration(heardAgeMs),
      isConnected,
    };
  });
}

/**
 * Validates the fields of a status on which the receiver's decisions depend: the member's id, its
 * incarnation, the sequence number, the state of PostgreSQL, the pledges (a standby's records that it accepts
 * no more WAL from a former primary), and the numbers that are compared. The other fields are only displayed.
 */
function parseStatus(value: unknown): MemberStatus {
  const status = requireObject(value, "a status");
  const id = parseMemberId(requireString(status, "memberId"));
  if (!id.ok) throw new MalformedError(id.error);
  requireString(status, "bootId");
  if (status["life"] !== undefined) requireCount(status, "life");
  requireCount(status, "sequence");
  if (status["logIndex"] !== undefined) requireCount(status, "logIndex");
  requireString(status, "reason");
  requireString(status, "version");
  const postgres = requireObject(status["postgres"], "a status' postgres");
  const kind = requireString(postgres, "kind");
  if (!POSTGRES_KINDS.has(kind)) throw new MalformedError(`a PostgreSQL of unknown kind '${kind}'`);
  if (kind === "standby") requireCounts(postgres, ["timeline", "receivedLsn", "replayedLsn"]);
  if (kind === "stopped") requireCounts(postgres, ["timeline", "checkpointLsn"]);
  if (kind === "primary") {
    requireCounts(postgres, ["timeline", "writtenLsn", "checkpointTimeline"]);
    const synchronous = requireObject(postgres["synchronous"], "a primary's synchronous");
    requireString(synchronous, "names");
    requireCount(synchronous, "sinceLsn");
    for (const name of ["ancestors", "standbys"]) {
      if (!Array.isArray(postgres[name])) throw new MalformedError(`a primary without ${name}`);
    }
  }
  const promises = requireObject(status["promises"], "a status' promises");
  requireCounts(promises, [
    "newestEpoch",
    "pledgedEpoch",
    "walEpoch",
  ] satisfies readonly (keyof FencingState)[]);
  return value as MemberStatus;
}

function requireObject(value: unknown, what: string): Record<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new MalformedError(`${what} that is not a JSON object`);
  }
  return value as Record<string, unknown>;
}

function requireString(fields: Record<string, unknown>, name: string): string {
  const value = fields[name];
  if (typeof value !== "string") throw new MalformedError(`a status whose ${name} is not a text`);
  return value;
}

function requireCount(fields: Record<string, unknown>, name: string): void {
  const value = fields[name];
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
    throw new MalformedError(`a status whose ${name} is not a count`);
  }
}

function requireCounts(fields: Record<string, unknown>, names: readonly string[]): void {
  for (const name of names) requireCount(fields, name);
}

function requireDuration(value: unknown): number {
  if (typeof value !== "number" || !Number.isFinite(value) || value < 0) {
    throw new MalformedError("an age that is not a duration");
  }
  return value;
}
