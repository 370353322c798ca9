/**
 * The commands `guacamole restore find`, `open` and `close`, which bring a table back while the cluster keeps
 * running.
 */
import { type Command, Option } from "@commander-js/extra-typings";
import { toInstant, toLocalTime } from "../../api/http/instant.ts";
import type { Contracts } from "../../api/server/endpoints.ts";
import { parseDuration } from "../../base/duration.ts";
import { CHANGE_KINDS, DEFAULT_MIN_ROWS } from "../../cluster/backup/search-or-copy.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable } from "../client/render-table.ts";
import { parseSeconds, positiveInteger } from "../client/typed-values.ts";
import {
  commandWithRecoveryOptions,
  WRITE_DEADLINE_MS as deadlineMs,
  recoveryFieldsOf,
  renderRestores,
  untilRecovered,
} from "./restore-commands.ts";

/** Adds the subcommands `find`, `open` and `close` to `guacamole restore`. */
export function withSearchAndCopyCommands(restore: Command, ports: CliPorts) {
  return restore
    .addCommand(findCommand(ports))
    .addCommand(openCommand(ports))
    .addCommand(closeCommand(ports));
}

function findCommand(ports: CliPorts) {
  return clientCommand("find")
    .summary("find the transactions that dropped, truncated, deleted or updated much")
    .description(
      "Searches the WAL for transactions that dropped a table or a database, truncated a table, or deleted or updated many rows. For each it prints the command that opens a copy of the data from just before it. The cluster does not change, and Ctrl-C cancels the search.",
    )
    .option("--since <time>", "how long ago, or a time, UTC unless it names a zone", "2h")
    .option("--until <time>", "the end of the period (default: now)")
    .option("--min-rows <count>", "leave out smaller deletes and updates (default: 1000)", positiveInteger)
    .option("--table <table>", "leave out the changes that are known to concern only other tables")
    .addOption(new Option("--kind <kind>", "list only this kind of change").choices(CHANGE_KINDS))
    .option("--member <member>", "the member whose host searches (default: the primary)")
    .addHelpText("after", "\nExample:\n  guacamole restore find --since 30m --min-rows 10")
    .action(async (options) => {
      // This client ignores Ctrl-C, so that it can still send the cancellation afterwards.
      const client = await openClient({ ...ports, interrupted: new AbortController().signal }, options);
      const { since, until, minRows, table, kind, member } = options;
      const body = {
        since: resolveRelativeTime(ports, since),
        until: until && resolveRelativeTime(ports, until),
        minRows,
        table,
        kind,
        member,
      };
      const operation = await client.post("/v1/restore/searches", { body, deadlineMs });
      const params = { id: operation.id };
      await followOperation(ports, client, operation).catch(async (error: unknown) => {
        if (!ports.interrupted.aborted) throw error;
        await client.post("/v1/operations/:id/cancel", { params });
        throw new CliError(EXIT.failed, "The search is cancelled.");
      });
      const searchResult = await client.get("/v1/restore/searches/:id", { params });
      printResult(ports, options.output, searchResult, (found) => renderSearch(found, minRows));
    });
}

/** Converts a duration into the time that long ago. Any other text is left for the member to parse. */
function resolveRelativeTime({ clock }: CliPorts, text: string): string {
  const ago = parseDuration(text);
  return ago.ok ? toInstant(Math.max(0, clock.wallMs() - ago.value)) : text;
}

function renderSearch(
  { changes, notes }: Contracts["GET /v1/restore/searches/:id"]["answer"],
  minRows = DEFAULT_MIN_ROWS,
): string {
  const smaller = `Deletes and updates of fewer than ${minRows} rows are not listed: --min-rows 1 lists them too.`;
  const limits = [
    ...(minRows > 1 ? [smaller] : []),
    "A search cannot see dropped columns, or the rows of unlogged tables. For a dropped column, use 'guacamole restore open --to TIME --database DATABASE --table TABLE' with a time before the drop.",
  ];
  const warnings = notes.map((note) => `Warning: ${note}`);
  const nothingFound = "No such change was found. Try an earlier --since.";
  if (changes.length === 0) return renderLines([nothingFound, ...limits, ...warnings]);
  const rows = changes.map(({ at, kind, isUncertain, database, tables, rows }) => {
    return [
      toLocalTime(Date.parse(at)),
      `${kind}${isUncertain ? "?" : ""}`,
      database,
      `${rows ?? "-"}`,
      tables.join(", ") || "-",
    ];
  });
  const [header = "", ...lines] = renderTable(
    ["committed", "change", "database", "rows", "tables"],
    rows,
  ).split("\n");
  const changeLines = changes.flatMap(({ toLsn, database }, at) => [
    lines[at] ?? "",
    `  guacamole restore open --to-lsn ${toLsn} --database ${quoteShellArgument(database)}`,
  ]);
  const legend =
    "Each command opens a copy from just before the change above it. A change with ? may be harmless, such as VACUUM FULL.";
  return renderLines([header, ...changeLines, legend, ...limits, ...warnings]);
}

function openCommand(ports: CliPorts) {
  return commandWithRecoveryOptions("open")
    .summary("open a temporary copy of the data at an earlier time, to get a table back")
    .description(
      "Recovers a backup to the target on a standby's host, and runs that copy beside the cluster, which does not change. It prints how to connect, and a command that brings back what the transaction after the target has removed. Only PostgreSQL's system user on that host reaches the copy. 'guacamole restore close' or the time limit removes it.",
    )
    .option("--member <member>", "the member whose host runs the copy (default: a standby)")
    .option("--database <database>", "the database to bring back, or that has the table: its name or OID")
    .option("--table <table>", "bring back only this table: its name, or OIDs with commas")
    .option("--for <duration>", "remove the copy after this time, at most 7d (default: 4h)", parseSeconds)
    .addHelpText("after", "\nExample:\n  guacamole restore open --to '2027-01-31 14:03' --database shop")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { member, database, table, for: forSeconds } = options;
      const body = { ...recoveryFieldsOf(options), member, database, table, forSeconds };
      const operation = await client.post("/v1/restore/copies", { body, deadlineMs });
      const expectedCopy = { member: operation.member, operation: operation.id, isTemporary: true } as const;
      const openedCopy = await untilRecovered(ports, client, expectedCopy);
      printResult(ports, options.output, openedCopy, () => renderRestores([openedCopy]));
    });
}

function closeCommand(ports: CliPorts) {
  return clientCommand("close")
    .summary("stop and remove a temporary copy")
    .description("Stops the copy that 'guacamole restore open' has made, and removes its files.")
    .argument("<member>", "the member whose host runs the copy")
    .addHelpText("after", "\nExample:\n  guacamole restore close m3")
    .action(async (member, options) => {
      const client = await openClient(ports, options);
      const remaining = await client.delete("/v1/restore/copies/:member", { params: { member }, deadlineMs });
      printResult(ports, options.output, remaining, () => `No temporary copy is left on ${member}.\n`);
    });
}
