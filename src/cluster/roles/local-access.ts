import type { MemberId } from "../../base/ids.ts";
import { parseJson } from "../../base/nesting.ts";

/** A record that access through `guacamole break-glass local` has started or ended on a host. */
export interface LocalBreakGlassRecord {
  /** A unique id, which ensures that the record is added to the audit trail only once. */
  readonly id: string;
  /** An id that the records of the start and the end of one access share. */
  readonly session: string;
  readonly what: "opened" | "closed";
  /**
   * The person's name: as given on the command line, or else the user who ran `sudo`, or else the system
   * user.
   */
  readonly who: string;
  /** The system user that ran the command, with the user who ran `sudo` if that is known. */
  readonly systemUser: string;
  readonly reason: string;
  /** The time of the start or the end, by the host's wall clock. */
  readonly atMs: number;
  /**
   * The exit code of `psql`, in the record of the end. Null in the record of the start, or if it is unknown.
   */
  readonly exitCode: number | null;
}

/** A record as it is stored in the cluster state, with the id of the host's member. */
export interface RecordedLocalAccess extends LocalBreakGlassRecord {
  readonly memberId: MemberId;
}

/** How many records the cluster state retains, in order to recognize a record that is reported again. */
export const LOCAL_ACCESS_RECORDS_MAX = 100;

const TEXT_LENGTH_MAX = 500;

/** Parses the text of a record's file. Returns null if the text is not a valid record. */
export function parseLocalAccess(text: string): LocalBreakGlassRecord | null {
  try {
    const { id, session, what, who, systemUser, reason, atMs, exitCode } = parseJson(
      text,
    ) as LocalBreakGlassRecord;
    const texts = [id, session, who, systemUser, reason];
    const hasValidTexts = texts.every((each) => typeof each === "string" && each.length <= TEXT_LENGTH_MAX);
    if (!hasValidTexts || (what !== "opened" && what !== "closed") || typeof atMs !== "number") return null;
    const code = typeof exitCode === "number" ? exitCode : null;
    return { id, session, what, who, systemUser, reason, atMs, exitCode: code };
  } catch {
    return null;
  }
}
