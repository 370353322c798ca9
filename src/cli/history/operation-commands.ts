import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type { EventDocument } from "../../api/history/event-documents.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import {
  clientCommand,
  type OutputFormat,
  openClient,
  printResult,
  requestAndPrint,
} from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { expandIdPrefix } from "../client/id-prefix.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderOperation } from "../client/render-operation.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { sleepUnlessInterrupted, withInterruptOnStdoutClose } from "../client/wait.ts";

const RECONNECT_MS = 1_000;
const EVENTS_PER_PAGE = 500;

/** Creates the command `guacamole operation` with its subcommands. */
export function operationCommand(ports: CliPorts) {
  const list = clientCommand("list")
    .summary("list operations, newest first")
    .description("Lists operations, newest first.")
    .addHelpText("after", "\nExample:\n  guacamole operation list")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/operations"), renderOperations),
    );
  const show = clientCommand("show")
    .summary("show an operation with its log")
    .description("Shows an operation with its log.")
    .argument("<id>", "id of the operation, or a prefix of it")
    .addHelpText("after", "\nExample:\n  guacamole operation show key-f496")
    .action(async (id, options) => {
      const client = await openClient(ports, options);
      const operation = await client.get("/v1/operations/:id", {
        params: { id: await resolveOperationId(client, id) },
      });
      printResult(ports, options.output, operation, renderOperation);
    });
  return new Command("operation")
    .summary("show long-running operations; pause, resume or cancel one")
    .description(
      "Shows long-running operations and their results. A rolling restart can be paused, resumed and cancelled. A switchover, a new clone, a backup, a restore or a restore test can be cancelled. An operation that makes no progress times out, and reports what it was waiting for.",
    )
    .addCommand(list)
    .addCommand(show)
    .addCommand(controlCommand(ports, "pause"))
    .addCommand(controlCommand(ports, "resume"))
    .addCommand(controlCommand(ports, "cancel"));
}

const CONTROL_COMMANDS = {
  pause: {
    summary: "pause a rolling restart",
    description:
      "Pauses a rolling restart: no further member is restarted. The member that is restarting comes back first.",
  },
  resume: {
    summary: "resume a paused rolling restart",
    description: "Resumes a rolling restart after 'guacamole operation pause'.",
  },
  cancel: {
    summary: "cancel a rolling restart, a switchover, a new clone, a backup, a restore or a restore test",
    description:
      "Cancels an operation. In a rolling restart, the member that is restarting comes back first, and no further member is restarted. A switchover can be cancelled until its primary begins to shut down. After 'member reinit' is cancelled, the member continues with the data that it has. A backup, a restore test, or a restore that is still copying or recovering is stopped and its copy is removed; the command waits for that.",
  },
} as const;

/** Creates one of the commands `guacamole operation pause`, `resume` and `cancel`. */
function controlCommand(ports: CliPorts, action: keyof typeof CONTROL_COMMANDS) {
  return clientCommand(action)
    .summary(CONTROL_COMMANDS[action].summary)
    .description(CONTROL_COMMANDS[action].description)
    .argument("<id>", "id of the operation, or a prefix of it")
    .addHelpText("after", `\nExample:\n  guacamole operation ${action} 6f0c…`)
    .action(async (id, options) => {
      const client = await openClient(ports, options);
      const params = { id: await resolveOperationId(client, id) };
      const operation = await client.post(`/v1/operations/:id/${action}`, { params });
      const shown =
        operation.phase === "cancelling" ? await awaitStopped(ports, client, operation) : operation;
      printResult(ports, options.output, shown, renderOperation);
    });
}

const POLL_MS = 250;
const STOP_WAIT_MS_MAX = 60_000;

/**
 * Waits until a cancelled operation on a host has stopped.
 * @throws {CliError} if the operation has not stopped in time, or if it succeeded before it could be stopped.
 */
async function awaitStopped(
  ports: CliPorts,
  client: Client,
  cancelled: OperationDocument,
): Promise<OperationDocument> {
  const { id, kind, member } = cancelled;
  const hint = `'guacamole operation show ${id}' shows the result.`;
  const untilMs = ports.clock.nowMs() + STOP_WAIT_MS_MAX;
  let operation = cancelled;
  while (operation.status === "running") {
    if (ports.clock.nowMs() > untilMs || !(await sleepUnlessInterrupted(ports, POLL_MS)))
      throw new CliError(
        EXIT.unknown,
        `The ${kind} is cancelled, but ${member} has not stopped it yet.`,
        hint,
      );
    operation = await client.get("/v1/operations/:id", { params: { id } });
  }
  if (operation.status === "failed") return operation;
  throw new CliError(EXIT.failed, `The ${kind} was complete before ${member} could stop it.`, hint);
}

/**
 * Returns the id of the operation whose id starts with this text.
 * @throws {CliError} if no id or more than one id matches.
 */
async function resolveOperationId(client: Client, prefix: string): Promise<string> {
  const ids = (await client.get("/v1/operations")).map(({ id }) => id);
  return expandIdPrefix(prefix, ids, "guacamole operation list");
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

/** Creates the command `guacamole events`. */
export function eventsCommand(ports: CliPorts) {
  return clientCommand("events")
    .summary("print the events of the cluster")
    .description(
      "Prints events, oldest first. With --output json and --follow: one event per line. --follow fails once its token or certificate is revoked or has expired.",
    )
    .option("-f, --follow", "wait for new entries and print them, until Ctrl-C")
    .option("--after <id>", "only events after this id", parseEventId, 0)
    .addHelpText("after", "\nExample:\n  guacamole events --follow")
    .action(async (options) => {
      const client = await openClient(ports, options);
      if (options.follow === true) {
        await followEvents(withInterruptOnStdoutClose(ports), client, options.after, options.output);
        return;
      }
      printResult(ports, options.output, await readAllEvents(client, options.after), (events) =>
        events.map(renderEvent).join(""),
      );
    });
}

async function readAllEvents(client: Client, after: number): Promise<EventDocument[]> {
  const all: EventDocument[] = [];
  let next = after;
  while (true) {
    const page = await client.get("/v1/events", { query: { after: next, limit: EVENTS_PER_PAGE } });
    all.push(...page.events);
    if (page.events.length < EVENTS_PER_PAGE || page.next <= next) return all;
    next = page.next;
  }
}

/**
 * Prints the stream of events until the user interrupts. If the connection is lost, it reconnects and
 * continues after the last event.
 */
async function followEvents(
  ports: CliPorts,
  client: Client,
  after: number,
  format: OutputFormat,
): Promise<void> {
  let lastEventId = after;
  let isFirstRequest = true;
  do {
    try {
      const events = await client.events(lastEventId, ports.interrupted);
      isFirstRequest = false;
      for await (const event of events) {
        lastEventId = event.id;
        ports.terminal.out(format === "json" ? `${JSON.stringify(event)}\n` : renderEvent(event));
      }
    } catch (error) {
      if (ports.interrupted.aborted) return;
      const isConnectionLost = error instanceof CliError ? error.exitCode === EXIT.unreachable : true;
      if (isFirstRequest) throw error;
      if (!isConnectionLost) throw explainEndOfStream(error, lastEventId);
      ports.terminal.err("The connection ended; trying again.\n");
    }
  } while (await sleepUnlessInterrupted(ports, RECONNECT_MS));
}

/** Explains a refused reconnection. The API's own hint would suggest that the credential was mistyped. */
function explainEndOfStream(error: unknown, lastEventId: number): unknown {
  if (!(error instanceof CliError) || ![401, 403].includes(error.problem?.status ?? 0)) return error;
  return new CliError(
    error.exitCode,
    `The stream of events has ended, because its access was withdrawn or has expired. ${error.message}`,
    `With a valid token or certificate, 'guacamole events --follow --after ${lastEventId}' continues it.`,
    error.problem,
  );
}

function renderEvent({ at, name, message }: EventDocument): string {
  return `${withoutControls(`${at}  ${name.padEnd(28)}  ${message}`)}\n`;
}

function parseEventId(text: string): number {
  if (!/^[0-9]{1,15}$/.test(text))
    throw new InvalidArgumentError("Must be the id of an event, a whole number.");
  return Number(text);
}
