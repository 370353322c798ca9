import type { Brand } from "./brand.ts";
import { err, ok, type Result } from "./result.ts";

/** Identifies a member for ever: created when it forms or joins a cluster, never reused, and independent of its address. A UUID. */
export type MemberId = Brand<string, "MemberId">;
/** Created when a cluster is formed. Every message between members carries it. A UUID. */
export type ClusterId = Brand<string, "ClusterId">;
/** Raft's term. */
export type Term = Brand<number, "Term">;
/** A position in the Raft log, from 1. */
export type LogIndex = Brand<number, "LogIndex">;
/** The time of one primary. Epochs never repeat and never go back. The first one is 1. */
export type Epoch = Brand<number, "Epoch">;
/** Version number of the cluster's spec, from 1. */
export type Generation = Brand<number, "Generation">;
/** PostgreSQL's timeline, from 1. */
export type TimelineId = Brand<number, "TimelineId">;

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/;

export function parseMemberId(text: string): Result<MemberId, string> {
  return UUID.test(text) ? ok(text as MemberId) : err(`'${text}' is not a member id (a UUID is)`);
}

export function parseClusterId(text: string): Result<ClusterId, string> {
  return UUID.test(text) ? ok(text as ClusterId) : err(`'${text}' is not a cluster id (a UUID is)`);
}

/** The epoch after `epoch`. The only way to get a new one. */
export function nextEpoch(epoch: Epoch): Epoch {
  return (epoch + 1) as Epoch;
}

/** Before the first primary. */
export const EPOCH_ZERO = 0 as Epoch;

/** The timeline after `initdb`, and again after `pg_upgrade`. */
export const FIRST_TIMELINE = 1 as TimelineId;

const MEMBER_NAME = /^[a-z][a-z0-9_-]{0,39}$/;

/**
 * A member's name is part of PostgreSQL's `application_name`, of host names and file names, and of `synchronous_standby_names`. So it
 * is short, lower-case, and never needs quotes.
 */
export function parseMemberName(text: string): Result<string, string> {
  if (MEMBER_NAME.test(text)) return ok(text);
  return err(
    `'${text}' is not a member name: 1 to 40 characters from a-z, 0-9, '-' and '_', beginning with a letter`,
  );
}
