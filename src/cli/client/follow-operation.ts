/** Polls a long-running operation until it finishes, and prints its progress. */
import { nameOfOperation, resultOfOperation } from "../../api/history/operation-texts.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import { printResult, type WaitOptions } from "./client-command.ts";
import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { renderOperation, renderOperationProgress } from "./render-operation.ts";
import type { Client } from "./typed-client.ts";
import { sleepUntil } from "./wait.ts";

const POLL_MS = 250;
/**
 * How long the command keeps polling while no member is reachable. This is longer than an election or the
 * restart of a member takes.
 */
const UNREACHABLE_MS_MAX = 30_000;

/**
 * Polls an operation until it finishes, and prints its progress: on a terminal with a status line that is
 * redrawn, otherwise with one line per step. Ctrl-C stops only the output, not the operation.
 *
 * @throws {CliError} `failed` if the operation failed, `unknown` if the command stopped polling before the
 * operation finished.
 */
export async function followOperation(
  ports: CliPorts,
  client: Client,
  initial: OperationDocument,
): Promise<OperationDocument> {
  using progress = createProgress(ports);
  let operation = initial;
  let unreachableSinceMs: number | null = null;
  let nextReadAtMs = ports.clock.nowMs();
  while (true) {
    progress.show(operation);
    if (operation.status !== "running") break;
    if (!(await sleepUntil(ports, nextReadAtMs))) throw stoppedFollowingError(operation, "interrupted");
    nextReadAtMs = ports.clock.nowMs() + POLL_MS;
    try {
      operation = await client.get("/v1/operations/:id", { params: { id: operation.id }, waitMs: POLL_MS });
      unreachableSinceMs = null;
    } catch (error) {
      if (!(error instanceof CliError) || error.exitCode !== EXIT.unreachable) throw error;
      unreachableSinceMs ??= ports.clock.nowMs();
      if (ports.clock.nowMs() - unreachableSinceMs > UNREACHABLE_MS_MAX)
        throw stoppedFollowingError(operation, error.message);
    }
  }
  if (operation.status === "failed") {
    const lastMessage = operation.log.at(-1)?.message ?? operation.phase;
    throw new CliError(
      EXIT.failed,
      `The ${nameOfOperation(operation)} failed: ${lastMessage}`,
      `'guacamole operation show ${operation.id}' has its log.`,
    );
  }
  return operation;
}

/** Follows an operation unless `--no-wait` was given, and prints its result. */
export async function followAndPrintOperation(
  ports: CliPorts,
  client: Client,
  started: OperationDocument,
  options: WaitOptions,
): Promise<void> {
  if (!options.wait) return printResult(ports, options.output, started, renderOperation);
  const finished = await followOperation(ports, client, started);
  // Only the answer that starts an operation reports its impact (`price`), so the field is copied from that
  // answer.
  printResult(
    ports,
    options.output,
    { ...finished, price: started.price },
    () => `${resultOfOperation(finished)}\n`,
  );
}

function stoppedFollowingError(operation: OperationDocument, reason: string): CliError {
  return new CliError(
    EXIT.unknown,
    `The ${nameOfOperation(operation)} continues, but this command no longer follows it (${reason}).`,
    `'guacamole operation show ${operation.id}' shows the result.`,
  );
}

const SPINNER = ["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "⠇", "⠏"] as const;
const CLEAR_LINE = "\r\u001b[K";

function createProgress({ terminal }: CliPorts): Disposable & { show(operation: OperationDocument): void } {
  const printedKeys = new Set<string>();
  let frame = 0;
  let lastLine = "";
  const showLog = ({ log }: OperationDocument) => {
    // A full log drops its oldest line for each new one, so a line is identified by its time, and by its place
    // among the lines of that time.
    const newLines = log
      .map(({ at, message }, index) => ({
        message,
        key: `${at} ${index - log.findIndex((each) => each.at === at)}`,
      }))
      .filter(({ key }) => !printedKeys.has(key));
    for (const { message, key } of newLines) {
      terminal.err(`${message}\n`);
      printedKeys.add(key);
    }
    return newLines.length > 0;
  };
  if (terminal.isInteractive) {
    return {
      show(operation) {
        terminal.err(CLEAR_LINE);
        showLog(operation);
        if (operation.status !== "running") return;
        frame += 1;
        terminal.err(`${SPINNER[frame % SPINNER.length] ?? ""} ${renderOperationProgress(operation)}`);
      },
      [Symbol.dispose]: () => terminal.err(CLEAR_LINE),
    };
  }
  return {
    show(operation) {
      // A new line in the operation's log is more precise than the phase, so the phase is printed only if the
      // log has no new line.
      const hasNewLines = showLog(operation);
      const line = operation.status === "running" ? operation.phase : lastLine;
      if (line !== lastLine && !hasNewLines) terminal.err(`${line}\n`);
      lastLine = line;
    },
    [Symbol.dispose]() {
      // Without a terminal there is no status line to clear.
    },
  };
}
