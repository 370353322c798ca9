import { isAway, Patience } from "../../api/http/away.ts";
import type { ProblemDocument } from "../../api/http/problem.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson, TOO_DEEP, TooDeepError } from "../../base/nesting.ts";
import { isChange } from "./after-change.ts";
import { type Connection, type Target, targetName } from "./connection.ts";
import { CliError, EXIT, type ExitCode } from "./exit-code.ts";

/** Reads are answered from memory, so a longer silence means that nothing answers. */
const READ_DEADLINE_MS = 5_000;
/** The whole spec can have megabytes, which take a busy host seconds to describe. */
const SPEC_DEADLINE_MS = 20_000;
/** Longer than the API's own deadline for a write, so that its answer arrives. */
const WRITE_DEADLINE_MS = 20_000;
/** How long every member may be away. One that restarts, or is busy, is back sooner. */
const AWAY_MS = 3_000;

export interface WriteOptions {
  readonly idempotencyKey?: string | undefined;
  /** The ETag of the version that the change is made for. */
  readonly ifMatch?: string | undefined;
  /** The reason, for the history and the audit trail. Absent: the connection's. */
  readonly reason?: string | undefined;
  readonly deadlineMs?: number | undefined;
}

/** Sends requests to the first endpoint that answers, each with a deadline. Commands use it through `Client`. */
export class ApiClient {
  readonly #connection: Connection;
  readonly #onChange: (() => void) | undefined;

  /** @param onChange called after each request that has changed something. */
  constructor(connection: Connection, onChange?: () => void) {
    this.#connection = connection;
    this.#onChange = onChange;
  }

  /** @throws {CliError} */
  async get<T>(
    path: string,
    deadlineMs = path.startsWith("/v1/spec") ? SPEC_DEADLINE_MS : READ_DEADLINE_MS,
  ): Promise<T> {
    const response = await this.#send("GET", path, { deadlineMs });
    return readAnswer<T>(response);
  }

  /** @throws {CliError} */
  post<T>(path: string, body: unknown, options: WriteOptions = {}): Promise<T> {
    return this.#write("POST", path, body, options);
  }

  /** @throws {CliError} */
  put<T>(path: string, body: unknown, options: WriteOptions = {}): Promise<T> {
    return this.#write("PUT", path, body, options);
  }

  /** @throws {CliError} */
  patch<T>(path: string, body: unknown, options: WriteOptions = {}): Promise<T> {
    return this.#write("PATCH", path, body, options);
  }

  /** @throws {CliError} */
  delete<T>(path: string, options: WriteOptions = {}): Promise<T> {
    return this.#write("DELETE", path, {}, options);
  }

  async #write<T>(method: string, path: string, body: unknown, options: WriteOptions): Promise<T> {
    const { reason = this.#connection.reason } = options;
    const { idempotencyKey, ifMatch, deadlineMs = WRITE_DEADLINE_MS } = options;
    const response = await this.#send(method, path, {
      deadlineMs,
      body: JSON.stringify(body),
      headers: {
        "content-type": "application/json",
        ...(idempotencyKey === undefined ? {} : { "idempotency-key": idempotencyKey }),
        ...(ifMatch === undefined ? {} : { "if-match": ifMatch }),
        ...(reason === undefined ? {} : { "x-reason": encodeURIComponent(reason) }),
      },
      isRepeatable: idempotencyKey !== undefined,
    });
    return readAnswer<T>(response);
  }

  /** Downloads a file, without a time limit. @throws {CliError} */
  async download(
    path: string,
    signal: AbortSignal,
  ): Promise<{ readonly body: ReadableStream<Uint8Array>; readonly headers: Headers }> {
    const { body, headers } = await this.#send("GET", path, { deadlineMs: null, signal });
    if (body === null) throw new CliError(EXIT.failed, "the answer has no body");
    return { body, headers };
  }

  /**
   * Reads a stream of Server-Sent Events. The deadline only applies to the start of the answer. @throws {CliError}
   */
  async stream(
    path: string,
    lastEventId: number | null,
    signal: AbortSignal,
  ): Promise<ReadableStream<Uint8Array>> {
    const response = await this.#send("GET", path, {
      deadlineMs: null,
      signal,
      headers: {
        accept: "text/event-stream",
        ...(lastEventId === null ? {} : { "last-event-id": String(lastEventId) }),
      },
    });
    if (response.body === null) throw new CliError(EXIT.failed, "the stream of events has no body");
    return response.body;
  }

  async #send(
    method: string,
    path: string,
    request: Outgoing,
    patience = new Patience(AWAY_MS),
  ): Promise<Response> {
    const failures: string[] = [];
    let away: CliError | null = null;
    let mayHaveArrived = false;
    for (const target of this.#connection.targets) {
      try {
        const response = await this.#fetch(target, method, path, request);
        if (response.ok) {
          if (isChange(method, path)) this.#onChange?.();
          return response;
        }
        const isElsewhere = await isAway(response);
        const problem = await explainProblem(response);
        if (problem.problem?.isPartlyDone === true) this.#onChange?.();
        // This member may refuse the request just because the one before has carried it out.
        if (mayHaveArrived && problem.exitCode === EXIT.refused) {
          failures.push(`${targetName(target)}: ${problem.message}`);
          break;
        }
        if (!isElsewhere) throw problem;
        away ??= problem;
      } catch (error) {
        if (error instanceof CliError) throw error;
        if (request.signal?.aborted) throw error;
        failures.push(`${targetName(target)}: ${explainFetch(error)}`);
        const wasSent = !isNeverSent(error);
        mayHaveArrived ||= wasSent && method !== "GET";
        // A write that may have arrived is only repeated elsewhere if a repetition is harmless.
        if (mayHaveArrived && request.isRepeatable !== true) break;
      }
    }
    if (mayHaveArrived) {
      throw new CliError(
        EXIT.unknown,
        `The result is unknown (${failures.join("; ")}).`,
        "It may have happened, or may still happen. Check 'guacamole status' and 'guacamole operation list' before you repeat it.",
      );
    }
    if (away !== null) {
      const isOver = request.signal?.aborted === true || !(await patience.wait());
      if (isOver) throw away;
      return this.#send(method, path, request, patience);
    }
    throw new CliError(
      EXIT.unreachable,
      `No member answers (${failures.join("; ")}).`,
      failures.every((failure) => failure.includes(NOT_TRUSTED))
        ? "Name the CA that signed it with --ca FILE or GUACAMOLE_CA. For the cluster's own CA, 'guacamole certificates ca' on a member prints it."
        : reachHint(this.#connection),
    );
  }

  #fetch(target: Target, method: string, path: string, request: Outgoing): Promise<Response> {
    const headers = new Headers(request.headers);
    if (this.#connection.token !== null) headers.set("authorization", `Bearer ${this.#connection.token}`);
    const signals = [
      ...(request.deadlineMs === null ? [] : [AbortSignal.timeout(request.deadlineMs)]),
      ...(request.signal === undefined ? [] : [request.signal]),
    ];
    const common = {
      method,
      headers,
      signal: AbortSignal.any(signals),
      redirect: "error" as const,
      ...(request.body === undefined ? {} : { body: request.body }),
    };
    if (target.kind === "unix") return fetch(`http://localhost${path}`, { ...common, unix: target.path });
    const tls = { ...(target.caPem === null ? {} : { ca: target.caPem }), ...target.shown };
    return fetch(`${target.origin}${path}`, { ...common, tls });
  }
}

interface Outgoing {
  readonly deadlineMs: number | null;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
  readonly isRepeatable?: boolean;
}

async function explainProblem(response: Response): Promise<CliError> {
  const text = await response.text();
  const problem = readProblem(text);
  const exitCode = exitCodeOf(response.status);
  // A request that is far too large gets 413 from the runtime, without a problem document.
  if (problem === null && response.status === 413)
    return new CliError(exitCode, "The request is too large for a member (HTTP 413); nothing was changed.");
  if (problem === null)
    return new CliError(
      exitCode,
      `Something other than guacamole answered, with HTTP status ${response.status}.`,
    );
  return new CliError(exitCode, problem.detail, problem.hint ?? null, problem, otherFaults(problem));
}

/** A terminal has no room for more. */
const FAULTS_SHOWN = 20;

/** The message has the first error and the number of others. All of them are needed to correct a file. */
function otherFaults({ errors = [] }: ProblemDocument): readonly string[] {
  const others = errors.slice(1).map(({ field, message }) => `${field}: ${message}`);
  const hidden = others.length - FAULTS_SHOWN;
  return [...others.slice(0, FAULTS_SHOWN), ...(hidden > 0 ? [`and ${hidden} more: --output json`] : [])];
}

/** @throws {CliError} */
async function readAnswer<T>(response: Response): Promise<T> {
  const text = await response.text();
  try {
    return parseJson(text) as T;
  } catch (error) {
    const why = error instanceof TooDeepError ? TOO_DEEP : "is not JSON";
    throw new CliError(EXIT.failed, `The answer ${why}.`, "Is this the address of guacamole's API?");
  }
}

function readProblem(text: string): ProblemDocument | null {
  try {
    const value = parseJson(text);
    const isProblem = typeof value === "object" && value !== null && "code" in value && "detail" in value;
    return isProblem ? (value as ProblemDocument) : null;
  } catch {
    // Another program answers on this port. The caller reports that.
    return null;
  }
}

function exitCodeOf(status: number): ExitCode {
  if (status === 504) return EXIT.unknown;
  if (status === 503) return EXIT.unreachable;
  return status >= 500 ? EXIT.failed : EXIT.refused;
}

function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}

const NEVER_SENT =
  /^(ConnectionRefused|ECONNREFUSED|ENOENT|EACCES|FailedToOpenSocket|ENOTFOUND|EHOSTUNREACH|ENETUNREACH|DEPTH_ZERO.*|UNABLE_TO.*|SELF_SIGNED.*|CERT_.*|ERR_TLS.*)$/;

/** There was no connection, so nothing can have changed. */
function isNeverSent(error: unknown): boolean {
  return NEVER_SENT.test(codeOf(error));
}

const NOT_TRUSTED = "its certificate is not trusted";

function explainFetch(error: unknown): string {
  const code = codeOf(error);
  if (error instanceof Error && error.name === "TimeoutError") return "no answer in time";
  if (code === "EACCES") return "permission denied";
  if (/^(ENOENT|ECONNREFUSED|ConnectionRefused|FailedToOpenSocket)$/.test(code))
    return "nothing answers there";
  if (/^(DEPTH_ZERO|UNABLE_TO|SELF_SIGNED|CERT_|ERR_TLS)/.test(code)) return `${NOT_TRUSTED} (${code})`;
  return messageOf(error);
}

function reachHint({ targets }: Connection): string {
  if (targets[0]?.kind === "https") return "Is the address right, and does the member run?";
  return "Does guacamole run on this host? Only root and the user that runs guacamole can open its socket: use sudo. From elsewhere, use --endpoint HOST:PORT with --token. For another socket, use --socket PATH or --config FILE.";
}
