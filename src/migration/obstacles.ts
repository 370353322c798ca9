/** Decides whether a member's state can be migrated, before anything is changed. */
import { defined } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import { PREVIOUS_RELEASE } from "../base/previous-release.ts";
import { apply } from "../cluster/apply.ts";
import type { Command } from "../cluster/command.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../cluster/feature-level.ts";
import type { OperationKind } from "../cluster/history/operation-kind.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { Hello } from "../peer/hello.ts";
import { beginMigration, type MigrationStamp } from "./phases.ts";

/** These operations replace the cluster's data or move the primary role between sites, step by step. */
const UNINTERRUPTIBLE_OPERATIONS: Readonly<Partial<Record<OperationKind, string>>> = {
  upgrade: "a major upgrade of PostgreSQL",
  rollback: "the rollback of a major upgrade",
  handover: "a switchover between sites",
  promotion: "the promotion of this site",
  "restore-adopt": "the adoption of restored data",
};

export interface MigrationCandidate {
  readonly state: ClusterState;
  /** The commands of the log that the member has not applied yet. */
  readonly unapplied: readonly Command[];
  /** The end of the member's log. */
  readonly lastIndex: LogIndex;
  /** The other members that answer. */
  readonly answers: readonly (Pick<Hello, "featureLevel" | "logIndex"> & { readonly name: string })[];
}

/** Returns why the member must not be migrated now, with the way out. Null if it may be. */
export function whyNotMigrated(
  { state, unapplied, lastIndex, answers }: MigrationCandidate,
  stamp: MigrationStamp,
): string | null {
  const older = answers.filter(({ featureLevel }) => featureLevel < FEATURE_LEVEL).map(({ name }) => name);
  if (older.length > 0)
    return `an earlier release of guacamole still runs on ${older.join(" and ")}. Stop guacamole and PostgreSQL on all hosts first. To upgrade without downtime, put the former release back here, upgrade every member one release at a time up to ${PREVIOUS_RELEASE}, and run 'guacamole upgrade finish' after each`;
  // The other members may have applied that entry. They need no migration, and no leader would finish this one.
  if (unapplied.some(({ change }) => change.kind === "raise-feature-level" && change.level >= OLDEST_LEVEL))
    return `this member was stopped just as the cluster finished its upgrade to ${PREVIOUS_RELEASE}. Run ${PREVIOUS_RELEASE} here until 'guacamole status' shows the member, and no migration is needed`;
  // A migrated member has passed the next check. If its log is no shorter, this one has only missed the operation's end.
  if (answers.some(({ logIndex = 0 }) => logIndex >= lastIndex)) return null;
  const latest = unapplied.reduce(
    (before, command) => defined(apply(before, command).state, "no command removes the state"),
    beginMigration(state, stamp),
  );
  // Release 0.3.0 lists no operation for an adoption.
  const isAdopting = latest.acceptedLoss?.isRestored === true;
  const running = latest.operations.filter(({ status }) => status === "running").map(({ kind }) => kind);
  const [what] = [...running, ...(isAdopting ? (["restore-adopt"] as const) : [])].flatMap(
    (kind) => UNINTERRUPTIBLE_OPERATIONS[kind] ?? [],
  );
  if (what === undefined) return null;
  return `${what} is under way. If other hosts are migrated already, start those, and run this command again. If it is still refused, start the former release, and let the operation end or cancel it`;
}
