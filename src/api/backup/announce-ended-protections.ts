/**
 * Describes which protections a change of the spec turns off. A protection is a setting that guards the data,
 * such as archiving or a backup schedule.
 */
import { lostProtections, membersLosingArchiving } from "../../cluster/backup/protections.ts";
import type { Protection } from "../../cluster/monitoring/unconfirmed.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { KEEP_PROTECTIONS_HEADER } from "../http/keep-protections.ts";
import { ApiProblem } from "../http/problem.ts";

/** The name of each protection, and the consequence of turning it off. */
export const PROTECTION_TEXTS: Readonly<Record<Protection, readonly [name: string, loss: string]>> = {
  archive: ["the archiving of WAL", "later commits cannot be restored from a backup"],
  "restore-command": ["the fetching of WAL (restore_command)", "no backup can be restored or tested"],
  "backup-schedule": ["the schedule of backups", "backups are made only on request"],
  "rehearsal-schedule": ["the schedule of restore tests", "backups are tested only on request"],
  retention: ["the retention", "old backups and WAL are no longer removed, and fill their storage"],
  "backup-keys": [
    "the saving of the cluster state (backups.publicKeys)",
    "new backups lack the spec, the tokens and the CA",
  ],
};

/**
 * Returns one sentence for each protection that the new spec turns off. Every route that changes the spec
 * calls this before it commits.
 *
 * @param request null for a dry run.
 * @param poolerLockouts sentences about the roles that the change locks out of the poolers. They need
 * confirmation in the same way.
 * @param publicationWarnings sentences about harm to the writers and subscribers of published tables. They
 * need confirmation too.
 * @throws {ApiProblem} 409 if there is any sentence and the request has the header `KEEP_PROTECTIONS_HEADER`.
 */
export function announceDisabledProtections(
  state: ClusterState,
  spec: ClusterSpec,
  request: Request | null,
  poolerLockouts: readonly string[] = [],
  publicationWarnings: readonly string[] = [],
): string[] {
  const ends = lostProtections(state, spec);
  const sentences = ends.map((protection) => {
    const [name, loss] = PROTECTION_TEXTS[protection];
    const condition =
      protection === "archive" ? whilePrimaryClause(state, membersLosingArchiving(state, spec)) : "";
    return `This ENDS ${name}${condition}: ${loss}.`;
  });
  sentences.push(...poolerLockouts, ...publicationWarnings);
  if (sentences.length === 0 || request?.headers.get(KEEP_PROTECTIONS_HEADER) !== "true") return sentences;
  throw new ApiProblem({
    status: 409,
    code:
      ends.length > 0
        ? "protection-ends"
        : poolerLockouts.length > 0
          ? "puts-out-of-pooler"
          : "publication-harms",
    detail: sentences.join(" "),
    hint: "Nothing was changed. If that is meant, send the request without the header X-Keep-Protections.",
    ends,
  });
}

/**
 * Returns a clause such as " while m1 or m2 is primary", or the empty string if the names are those of all
 * members with data.
 */
export function whilePrimaryClause({ members }: ClusterState, names: readonly string[]): string {
  const isAll = names.length === members.filter(({ kind }) => kind === "data").length;
  return isAll ? "" : ` while ${names.join(" or ")} is primary`;
}
