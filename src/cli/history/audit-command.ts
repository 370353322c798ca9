import type { AuditRecordDocument } from "../../api/history/event-documents.ts";
import { parseInstantOrDay } from "../../api/http/instant.ts";
import { parseDuration } from "../../base/duration.ts";
import { ok, type Result } from "../../base/result.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { sleepUnlessInterrupted, withInterruptOnStdoutClose } from "../client/wait.ts";

const RECORDS_PER_PAGE = 500;
const POLL_INTERVAL_MS = 1_000;

/** Creates the command `guacamole audit`. */
export function auditCommand(ports: CliPorts) {
  const command = clientCommand("audit")
    .summary("show the audit trail: who changed what, and which requests were refused")
    .description(
      "Prints the audit trail, oldest first: changes with the values before and after, and refused requests. A large change takes several entries. Changes are the same on every member, which keeps the latest 10,000 entries and events. Refused requests are those of the member that answers, since it started. To keep the trail for longer, set [audit] syslog. The members' logs name the requests (events audit.change and audit.refused), but not the values. --output jsonl prints one JSON object per line.",
    )
    .option("-f, --follow", "wait for new entries and print them, until Ctrl-C")
    .option(
      "--by <author>",
      "a token's name or id, ISSUER#SUBJECT, a name from an identity provider, or local",
    )
    .option("--since <time>", "only entries since then: 24h or 7d ago, or an ISO 8601 time")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole audit --since 24h\n  guacamole audit --by ann --output jsonl > ann.jsonl\n  guacamole audit --follow",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const format: string = options.output;
      const since =
        options.since === undefined ? undefined : parseSinceOption(options.since, ports.clock.wallMs());
      const query = { by: options.by, since };
      const print = (records: readonly AuditRecordDocument[]) => {
        const isJsonLines = format === "jsonl" || (format === "json" && options.follow === true);
        if (isJsonLines) ports.terminal.out(records.map((record) => `${JSON.stringify(record)}\n`).join(""));
        else printResult(ports, options.output, records, renderRecords);
      };
      if (options.follow === true)
        await followAuditTrail(withInterruptOnStdoutClose(ports), client, query, print);
      else print((await readAllAuditRecords(client, query, "0.0")).records);
    });
  command.options
    .find((option) => option.attributeName() === "output")
    ?.choices(["table", "json", "yaml", "jsonl"]);
  return command;
}

type Query = Readonly<Record<"by" | "since", string | undefined>>;

async function readAllAuditRecords(client: Client, query: Query, after: string) {
  const records: AuditRecordDocument[] = [];
  let next = after;
  while (true) {
    const page = await client.get("/v1/audit", { query: { ...query, after: next, limit: RECORDS_PER_PAGE } });
    records.push(...page.records);
    next = page.next;
    if (page.records.length < RECORDS_PER_PAGE) return { records, next };
  }
}

/**
 * Polls for new records and prints them until the user interrupts. If the connection is lost, it retries and
 * continues after the last record.
 */
async function followAuditTrail(
  ports: CliPorts,
  client: Client,
  query: Query,
  print: (records: readonly AuditRecordDocument[]) => void,
): Promise<void> {
  let next = "0.0";
  let isFirstRequest = true;
  let isDisconnected = false;
  do {
    try {
      const page = await readAllAuditRecords(client, query, next);
      next = page.next;
      [isFirstRequest, isDisconnected] = [false, false];
      if (page.records.length > 0) print(page.records);
    } catch (error) {
      if (isFirstRequest || !(error instanceof CliError) || error.exitCode !== EXIT.unreachable) throw error;
      if (!isDisconnected) ports.terminal.err("The connection ended; trying again.\n");
      isDisconnected = true;
    }
  } while (await sleepUnlessInterrupted(ports, POLL_INTERVAL_MS));
}

function renderRecords(records: readonly AuditRecordDocument[]): string {
  return records.map(renderRecord).join("");
}

function renderRecord(record: AuditRecordDocument): string {
  const { at, by, byName, address, request, reason, outcome, status, code, why, values, untold } = record;
  const { named = [], part } = record;
  const who = byName ?? by ?? "an unidentified client";
  const heading = [
    at,
    (outcome === "refused" ? `${status ?? "-"} ${code}` : outcome).padEnd(24),
    request,
    by === "local" ? "through the local socket" : `by ${who}`,
    ...(address === null ? [] : [`from ${address}`]),
    ...(reason === null ? [] : [`because: ${reason}`]),
    ...(why === null ? [] : [`(${why})`]),
    ...(part === undefined ? [] : [`(part ${part.number} of ${part.count})`]),
  ].join("  ");
  const lines = values.map(({ path, before, after }) => `    ${path}: ${before ?? "-"} -> ${after ?? "-"}`);
  const more = untold === 0 ? [] : [`    and ${untold} more`];
  const refusedKeysLine = named.length === 0 ? [] : [`    would have changed ${named.join(", ")}`];
  return renderLines([heading, ...refusedKeysLine, ...lines, ...more]);
}

const TIME_WITHOUT_ZONE = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d)?$/;

/**
 * Converts the value of `--since` to an ISO 8601 time. The value is either a duration before the present, or
 * a time. A time without a zone is read in this host's time zone.
 * @throws {CliError}
 */
function parseSinceOption(text: string, wallMs: number): string {
  const durationMs = parseDuration(text);
  const atMs = durationMs.ok ? ok(wallMs - durationMs.value) : parseMoment(text.trim());
  if (atMs.ok) return new Date(Math.max(0, atMs.value)).toISOString();
  const isNumber = /^\s*\d+\s*$/.test(text);
  const why = isNumber && !durationMs.ok ? durationMs.error : `'${text}' ${atMs.error}`;
  throw new CliError(EXIT.usage, `--since: ${why}; or how long ago: 2h, 7d`);
}

function parseMoment(text: string): Result<number, string> {
  if (!TIME_WITHOUT_ZONE.test(text)) return parseInstantOrDay(text);
  // The date is first validated as UTC, because its validity does not depend on the time zone.
  const asUtc = parseInstantOrDay(`${text}Z`);
  return asUtc.ok ? ok(Date.parse(text.replace(" ", "T"))) : asUtc;
}
