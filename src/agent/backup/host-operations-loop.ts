/** Records the progress and the end of this host's backups and restores, and passes cancellations on. It sleeps while none runs. */

import { assert } from "../../base/assert.ts";
import { toolInUse } from "../../cluster/backup/archive-setting.ts";
import { type BackupTool, type HostTool, toolFields } from "../../cluster/backup/backup-tool.ts";
import { isHostOperation } from "../../cluster/history/operation-kind.ts";
import type { Operation } from "../../cluster/state.ts";
import { followHostOperation, type HostOperationView } from "../../decision/backup/follow-host-operation.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import { type OwnMember, propose } from "../own-member.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";

export interface HostOperationsLoopOptions extends OwnMember {
  readonly supervisor: SupervisorPort;
  /** Null: the host's file names none. */
  readonly backupTool: HostTool | null;
}

const TURN_MS = 500;
const IDLE_MS = 3_600_000;
const DEADLINE_MS = 5_000;

export class HostOperationsLoop extends LoopBase<HostOperationsLoopOptions> implements SideLoop {
  readonly name = "host-operations";
  readonly needsPostgres = true;
  readonly reports = () => ({ backupTool: this.#tool()?.kind ?? ("none" as const) });
  /** By the id of a running operation. */
  readonly #times = new Map<string, { readonly seenAtMs: number; toldAtMs: number }>();
  /** Cancelled operations that have ended, and whose work the supervisor was told to stop. */
  readonly #stopped = new Set<string>();

  wakesOn(): string {
    return `${this.#running().at(-1)?.id} ${this.#cancelled().at(-1)?.id}`;
  }

  #tool(): BackupTool | null {
    return toolInUse(this.options.backupTool, this.options.consensus.state.spec);
  }

  #running(): readonly Operation[] {
    const { consensus, selfId } = this.options;
    return consensus.state.operations.filter(
      ({ kind, status, memberId }) => status === "running" && memberId === selfId && isHostOperation(kind),
    );
  }

  /** Also those that the leader has ended since, because this member was away: its supervisor may still be at work. */
  #cancelled(): readonly Operation[] {
    const { consensus, selfId } = this.options;
    return consensus.state.operations.filter(
      ({ id, memberId, cancelledBy }) =>
        cancelledBy !== undefined && memberId === selfId && !this.#stopped.has(id),
    );
  }

  /** While the operation runs it is said at each turn: the request for the work may still be on its way. */
  async #cancel({ id, status }: Operation): Promise<void> {
    const answer = await this.options.supervisor.request({ kind: "cancel-work", operationId: id });
    if (status !== "running") this.#stopped.add(id);
    if (!answer.ok) throw new Error(answer.message);
  }

  async turn(): Promise<number> {
    for (const operation of this.#cancelled()) await this.driver.guard(this.#cancel(operation));
    const running = this.#running();
    for (const id of this.#times.keys()) if (!running.some((each) => each.id === id)) this.#times.delete(id);
    for (const operation of running) await this.driver.guard(this.#follow(operation));
    return running.length + this.#cancelled().length === 0 ? IDLE_MS : TURN_MS;
  }

  async #follow(operation: Operation): Promise<void> {
    const { consensus, clock } = this.options;
    const nowMs = clock.nowMs();
    const times = this.#times.get(operation.id) ?? { seenAtMs: nowMs, toldAtMs: nowMs };
    this.#times.set(operation.id, times);
    const change = followHostOperation({
      ...(await this.#reportsOf(operation)),
      operation,
      reign: consensus.state.reign,
      featureLevel: consensus.state.featureLevel,
      seenForMs: nowMs - times.seenAtMs,
      silentForMs: nowMs - times.toldAtMs,
    });
    if (change === null) return;
    times.toldAtMs = nowMs;
    const result = await propose(this.options, change, DEADLINE_MS);
    if (result.kind !== "applied") throw new Error(result.reason);
  }

  async #reportsOf({
    kind,
  }: Operation): Promise<Pick<HostOperationView, "backups" | "restore" | "rehearsal" | "lookBack">> {
    const [{ supervisor }, tool] = [this.options, this.#tool()];
    const none = { backups: null, restore: null, rehearsal: null };
    assert(isHostOperation(kind), "only work on a host is followed here");
    if (kind === "backup") {
      if (tool === null) return none;
      const { backups } = await ask(supervisor, {
        kind: "list-backups",
        ...toolFields(tool),
        onlyProgress: true,
      });
      return { ...none, backups };
    }
    if (kind === "rehearsal")
      return { ...none, rehearsal: (await ask(supervisor, { kind: "describe-rehearsal" })).rehearsal };
    if (kind === "restore-find" || kind === "restore-open")
      return { ...none, lookBack: (await ask(supervisor, { kind: "describe-look-back" })).report };
    kind satisfies "restore" | "restore-adopt" | "restore-forget";
    return { ...none, restore: (await ask(supervisor, { kind: "describe-restore" })).restore };
  }
}
