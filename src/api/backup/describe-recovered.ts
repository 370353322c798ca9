/**
 * The refusals and warnings of a cluster that was recovered from a backup: what a drill must not change, and
 * what the operator still has to review.
 */

import { formatFirstNames } from "../../base/first-names.ts";
import { settingsForbiddenInDrill } from "../../cluster/backup/drill.ts";
import { recoveredTokens } from "../../cluster/members/recover-group.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { conflict } from "../http/problem.ts";
import { REFUSAL_SENTENCES } from "../http/refusal-sentences.ts";
import type { Warning } from "../status/warning.ts";

const TOKENS_LISTED_MAX = 20;

/**
 * Checks that a spec cannot make a drill affect the live cluster. It must be called before any host tests the
 * spec.
 * @throws {ApiProblem} 409 if this cluster is a drill, and the spec has such settings.
 */
export function requireSafeForDrill({ isDrill, ownStorage }: ClusterState, spec: ClusterSpec): void {
  const unsafeSettings = isDrill === true ? settingsForbiddenInDrill(spec, ownStorage) : [];
  if (unsafeSettings.length === 0) return;
  throw conflict(
    "drill",
    `This cluster is a copy that was made with --drill, and a change of ${unsafeSettings.join(", ")} could affect the original. Nothing was changed.`,
    `Leave these as 'guacamole spec export' shows them. ${REFUSAL_SENTENCES.drill.hint}`,
  );
}

/**
 * Lists the tokens that were restored from the backup and still work, with their scopes. Returns the empty
 * string if there is no such token.
 */
export function listRecoveredTokens(state: ClusterState, recoveredAtMs: number): string {
  const names = recoveredTokens(state, recoveredAtMs).map(({ id, name = id, scope }) => `${name} (${scope})`);
  return formatFirstNames(names, TOKENS_LISTED_MAX);
}

/** Warns about the tokens that were restored from the backup. Returns null if all of them are revoked. */
export function describeRecoveredTokens(state: ClusterState, recoveredAtMs: number): Warning | null {
  const tokens = listRecoveredTokens(state, recoveredAtMs);
  if (tokens === "") return null;
  return {
    code: "tokens-recovered",
    text: `These API tokens were restored from the backup, and work even if they were revoked after it was taken: ${tokens}.`,
    hint: "Revoke those that you do not want with 'guacamole token revoke NAME', and confirm the rest.",
  };
}

/** Warns that the retention is paused since the recovery. Returns null if the spec has no retention. */
export function describePausedRetention({ spec }: ClusterState): Warning | null {
  if (spec.backups?.retention === undefined) return null;
  return {
    code: "retention-paused",
    text: "The retention is paused since the recovery from a backup: no backup and no WAL is removed, so the backup storage keeps filling up.",
    hint: "Check the data, and that no other cluster uses this storage. Confirming this warning resumes the retention.",
  };
}
