/** What a cluster from a backup says of itself: that it is a drill, or what its operator still has to look at. */
import { liveIn } from "../../cluster/backup/drill.ts";
import { recoveredTokens } from "../../cluster/members/recover-group.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { conflict } from "../http/problem.ts";
import { REFUSAL_SENTENCES } from "../http/refusal-sentences.ts";
import type { Warning } from "../status/warning.ts";

const NAMED_MAX = 20;

/** Before any host tries the spec. @throws {ApiProblem} 409 if this is a drill, which the spec would end. */
export function requireHarmless({ isDrill }: ClusterState, spec: ClusterSpec): void {
  const live = isDrill === true ? liveIn(spec) : [];
  if (live.length === 0) return;
  throw conflict(
    "drill",
    `This cluster is a disaster recovery drill, and a change of ${live.join(", ")} could affect the live cluster. Nothing was changed.`,
    `Leave these as 'guacamole spec export' shows them. ${REFUSAL_SENTENCES.drill.hint}`,
  );
}

/** The tokens that the backup has brought back and that still work, with their scopes. Empty: there is none. */
export function nameRecoveredTokens(state: ClusterState, recoveredAtMs: number): string {
  const names = recoveredTokens(state, recoveredAtMs).map(({ id, name = id, scope }) => `${name} (${scope})`);
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : "";
  return `${names.slice(0, NAMED_MAX).join(", ")}${more}`;
}

/** Null: all of them are revoked. */
export function describeRecoveredTokens(state: ClusterState, recoveredAtMs: number): Warning | null {
  const tokens = nameRecoveredTokens(state, recoveredAtMs);
  if (tokens === "") return null;
  return {
    code: "tokens-recovered",
    text: `These API tokens were restored from the backup, and work even if they were revoked after it was taken: ${tokens}.`,
    hint: "Revoke those that you do not want with 'guacamole token revoke NAME', and confirm the rest.",
  };
}

/** Null: there is no retention to pause. */
export function describePausedRetention({ spec }: ClusterState): Warning | null {
  if (spec.backups?.retention === undefined) return null;
  return {
    code: "retention-paused",
    text: "The retention is paused since the recovery from a backup: no backup and no WAL is removed, so the backup storage keeps filling up.",
    hint: "Check the data, and that no other cluster uses this storage. Confirming this warning resumes the retention.",
  };
}
