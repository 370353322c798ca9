/**
 * The command line's HTTP transport: deadlines, failover between endpoints, and the mapping of failures to
 * exit codes.
 */

import { KEEP_PROTECTIONS_HEADER } from "../../api/http/keep-protections.ts";
import type { ProblemDocument } from "../../api/http/problem.ts";
import { isTemporaryRefusal, RetryWindow } from "../../api/http/temporary-refusal.ts";
import { parseJson, parseJsonObject, TOO_DEEP_MESSAGE, TooDeepError } from "../../base/nesting.ts";
import { err, type Result } from "../../base/result.ts";
import { type HttpAnswer, type HttpFailure, type HttpRequest, http } from "../../system/http.ts";
import { isChangingRequest } from "./after-change.ts";
import { type Connection, type Target, targetName } from "./connection.ts";
import { CliError, EXIT, type ExitCode } from "./exit-code.ts";

/** Reads are answered from memory, so a member that takes longer than this is considered unresponsive. */
const READ_DEADLINE_MS = 5_000;
/** The spec can have a size of megabytes, and a busy host needs seconds to describe it. */
const SPEC_DEADLINE_MS = 20_000;
/** To list backups the member reads their storage, and waits up to 20 seconds for it. */
const BACKUPS_DEADLINE_MS = 30_000;
/** This is longer than the API's own deadline for a write, so that the API's answer arrives first. */
const WRITE_DEADLINE_MS = 20_000;
/** A backup of the cluster state copies the state before it sends its first byte. */
const STREAM_DEADLINE_MS = 120_000;
/**
 * How long a request is repeated while the members answer that they are starting. A member that restarts or
 * is busy recovers sooner.
 */
const STARTING_RETRY_MS_MAX = 3_000;
/** The limit on a response's size, which is many times the size of the largest spec. */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;

export interface WriteOptions {
  readonly idempotencyKey?: string | undefined;
  /** The ETag of the version on which the change is based. */
  readonly ifMatch?: string | undefined;
  /** The reason, for the history and the audit trail. If absent, the connection's reason is used. */
  readonly reason?: string | undefined;
  readonly deadlineMs?: number | undefined;
  /**
   * If true, the member refuses a change with harmful consequences, so that the user can be asked first (see
   * `KEEP_PROTECTIONS_HEADER`).
   */
  readonly keepsProtections?: boolean;
  /** The consequences that the user has confirmed, which are not printed again with the answer's notices. */
  readonly confirmedText?: string | undefined;
}

/**
 * Sends each request, with a deadline, to the first endpoint that answers. Commands use this class through
 * `Client`.
 */
export class ApiClient {
  readonly #connection: Connection;
  readonly #onChange: (() => void) | undefined;
  readonly #onNotice: ((sentences: string) => void) | undefined;

  /**
   * @param onChange called after each request that has changed something.
   * @param onNotice called with the consequences of a change whose answer has no field for them.
   */
  constructor(connection: Connection, onChange?: () => void, onNotice?: (sentences: string) => void) {
    this.#onNotice = onNotice;
    this.#connection = connection;
    this.#onChange = onChange;
  }

  /**
   * @param waitMs how long the member may hold the request while a change is pending.
   * @throws {CliError}
   */
  async get<T>(path: string, deadlineMs = readDeadlineOf(path), waitMs = 0): Promise<T> {
    const headers = waitMs === 0 ? {} : { "x-wait-ms": String(waitMs) };
    return readAnswer<T>(await this.#send("GET", path, { deadlineMs: deadlineMs + waitMs, headers }));
  }

  /** @throws {CliError} */
  post<T>(path: string, body: unknown, options: WriteOptions = {}): Promise<T> {
    return this.#sendWriteRequest("POST", path, body, options);
  }

  /** @throws {CliError} */
  put<T>(path: string, body: unknown, options: WriteOptions = {}): Promise<T> {
    return this.#sendWriteRequest("PUT", path, body, options);
  }

  /** @throws {CliError} */
  patch<T>(path: string, body: unknown, options: WriteOptions = {}): Promise<T> {
    return this.#sendWriteRequest("PATCH", path, body, options);
  }

  /** @throws {CliError} */
  delete<T>(path: string, options: WriteOptions = {}): Promise<T> {
    return this.#sendWriteRequest("DELETE", path, {}, options);
  }

  async #sendWriteRequest<T>(method: string, path: string, body: unknown, options: WriteOptions): Promise<T> {
    const { reason = this.#connection.reason } = options;
    const { idempotencyKey, ifMatch, deadlineMs = WRITE_DEADLINE_MS } = options;
    const answer = await this.#send(method, path, {
      deadlineMs,
      body: JSON.stringify(body),
      headers: {
        ...(idempotencyKey === undefined ? {} : { "idempotency-key": idempotencyKey }),
        ...(ifMatch === undefined ? {} : { "if-match": ifMatch }),
        ...(options.keepsProtections === true ? { [KEEP_PROTECTIONS_HEADER]: "true" } : {}),
        ...(reason === undefined ? {} : { "x-reason": encodeURIComponent(reason) }),
      },
      isRepeatable: idempotencyKey !== undefined,
    });
    const decodeEscape = (_all: string, code: string) => String.fromCharCode(Number.parseInt(code, 16));
    const notice = (answer.headers.get("x-notice") ?? "")
      .replace(/\\u([0-9a-f]{4})/g, decodeEscape)
      .replace(options.confirmedText ?? "", "")
      .trim();
    if (notice !== "") this.#onNotice?.(notice);
    return readAnswer<T>(answer);
  }

  /**
   * Opens a streamed response, such as a file or Server-Sent Events. Only the start of the response has a
   * deadline.
   * @throws {CliError}
   */
  async stream(
    path: string,
    signal: AbortSignal,
    requestHeaders: OutgoingRequest["headers"] = {},
  ): Promise<{ readonly body: ReadableStream<Uint8Array>; readonly headers: Headers }> {
    const request = {
      deadlineMs: STREAM_DEADLINE_MS,
      signal,
      headers: requestHeaders,
      reads: "stream",
    } as const;
    const { stream, headers } = await this.#send("GET", path, request);
    if (stream === undefined) throw new CliError(EXIT.failed, "the answer has no body");
    return { body: stream, headers };
  }

  async #send(
    method: string,
    path: string,
    request: OutgoingRequest,
    retryTimer = new RetryWindow(STARTING_RETRY_MS_MAX),
  ): Promise<HttpAnswer> {
    const failures: string[] = [];
    let isAllUntrusted = true;
    let startingError: CliError | null = null;
    let mayHaveArrived = false;
    for (const target of this.#connection.targets) {
      const answer = failIfRedirected(await this.#sendTo(target, method, path, request));
      if (!answer.ok) {
        const { kind, cause, why } = answer.error;
        request.signal?.throwIfAborted();
        failures.push(`${targetName(target)}: ${why.replace(cause, explainFailure(answer.error))}`);
        isAllUntrusted &&= kind === "untrusted";
        mayHaveArrived ||= kind !== "untrusted" && kind !== "unreached" && method !== "GET";
        // A write that may have arrived is sent to the next endpoint only if its Idempotency-Key makes the
        // repetition harmless.
        if (mayHaveArrived && request.isRepeatable !== true) break;
        continue;
      }
      if (answer.value.isOk) {
        if (isChangingRequest(method, path)) this.#onChange?.();
        return answer.value;
      }
      const problem = explainProblem(answer.value);
      if (problem.problem?.isPartlyDone === true) this.#onChange?.();
      const isUnavailable = problem.exitCode === EXIT.unreachable && !isTemporaryRefusal(answer.value);
      // This member may refuse the request only because an earlier endpoint has already carried it out, and
      // without a leader it cannot know what that endpoint did. In both cases the result is unknown.
      if (mayHaveArrived && (problem.exitCode === EXIT.refused || isUnavailable)) {
        failures.push(`${targetName(target)}: ${problem.message}`);
        break;
      }
      if (!isTemporaryRefusal(answer.value)) throw problem;
      startingError ??= problem;
    }
    if (mayHaveArrived) {
      throw new CliError(
        EXIT.unknown,
        `The result is unknown (${failures.join("; ")}).`,
        "It may have happened, or may still happen. Check 'guacamole status' and 'guacamole operation list' before you repeat it.",
      );
    }
    if (startingError !== null) {
      const shouldGiveUp = request.signal?.aborted === true || !(await retryTimer.wait());
      if (shouldGiveUp) throw startingError;
      return this.#send(method, path, request, retryTimer);
    }
    throw new CliError(
      EXIT.unreachable,
      `No member answers (${failures.join("; ")}).`,
      isAllUntrusted
        ? "Name the CA that signed it with --ca FILE or GUACAMOLE_CA. For the cluster's own CA, 'guacamole certificates ca' on a member prints it."
        : unreachableHint(this.#connection),
    );
  }

  #sendTo(
    target: Target,
    method: string,
    path: string,
    request: OutgoingRequest,
  ): Promise<Result<HttpAnswer, HttpFailure>> {
    const { token } = this.#connection;
    const headers = { ...request.headers, ...(token === null ? {} : { authorization: `Bearer ${token}` }) };
    const common = {
      reads: RESPONSE_BYTES_MAX,
      ...request,
      method,
      headers,
      reusesConnection: true,
    } as const;
    if (target.kind === "unix")
      return http({ ...common, url: `http://localhost${path}`, route: { unixSocket: target.path } });
    const tls = { ...(target.caPem === null ? {} : { ca: target.caPem }), ...target.shown };
    return http({ ...common, url: `${target.origin}${path}`, route: "environment", tls });
  }
}

interface OutgoingRequest extends Pick<HttpRequest, "deadlineMs" | "body" | "headers" | "signal" | "reads"> {
  readonly isRepeatable?: boolean;
}

/**
 * Turns a redirect into a failure. Members never redirect, so something else has answered, and it may have
 * passed the request on.
 */
function failIfRedirected(answer: Result<HttpAnswer, HttpFailure>): Result<HttpAnswer, HttpFailure> {
  if (!answer.ok || answer.value.status < 300 || answer.value.status >= 400) return answer;
  const cause = `HTTP ${answer.value.status}, and redirects are not followed`;
  return err({ kind: "broken", cause, why: cause });
}

function explainProblem({ status, text }: HttpAnswer): CliError {
  const document = parseJsonObject<ProblemDocument>(text);
  const problem = document !== null && "code" in document && "detail" in document ? document : null;
  const exitCode = exitCodeOf(status);
  // The runtime rejects a request that is far too large with status 413, and without a problem document.
  if (problem === null && status === 413)
    return new CliError(exitCode, "The request is too large for a member (HTTP 413); nothing was changed.");
  if (problem === null)
    return new CliError(exitCode, `Something other than guacamole answered, with HTTP status ${status}.`);
  return new CliError(exitCode, problem.detail, problem.hint ?? null, problem, otherErrorsOf(problem));
}

/** The maximum number of further errors that are printed, so that they fit on a terminal. */
const ERRORS_SHOWN_MAX = 20;

/**
 * Returns one line for each validation error after the first. The problem's message has only the first error
 * and the number of the others, but correcting a file takes all of them.
 */
function otherErrorsOf({ errors = [] }: ProblemDocument): readonly string[] {
  const others = errors.slice(1).map(({ field, message }) => `${field}: ${message}`);
  const hiddenCount = others.length - ERRORS_SHOWN_MAX;
  return [
    ...others.slice(0, ERRORS_SHOWN_MAX),
    ...(hiddenCount > 0 ? [`and ${hiddenCount} more: --output json`] : []),
  ];
}

/** Parses the JSON of a response. @throws {CliError} if the response is not JSON, or is nested too deeply. */
function readAnswer<T>({ text }: HttpAnswer): T {
  try {
    return parseJson(text) as T;
  } catch (error) {
    const why = error instanceof TooDeepError ? TOO_DEEP_MESSAGE : "is not JSON";
    throw new CliError(EXIT.failed, `The answer ${why}.`, "Is this the address of guacamole's API?");
  }
}

function exitCodeOf(status: number): ExitCode {
  if (status === 504) return EXIT.unknown;
  if (status === 503) return EXIT.unreachable;
  return status >= 500 ? EXIT.failed : EXIT.refused;
}

function explainFailure({ kind, cause }: HttpFailure): string {
  if (cause === "EACCES") return "permission denied";
  if (kind === "untrusted") return `its certificate is not trusted (${cause})`;
  return kind === "unreached" && cause !== "ENOTFOUND" ? "nothing answers there" : cause;
}

function unreachableHint({ targets }: Connection): string {
  if (targets[0]?.kind === "https") return "Check the address, and that guacamole is running there.";
  return "Does guacamole run on this host? Only root and the user that runs guacamole can open its socket: use sudo. From elsewhere, use --endpoint HOST:PORT with --token. For another socket, use --socket PATH or --config FILE.";
}

function readDeadlineOf(path: string): number {
  if (path === "/v1/backups") return BACKUPS_DEADLINE_MS;
  return path.startsWith("/v1/spec") ? SPEC_DEADLINE_MS : READ_DEADLINE_MS;
}
