/**
 * Sees to it that pgBackRest's stanza exists for the cluster's present data. Each member looks once, and again when the stanza, the data or
 * its role changes, or while something is wrong. The decisions are `decideStanza`'s.
 */
import { messageOf } from "../../base/message-of.ts";
import { shortened } from "../../base/shortened.ts";
import type { HostTool, PgBackRest, StanzaStatus, StanzaStep } from "../../cluster/backup/backup-tool.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import {
  decideStanza,
  neededStanza,
  notedStanza,
  remembersStanzas,
} from "../../decision/backup/decide-stanza.ts";
import { type Askable, ask } from "../../supervisor/socket/ask.ts";
import { RequestRefused } from "../../supervisor/socket/refused.ts";
import { type OwnMember, propose, servesWrites } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface StanzaLoopOptions extends OwnMember {
  readonly supervisor: Askable;
  /** Null: the host's file names none. */
  readonly backupTool: HostTool | null;
}

interface Task {
  readonly tool: PgBackRest;
  readonly system: string;
  readonly isInCharge: boolean;
  /** A stanza that was seen during an upgrade of guacamole is noted at its end, or a later look would take it for one that never existed. */
  readonly isRemembered: boolean;
}

const DEADLINE_MS = 5_000;
/** A look costs a process, and requests to a storage that may charge for each. */
const [FIRST_RETRY_MS, RETRY_MS_MAX] = [1_000, 30_000];

export class StanzaLoop extends LoopBase<StanzaLoopOptions> implements SideLoop {
  readonly name = "stanza";
  readonly atStop = "leave";
  /** `key` is that of the task which it is about. */
  #last: { readonly key: string; readonly status: StanzaStatus | null } | null = null;
  #retryMs = 0;

  reports(): { readonly stanza: StanzaStatus | null } {
    const task = this.#task();
    if (task === null) return { stanza: null };
    const isCurrent = this.#last?.key === JSON.stringify(task);
    return {
      stanza: isCurrent ? (this.#last?.status ?? null) : { name: task.tool.stanza, state: "pending" },
    };
  }

  /** A member that waits looks again when the one in charge has noted the stanza. */
  wakesOn(): string {
    const task = this.#task();
    const { state } = this.options.consensus;
    return task === null ? "" : JSON.stringify([task, notedStanza(state, task.tool.stanza)]);
  }

  async turn(): Promise<Pause> {
    const task = this.#task();
    const key = JSON.stringify(task);
    const rest = { until: () => JSON.stringify(this.#task()) !== key };
    const before = this.#last?.key === key ? this.#last.status : null;
    if (task === null || before?.state === "ready") return rest;
    const found = await this.#settle(task).catch(failure);
    // `status` says of an older supervisor how it is replaced. Nothing is known of the stanza meanwhile.
    if (found === null) {
      this.#last = { key, status: null };
      return RETRY_MS_MAX;
    }
    const status: StanzaStatus = { name: task.tool.stanza, ...found };
    if (status.problem !== undefined && status.problem !== before?.problem)
      this.options.log.warn("stanza.unusable", { stanza: status.name, problem: status.problem });
    this.#last = { key, status };
    this.#retryMs = before === null ? FIRST_RETRY_MS : Math.min(RETRY_MS_MAX, 2 * this.#retryMs);
    return status.state === "ready" ? rest : this.#retryMs;
  }

  /** Null: no stanza is needed, or no server runs here with the cluster's present data. */
  #task(): Task | null {
    const { consensus, selfId, backupTool, status } = this.options;
    const { state } = consensus;
    const postgres = status()?.postgres;
    if (postgres?.kind !== "primary" && postgres?.kind !== "standby") return null;
    const tool = neededStanza(state, backupTool);
    if (tool === null || postgres.systemIdentifier !== state.systemIdentifier) return null;
    const isInCharge = servesWrites(this.options) || state.following?.headId === selfId;
    return { tool, system: postgres.systemIdentifier, isInCharge, isRemembered: remembersStanzas(state) };
  }

  async #settle(task: Task, done?: StanzaStep): Promise<Omit<StanzaStatus, "name">> {
    const { supervisor, consensus, log } = this.options;
    const { tool, system, isInCharge } = task;
    const { repositories } = await ask(supervisor, { kind: "describe-stanza", tool });
    // A state that lags may not know yet that the stanza has existed.
    const mayWrite = isInCharge && repositories.some((each) => each.system !== system);
    if (mayWrite && (await consensus.barrier(DEADLINE_MS)).kind !== "reached") return { state: "pending" };
    if (JSON.stringify(this.#task()) !== JSON.stringify(task)) return { state: "pending" };
    const decision = decideStanza({ state: consensus.state, tool, isInCharge, repositories });
    switch (decision.kind) {
      case "wait":
        return { state: "pending" };
      case "refuse":
        return { state: "unusable", reason: decision.reason, problem: decision.problem };
      case "ready": {
        if (decision.note === null) return { state: "ready" };
        const noted = await propose(
          this.options,
          { kind: "note-stanza", stanza: decision.note },
          DEADLINE_MS,
        );
        return { state: noted.kind === "applied" && noted.outcome.ok ? "ready" : "pending" };
      }
      case "run": {
        const { step } = decision;
        if (done !== undefined)
          throw new Error(`${done} succeeded, but 'pgbackrest info' does not show the stanza`);
        await ask(supervisor, { kind: "change-stanza", tool, step, system });
        log.info("stanza.changed", { stanza: tool.stanza, step });
        return this.#settle(task, step);
      }
    }
  }
}

/** Null: the supervisor does not know the question. */
function failure(error: unknown): Omit<StanzaStatus, "name"> | null {
  if (error instanceof RequestRefused && error.code === "unsupported") return null;
  return { state: "unusable", reason: "failed", problem: shortened(maskedText(messageOf(error))) };
}
