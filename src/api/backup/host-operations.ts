/** Runs work on a member's host as an operation: recorded with its author before it begins, and once for each Idempotency-Key. */
import { messageOf } from "../../base/message-of.ts";
import type { HostOperationKind } from "../../cluster/history/operation-kind.ts";
import type { Member } from "../../cluster/member.ts";
import type { Operation } from "../../cluster/state.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { lineText } from "../http/line-sentences.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf } from "../http/route-context.ts";
import {
  type ChangeRequest,
  changeRequestOf,
  PROPOSE_DEADLINE_MS,
  submit,
  wasAgreedBefore,
} from "../http/submit.ts";
import { begunBy } from "../status/cluster-routes.ts";

/** From this feature level on every member knows these operations. */
const LEVEL = 6;

/** One request for such work. */
export class HostOperation {
  readonly #ports: ApiPorts;
  readonly #kind: HostOperationKind;
  readonly #request: ChangeRequest;
  #isRecorded = false;

  constructor(ports: ApiPorts, request: Request, kind: HostOperationKind) {
    this.#ports = ports;
    this.#kind = kind;
    const route = `${kind} ${new URL(request.url).pathname}`;
    this.#request = changeRequestOf(ports, callerOf(request), route, request.headers.get("idempotency-key"));
  }

  /** Absent: the work is no operation. */
  get id(): { readonly operationId?: string } {
    return this.#isRecorded ? { operationId: this.#request.commandId } : {};
  }

  /** The operation that the same request began earlier. @throws {ApiProblem} 409 if that has failed, or is no longer stored. */
  async earlier(): Promise<Operation | null> {
    if (!(await wasAgreedBefore(this.#ports, this.#request))) return null;
    this.#isRecorded = true;
    const operation = begunBy(readSnapshot(this.#ports).state, this.#request);
    if (operation !== null && operation.status !== "failed") return operation;
    const last = operation?.log.at(-1);
    throw new ApiProblem({
      status: 409,
      code: "stale-operation",
      detail: `This request was made before, and ${last === undefined ? "its operation is no longer stored" : `failed: ${lineText(last)}`}.`,
      hint: "To run it again, use another Idempotency-Key.",
    });
  }

  /**
   * If `work` throws, the operation has failed. Otherwise the member ends it, or `finish` does.
   *
   * @param detail for the event and the operation's log, which every `viewer` reads.
   */
  async run<T>(member: Member, detail: string, work: () => Promise<T>): Promise<T> {
    await this.#record(member, detail);
    try {
      return await work();
    } catch (error) {
      await this.finish("failed", error instanceof ApiProblem ? error.parts.detail : messageOf(error));
      throw error;
    }
  }

  /** If this is not committed, the member ends the operation later. */
  async finish(status: "succeeded" | "failed", message: string): Promise<void> {
    if (!this.#isRecorded) return;
    const { newId, clock, log } = this.#ports;
    const { commandId: operationId, caller } = this.#request;
    const change = { kind: "finish-operation", operationId, status, message } as const;
    const command = { id: newId(), atMs: clock.wallMs(), by: caller.by, change };
    const result = await this.#ports.consensus()?.propose(command, PROPOSE_DEADLINE_MS);
    if (result?.kind !== "applied") log.warn("operation.not-ended", { operation: operationId });
  }

  async #record({ id: memberId, name }: Member, detail: string): Promise<void> {
    if (readSnapshot(this.#ports).state.featureLevel < LEVEL) return;
    const { commandId: operationId, caller } = this.#request;
    const [operationKind, attempt] = [this.#kind, this.#ports.newId()];
    try {
      await submit(this.#ports, this.#request, {
        kind: "begin-host-operation",
        operationId,
        operationKind,
        memberId,
        detail,
        attempt,
      });
      const committed = begunBy(readSnapshot(this.#ports).state, this.#request)?.log[0]?.fields?.["attempt"];
      if (committed !== attempt)
        throw new ApiProblem({
          status: 409,
          code: "operation-running",
          detail: "Another request with this Idempotency-Key is being carried out.",
          hint: "Repeat this one in a moment: it then gets the same answer.",
        });
      this.#isRecorded = true;
    } catch (error) {
      // A cluster without a majority needs its backups most.
      if (!(error instanceof ApiProblem && error.parts.code === "no-leader")) throw error;
      this.#ports.log.warn("operation.not-recorded", {
        kind: operationKind,
        member: name,
        by: caller.by,
        detail,
      });
    }
  }
}
