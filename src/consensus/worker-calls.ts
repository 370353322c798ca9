/**
 * The calls between the members' Raft workers, which do not involve the main threads: their method names, and
 * the validation of their payloads.
 */
import type { LogIndex } from "../base/ids.ts";
import { asRecord } from "../base/records.ts";
import type { Command } from "../cluster/command.ts";
import type { ClientSession, EntryData } from "../cluster/command-codec.ts";
import type { ProposalVerdict } from "./proposals/proposals.ts";

export const PROPOSE_METHOD = "consensus.propose";
export const READ_INDEX_METHOD = "consensus.read-index";
/**
 * The call by which the leader notifies a member that its cluster state differs from the majority's. Its
 * payload is `{ index, hash }`.
 */
export const DIVERGED_METHOD = "consensus.diverged";

/** The largest length of a session's client id. */
const CLIENT_ID_LENGTH_MAX = 64;

export function formatProposal(data: EntryData): unknown {
  if (data.kind === "open-session") return { openSession: data.client };
  return data.session === null ? { command: data.command } : { command: data.command, session: data.session };
}

/** Parses the payload of `PROPOSE_METHOD`. Returns null if it is invalid. */
export function parseProposal(value: unknown): EntryData | null {
  const { command, session, openSession } = asRecord(value);
  if (isClientId(openSession)) return { kind: "open-session", client: openSession };
  if (!isCommand(command)) return null;
  if (session === undefined) return { kind: "command", command, session: null };
  return isSession(session) ? { kind: "command", command, session } : null;
}

export function parseAcceptance(value: unknown): ProposalVerdict {
  const { ok, id, reason, isFinal, isOverloaded } = asRecord(value);
  const { term, index } = asRecord(id);
  if (ok === true && typeof term === "number" && typeof index === "number") return value as ProposalVerdict;
  return {
    ok: false,
    reason: typeof reason === "string" ? reason : "no answer",
    isFinal: isFinal === true,
    isOverloaded: isOverloaded === true,
  };
}

export function parseIndex(value: unknown): LogIndex | null {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0 ? (value as LogIndex) : null;
}

export function parseDivergence(value: unknown): { readonly index: LogIndex; readonly hash: string } | null {
  const { index, hash } = asRecord(value);
  const parsed = parseIndex(index);
  return parsed !== null && typeof hash === "string" ? { index: parsed, hash } : null;
}

function isCommand(value: unknown): value is Command {
  const { id, atMs, by, change } = asRecord(value);
  return (
    typeof id === "string" &&
    typeof atMs === "number" &&
    typeof by === "string" &&
    typeof change === "object" &&
    change !== null
  );
}

function isSession(value: unknown): value is ClientSession {
  const { client, sequence, acknowledged } = asRecord(value);
  return (
    isClientId(client) &&
    Number.isSafeInteger(sequence) &&
    Number.isSafeInteger(acknowledged) &&
    (acknowledged as number) >= 0 &&
    (acknowledged as number) < (sequence as number)
  );
}

function isClientId(value: unknown): value is string {
  return typeof value === "string" && value.length > 0 && value.length <= CLIENT_ID_LENGTH_MAX;
}
