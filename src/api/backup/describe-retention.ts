/**
 * Turns the retention's problems into warnings. The leader detects those problems
 * (`agent/backup/retention-loop.ts`).
 */
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const RETENTION_PROBLEM_TEXTS = {
  "expiry-failed": "Expired backups or WAL could not be removed",
  "expiry-held": "The removal of expired backups or WAL has been blocked for hours",
  "wal-dir-unset": "Old WAL is never removed",
} as const;

export function describeRetentionProblems(snapshot: ClusterSnapshot): Warning[] {
  const { leaderId } = snapshot.raft;
  const problems = leaderId === null ? [] : (statusOf(snapshot, leaderId)?.retention ?? []);
  return problems.map(({ code, why, remedy }) => ({
    code,
    reporters: [],
    text: `${RETENTION_PROBLEM_TEXTS[code]}: ${why}.`,
    hint: remedy,
  }));
}
