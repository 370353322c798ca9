/** The branded types for identifiers and counters, with their parsers. */
import type { Brand } from "./brand.ts";
import { err, ok, type Result } from "./result.ts";

/**
 * The UUID that identifies a member for ever. The id is created when the member forms or joins a cluster, is
 * never reused, and is independent of the member's address.
 */
export type MemberId = Brand<string, "MemberId">;
/**
 * The UUID that identifies a cluster. The id is created when the cluster is formed, and every message between
 * members carries it.
 */
export type ClusterId = Brand<string, "ClusterId">;
/** Raft's term. */
export type Term = Brand<number, "Term">;
/** The index of an entry in the Raft log. The first entry has the index 1. */
export type LogIndex = Brand<number, "LogIndex">;
/**
 * The number of one primary's term of office. Epoch numbers never repeat and never decrease. The first epoch
 * is 1.
 */
export type Epoch = Brand<number, "Epoch">;
/** The version number of the cluster's spec, starting at 1. */
export type Generation = Brand<number, "Generation">;
/** PostgreSQL's timeline ID, starting at 1. */
export type TimelineId = Brand<number, "TimelineId">;

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/;

export function parseMemberId(text: string): Result<MemberId, string> {
  return UUID.test(text) ? ok(text as MemberId) : err(`'${text}' is not a member id (a UUID is)`);
}

export function parseClusterId(text: string): Result<ClusterId, string> {
  return UUID.test(text) ? ok(text as ClusterId) : err(`'${text}' is not a cluster id (a UUID is)`);
}

/** Returns the epoch after `epoch`. New epoch numbers must come from this function only. */
export function nextEpoch(epoch: Epoch): Epoch {
  return (epoch + 1) as Epoch;
}

/** The epoch of a cluster that has not had a primary yet. */
export const EPOCH_ZERO = 0 as Epoch;

/** The timeline after `initdb`, and again after `pg_upgrade`. */
export const FIRST_TIMELINE = 1 as TimelineId;

const MEMBER_NAME = /^[a-z][a-z0-9_-]{0,39}$/;

/**
 * Validates a member's name. The name becomes part of PostgreSQL's `application_name`, of host names and file
 * names, and of `synchronous_standby_names`. So a name must be short and lower-case, and must never need
 * quotes.
 */
export function parseMemberName(text: string): Result<string, string> {
  if (MEMBER_NAME.test(text)) return ok(text);
  return err(
    `'${text}' is not a member name: 1 to 40 characters from a-z, 0-9, '-' and '_', beginning with a letter`,
  );
}
