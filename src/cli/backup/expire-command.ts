import type { BackupPolicy } from "../../api/backup/backups-section.ts";
import type { ExpiryDocument } from "../../api/backup/expiry-routes.ts";
import type { KeepReason } from "../../cluster/backup/expiry.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { sleepUnlessInterrupted } from "../client/wait.ts";

/**
 * The deadline of a request. It is long because the leader waits for the removal, and then lists the backups
 * on every host.
 */
const DEADLINE_MS = 70_000;
const POLL_MS = 2_000;
/** The reasons which mean that a backup has expired, but that its removal has to wait. */
const POSTPONED_REASONS: readonly (KeepReason | undefined)[] = ["unproven", "clock", "held"];

/** Asks what this retention policy would retain and remove, without changing anything. */
export function previewRetention(client: Client, query: NonNullable<BackupPolicy["retention"]>) {
  return client.get("/v1/backups/expiry", { query, deadlineMs: DEADLINE_MS });
}

/**
 * Has the leader remove what has expired under a new retention, without the grace period of one day.
 * @returns a notice if the removal is not known to have started.
 */
export async function expireAtOnce(client: Client): Promise<readonly string[]> {
  try {
    await client.post("/v1/backups/expiry", { takesKey: false, deadlineMs: DEADLINE_MS });
    return [];
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    return [`Removal may be delayed by a day, unless you run 'guacamole backup expire': ${error.message}`];
  }
}

/** Returns the expired backups that will be removed as soon as nothing blocks their removal. */
export function postponedBackups({ backups }: ExpiryDocument): ExpiryDocument["backups"] {
  return backups.filter(({ stays }) => [...POSTPONED_REASONS, "standby"].includes(stays?.reason));
}

/** Builds the command `guacamole backup expire`. */
export function expireCommand(ports: CliPorts) {
  return clientCommand("expire")
    .summary("remove expired backups and WAL now, or show what would be removed")
    .description(
      "Removes the backups and WAL that the retention policy does not need, and shows why the others are kept. guacamole also does this automatically, but waits one day after a spec has set or shortened the retention.",
    )
    .option("--dry-run", "only show what would be removed")
    .addHelpText("after", "\nExamples:\n  guacamole backup expire --dry-run\n  guacamole backup expire")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const fetchExpiry = () => client.get("/v1/backups/expiry", { deadlineMs: DEADLINE_MS });
      const before = await fetchExpiry();
      if (options.dryRun === true) return printResult(ports, options.output, before, renderExpiry);
      let after = await client.post("/v1/backups/expiry", { takesKey: false, deadlineMs: DEADLINE_MS });
      while (isRemovalInProgress(after)) {
        if (!(await sleepUnlessInterrupted(ports, POLL_MS)))
          throw new CliError(EXIT.unknown, "The removal is still running.", "See 'guacamole events'.");
        after = await fetchExpiry();
      }
      // If a host has not answered, the backups that are missing from the list are not known to be removed.
      const removed = (after.isComplete ? before.backups : [])
        .filter(({ name }) => !after.backups.some((each) => each.name === name))
        .map(({ name }) => name);
      printResult(ports, options.output, { ...after, removed }, renderExpiry);
      const [failure] = after.failures;
      if (failure !== undefined)
        throw new CliError(EXIT.failed, `The removal is incomplete: ${failure.why}.`, failure.remedy);
      if (!after.isComplete || after.backups.some(({ stays }) => POSTPONED_REASONS.includes(stays?.reason)))
        throw new CliError(
          EXIT.failed,
          "Some expired backups or WAL are not removed yet.",
          "They are removed automatically once nothing blocks that.",
        );
    });
}

/**
 * Checks whether the removal is still in progress. The leader continues by itself until all expired files are
 * gone, unless a step fails or is blocked.
 */
function isRemovalInProgress({
  isRunning,
  isComplete,
  backups,
  hasOldWal,
  failures,
}: ExpiryDocument): boolean {
  return (
    failures.length === 0 &&
    isComplete &&
    (isRunning || hasOldWal || backups.some(({ stays }) => stays === null))
  );
}

export function renderExpiry(expiry: ExpiryDocument & { readonly removed?: readonly string[] }): string {
  const { backups, walFrom, hasOldWal, holds, failures, isRunning, removed = [] } = expiry;
  const rows = backups.map(({ name, type, endedAt, stays }) => [
    name,
    type,
    endedAt,
    stays === null ? "expired" : `kept: ${stays.why}`,
  ]);
  const lines = [
    ...(removed.length === 0 ? [] : [`Removed: ${removed.join(", ")}.`]),
    rows.length === 0
      ? "No backup is listed."
      : renderTable(["backup", "type", "ended", "retention"], rows).trimEnd(),
    walFrom === null
      ? "All WAL is kept."
      : `WAL is kept from ${walFrom} on${hasOldWal ? "; older WAL is expired" : ""}.`,
    ...(isRunning ? ["A removal is running."] : []),
    ...holds.map(({ why, remedy }) => `Not removed yet: ${why}. ${remedy}`),
    ...failures.map(({ why, remedy }) => `Failed: ${why}. ${remedy}`),
  ];
  return `${lines.join("\n")}\n`;
}
