import type { MemberId } from "../../base/ids.ts";
import { parseJson } from "../../base/nesting.ts";

/** A record of `guacamole break-glass local` on a host: access started, or ended. */
export interface LocalAccess {
  /** Makes the record appear once. */
  readonly id: string;
  /** Shared by start and end. */
  readonly session: string;
  readonly what: "opened" | "closed";
  /** The person, as given on the command line. */
  readonly who: string;
  /** The system user of the command, and who became that user, as far as the system knows. */
  readonly systemUser: string;
  readonly reason: string;
  /** By the host's wall clock. */
  readonly atMs: number;
  /** Of psql, at the end. Null: unknown, or at the start. */
  readonly exitCode: number | null;
}

/** As stored in the cluster state, with the host's member. */
export interface NotedLocalAccess extends LocalAccess {
  readonly memberId: MemberId;
}

/** How many are remembered, to recognise repeated ones. */
export const LOCAL_ACCESS_KEPT = 100;

const TEXT_MAX = 500;

/** The record in a file. Null: it is none. */
export function parseLocalAccess(text: string): LocalAccess | null {
  try {
    const { id, session, what, who, systemUser, reason, atMs, exitCode } = parseJson(text) as LocalAccess;
    const texts = [id, session, who, systemUser, reason];
    const isWhole = texts.every((each) => typeof each === "string" && each.length <= TEXT_MAX);
    if (!isWhole || (what !== "opened" && what !== "closed") || typeof atMs !== "number") return null;
    const code = typeof exitCode === "number" ? exitCode : null;
    return { id, session, what, who, systemUser, reason, atMs, exitCode: code };
  } catch {
    return null;
  }
}
