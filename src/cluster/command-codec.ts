/**
 * Encodes Raft log entries of the kind `command` as versioned JSON in UTF-8.
 *
 * Version 1 contains only the command. Version 2 adds the client's session, and the entry that opens a
 * session. Version 3 is a part of a whole state.
 */
import { AssertionError } from "../base/assert.ts";
import type { Command } from "./command.ts";

/** The largest size of an encoded command, which must fit into a frame between members. */
export const COMMAND_BYTES_MAX = 1024 * 1024;

/**
 * The session and the sequence number of a client's command. A repeated sequence number gets the result of
 * the first command, so the client can retry as often as it likes, through any leader.
 */
export interface ClientSession {
  /** The session's id. The client chooses it when it opens the session, and never reuses it. */
  readonly client: string;
  /** The command's number in the session, starting at 1. */
  readonly sequence: number;
  /**
   * The client has received all results up to this sequence number, so the state machine can drop them. It is
   * smaller than `sequence`.
   */
  readonly acknowledged: number;
}

export type EntryData =
  | { readonly kind: "command"; readonly command: Command; readonly session: ClientSession | null }
  | { readonly kind: "open-session"; readonly client: string };

/** A part of the leader's whole state, which replaces every member's after a migration. */
export interface StatePart {
  /** The part's position, starting at 0. */
  readonly number: number;
  readonly count: number;
  readonly text: string;
}

export type DecodedEntry = EntryData | { readonly kind: "state-part"; readonly part: StatePart };

/**
 * Encodes a command as the data of a log entry.
 *
 * @param session null if the command has no session. Only the command's id then prevents it from being
 * applied twice.
 */
export function encodeCommand(command: Command, session: ClientSession | null = null): Uint8Array {
  return encode(session === null ? { v: 1, command } : { v: 2, command, session });
}

/** Encodes the request to open a session as the data of a log entry. */
export function encodeOpenSession(client: string): Uint8Array {
  return encode({ v: 2, openSession: { client } });
}

export function encodeStatePart(part: StatePart): Uint8Array {
  return encode({ v: 3, part });
}

/**
 * Decodes the data of a log entry.
 * @throws {AssertionError} for an unknown version. A member must not apply an entry that it does not
 * understand, because its state would then differ from the other members' states.
 */
export function decodeEntry(data: Uint8Array): DecodedEntry {
  const value = JSON.parse(new TextDecoder().decode(data)) as EncodedEntry;
  switch (value.v) {
    case 1:
      return { kind: "command", command: value.command, session: null };
    case 2:
      return "openSession" in value
        ? { kind: "open-session", client: value.openSession.client }
        : { kind: "command", command: value.command, session: value.session };
    case 3:
      return { kind: "state-part", part: value.part };
    default:
      throw new AssertionError(
        "log entries have encoding version 1 to 3, this one has a newer one: upgrade this member first",
      );
  }
}

type EncodedEntry =
  | { readonly v: 1; readonly command: Command }
  | { readonly v: 2; readonly command: Command; readonly session: ClientSession | null }
  | { readonly v: 2; readonly openSession: { readonly client: string } }
  | { readonly v: 3; readonly part: StatePart };

function encode(value: EncodedEntry): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}
