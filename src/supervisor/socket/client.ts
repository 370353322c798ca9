import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { withDeadlineOr } from "../../base/within.ts";
import type { SupervisorRequester } from "./ask.ts";
import { LineFraming } from "./line-framing.ts";
import { deadlineMsOf, type MessageKind } from "./messages.ts";
import type {
  MemberNotice,
  RequestOfKind,
  SupervisorEvent,
  SupervisorReport,
  SupervisorResponse,
} from "./protocol.ts";
import { lineOf, SocketWriter } from "./socket-writer.ts";

export interface ConnectSupervisorOptions {
  readonly socketPath: string;
  readonly clock: Clock;
}

/** Connects a member to its supervisor. Returns an error if no supervisor answers on the socket. */
export async function connectSupervisor(
  options: ConnectSupervisorOptions,
): Promise<Result<SupervisorClient, string>> {
  const client = new SupervisorClient(options.clock);
  const connected = await client.connect(options.socketPath);
  return connected.ok ? ok(client) : connected;
}

function reuseUnchangedFields(report: SupervisorReport, before: SupervisorReport): SupervisorReport {
  const parts = Object.entries(report).map(([field, part]) => {
    const previousPart = before[field as keyof SupervisorReport];
    return [field, Bun.deepEquals(part, previousPart) ? previousPart : part];
  });
  return Object.fromEntries(parts) as SupervisorReport;
}

/**
 * A connection to a supervisor. When the connection closes, all pending requests reject, and a new client is
 * needed.
 */
export class SupervisorClient implements SupervisorRequester {
  readonly #clock: Clock;
  readonly #framing = new LineFraming();
  readonly #writer = new SocketWriter();
  readonly #pendingRequests = new Map<number, PromiseWithResolvers<SupervisorResponse>>();
  readonly #eventListeners = new Set<(event: SupervisorEvent) => void>();
  readonly #disconnectListeners = new Set<() => void>();
  #socket: Bun.Socket<undefined> | null = null;
  #nextId = 1;
  #lastNotice: { readonly health: MemberNotice["health"]; readonly line: Uint8Array } | null = null;
  /**
   * The last complete report that `look` has received, and the revision by which the supervisor identifies
   * that report.
   */
  #lastReport: { readonly report: SupervisorReport; readonly revision: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isConnected(): boolean {
    return this.#socket !== null;
  }

  async connect(socketPath: string): Promise<Result<void, string>> {
    try {
      this.#socket = await Bun.connect({
        unix: socketPath,
        socket: {
          data: (socket, chunk) => {
            try {
              for (const line of this.#framing.push(chunk)) this.#handleLine(line);
            } catch {
              // Invalid data makes the connection useless. Closing the connection rejects all pending
              // requests.
              socket.end();
            }
          },
          drain: (socket) => this.#writer.flush(socket),
          close: () => this.#handleDisconnect(),
          error: () => this.#handleDisconnect(),
        },
      });
      return ok(undefined);
    } catch (error) {
      return err(`no supervisor answers on ${socketPath}: ${messageOf(error)}`);
    }
  }

  async request<Kind extends MessageKind>(request: RequestOfKind<Kind>): Promise<SupervisorResponse<Kind>> {
    if (this.#socket === null) throw new Error("the supervisor is not connected");
    const deadlineMs = deadlineMsOf(request);
    const id = this.#nextId++;
    const answer = Promise.withResolvers<SupervisorResponse>();
    this.#pendingRequests.set(id, answer);
    this.#writer.send(this.#socket, { id, request });
    try {
      const response = await withDeadlineOr(answer.promise, deadlineMs, this.#clock, () => {
        throw new Error(`the supervisor did not answer '${request.kind}' within ${deadlineMs / 1_000} s`);
      });
      return response as SupervisorResponse<Kind>;
    } finally {
      this.#pendingRequests.delete(id);
    }
  }

  /**
   * Requests the supervisor's report without any optional parts. If the report is unchanged since the last
   * call, only its volatile fields are transferred. Unchanged parts keep their object identity.
   */
  async look(): Promise<SupervisorResponse<"look">> {
    const previous = this.#lastReport;
    const response = await this.request({ kind: "look", since: previous?.revision ?? 0 });
    if (!response.ok) return response;
    if (response.isUnchanged === true) return { ok: true, look: { ...previous?.report, ...response.look } };
    const report = previous === null ? response.look : reuseUnchangedFields(response.look, previous.report);
    this.#lastReport = { report, revision: response.revision ?? 0 };
    return { ok: true, look: report };
  }

  /** Sends a notice, which gets no response. A notice that is sent repeatedly is serialized only once. */
  sendNotice({ health }: MemberNotice): void {
    if (this.#socket === null) return;
    if (this.#lastNotice?.health !== health) this.#lastNotice = { health, line: lineOf({ health }) };
    this.#writer.sendLine(this.#socket, this.#lastNotice.line);
  }

  /** Registers a listener for the supervisor's events. @returns a function that removes the listener. */
  onEvent(listener: (event: SupervisorEvent) => void): () => void {
    this.#eventListeners.add(listener);
    return () => this.#eventListeners.delete(listener);
  }

  /**
   * Registers a listener that is called once, when the supervisor exits or the connection is lost.
   * @returns a function that removes the listener.
   */
  onDisconnect(listener: () => void): () => void {
    this.#disconnectListeners.add(listener);
    return () => this.#disconnectListeners.delete(listener);
  }

  close(): void {
    this.#disconnectListeners.clear();
    this.#socket?.end();
    this.#handleDisconnect();
  }

  #handleLine(line: string): void {
    // The line is complete, and guacamole's own supervisor wrote it, so its form is trusted.
    const message = parseJson(line) as
      | { readonly id: number; readonly response: SupervisorResponse }
      | { readonly event: SupervisorEvent };
    if ("event" in message) for (const listener of this.#eventListeners) listener(message.event);
    else this.#pendingRequests.get(message.id)?.resolve(message.response);
  }

  #handleDisconnect(): void {
    if (this.#socket === null) return;
    this.#socket = null;
    for (const answer of this.#pendingRequests.values())
      answer.reject(new Error("the connection to the supervisor ended"));
    for (const listener of this.#disconnectListeners) listener();
  }
}
