import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type { EventDocument, EventPageDocument } from "../../api/history/event-documents.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import { parseJson } from "../../base/nesting.ts";
import type { ApiClient } from "../client/client.ts";
import { clientCommand, type OutputFormat, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { pause, untilNobodyReads } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import { operationPath, steerCommand } from "../members/restart-commands.ts";
import { renderOperation } from "../status/render-status.ts";
import { readServerSentEvents } from "./server-sent-events.ts";

const RECONNECT_MS = 1_000;
const PAGE_EVENTS = 500;

/** `guacamole operation …` */
export function operationCommand(ports: CliPorts) {
  const list = clientCommand("list")
    .summary("list operations, newest first")
    .description("Lists operations, newest first.")
    .action(async (options) => {
      const client = await openClient(ports, options);
      printResult(
        ports,
        options.output,
        await client.get<OperationDocument[]>("/v1/operations"),
        renderOperations,
      );
    });
  const show = clientCommand("show")
    .summary("show an operation with its log")
    .description("Shows an operation with its log.")
    .argument("<id>", "id of the operation; its beginning is enough")
    .action(async (id, options) => {
      const client = await openClient(ports, options);
      const operation = await client.get<OperationDocument>(await operationPath(client, id));
      printResult(ports, options.output, operation, renderOperation);
    });
  return new Command("operation")
    .summary("show long-running operations; pause, resume or cancel a rolling restart")
    .description(
      "Shows long-running operations and their results. A rolling restart can be paused, resumed and cancelled, and a switchover cancelled. An operation that makes no progress ends by itself, and says what it waited for.",
    )
    .addCommand(list)
    .addCommand(show)
    .addCommand(steerCommand(ports, "pause"))
    .addCommand(steerCommand(ports, "resume"))
    .addCommand(steerCommand(ports, "cancel"));
}

function renderOperations(operations: readonly OperationDocument[]): string {
  return renderTable(
    ["id", "kind", "member", "status", "phase", "started"],
    operations.map(({ id, kind, member, status, phase, startedAt }) => [
      id,
      kind,
      member,
      status,
      phase,
      startedAt,
    ]),
  );
}

/** `guacamole events` */
export function eventsCommand(ports: CliPorts) {
  return clientCommand("events")
    .summary("print the events of the cluster")
    .description("Prints events, oldest first. With --output json and --follow: one event per line.")
    .option("-f, --follow", "wait for new entries and print them, until Ctrl-C")
    .option("--after <id>", "only events after this id", parseEventId, 0)
    .addHelpText("after", "\nExample:\n  guacamole events --follow")
    .action(async (options) => {
      const client = await openClient(ports, options);
      if (options.follow === true) {
        await follow(untilNobodyReads(ports), client, options.after, options.output);
        return;
      }
      printResult(ports, options.output, await readAll(client, options.after), (events) =>
        events.map(renderEvent).join(""),
      );
    });
}

async function readAll(client: ApiClient, after: number): Promise<EventDocument[]> {
  const all: EventDocument[] = [];
  let next = after;
  while (true) {
    const page = await client.get<EventPageDocument>(`/v1/events?after=${next}&limit=${PAGE_EVENTS}`);
    all.push(...page.events);
    if (page.events.length < PAGE_EVENTS || page.next <= next) return all;
    next = page.next;
  }
}

/** Continues after the last event when a connection ends. */
async function follow(
  ports: CliPorts,
  client: ApiClient,
  after: number,
  format: OutputFormat,
): Promise<void> {
  let last = after;
  let isFirst = true;
  do {
    try {
      const stream = await client.stream("/v1/events", last, ports.interrupted);
      isFirst = false;
      for await (const { data } of readServerSentEvents(stream)) {
        const event = parseJson(data) as EventDocument;
        last = event.id;
        ports.terminal.out(format === "json" ? `${JSON.stringify(event)}\n` : renderEvent(event));
      }
    } catch (error) {
      if (ports.interrupted.aborted) return;
      const isGone = error instanceof CliError ? error.exitCode === EXIT.unreachable : true;
      if (isFirst || !isGone) throw error;
      ports.terminal.err("The connection ended; trying again.\n");
    }
  } while (await pause(ports, RECONNECT_MS));
}

function renderEvent({ at, name, message }: EventDocument): string {
  return `${withoutControls(`${at}  ${name.padEnd(28)}  ${message}`)}\n`;
}

function parseEventId(text: string): number {
  if (!/^[0-9]{1,15}$/.test(text))
    throw new InvalidArgumentError("Must be the id of an event, a whole number.");
  return Number(text);
}
