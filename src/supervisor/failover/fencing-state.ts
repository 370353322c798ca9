import { existsSync, readFileSync } from "node:fs";
import { EPOCH_ZERO, type Epoch, type TimelineId } from "../../base/ids.ts";
import { parseJson } from "../../base/nesting.ts";
import type { TimelineEpoch } from "../../cluster/failover/timelines.ts";
import { receivesWal } from "../../cluster/managed-settings.ts";
import type { FencingState } from "../../cluster/observation.ts";
import { reserveRoom, writeReserved } from "../../disk/durable-file.ts";
import type { SupervisorErrorCode, SupervisorRequest } from "../socket/protocol.ts";

/**
 * The supervisor's pledges, and the rules that follow from them. A pledge is on disk before anybody learns of it, and is never
 * withdrawn (F3).
 */
export interface Refusal {
  readonly code: SupervisorErrorCode;
  readonly message: string;
}

export const INITIAL_FENCING_STATE: FencingState = {
  newestEpoch: EPOCH_ZERO,
  pledgedEpoch: EPOCH_ZERO,
  walEpoch: EPOCH_ZERO,
  timelines: [],
};

/** Refuses requests of an epoch that has a successor. */
export function refuseStale(state: FencingState, epoch: Epoch): Refusal | null {
  if (epoch >= state.newestEpoch) return null;
  return {
    code: "stale-epoch",
    message: `the request is for a primary that has been replaced (epoch ${epoch}; this member knows epoch ${state.newestEpoch})`,
  };
}

/** After a pledge, no WAL of that epoch is received, and no server is promoted in it. */
export function refusePledged(state: FencingState, epoch: Epoch): Refusal | null {
  const stale = refuseStale(state, epoch);
  if (stale !== null) return stale;
  if (epoch > state.pledgedEpoch) return null;
  return {
    code: "pledged",
    message: `the request is for a primary that this member has fenced (epoch ${state.pledgedEpoch} or older)`,
  };
}

/** After this supervisor has heard of an epoch. */
export function withNewest(state: FencingState, epoch: Epoch): FencingState {
  return { ...state, newestEpoch: later(state.newestEpoch, epoch) };
}

/** After the settings of an epoch were taken. */
export function withSettings(
  state: FencingState,
  request: Pick<SupervisorRequest<"configure">, "epoch" | "timelines" | "settings" | "promotes">,
): FencingState {
  if (receivesWal(request.settings)) return withWal(state, request);
  // The promotion notes its epoch in the same request, and until then the pledge keeps out all that is known here.
  const isNotedNext = request.promotes !== undefined && state.pledgedEpoch >= state.newestEpoch;
  return isNotedNext ? state : withNewest(state, request.epoch);
}

/**
 * Whether new settings are used before they are synced. Those that a power cut may bring back are pledged away, so they let no WAL in. A
 * promotion syncs their directory first, so no primary gets them back.
 */
export function maySyncLater(state: FencingState, keptEpoch: Epoch | undefined, epoch: Epoch): boolean {
  return keptEpoch !== undefined && keptEpoch <= state.pledgedEpoch && epoch > state.pledgedEpoch;
}

/** After a pledge for `epoch` and all older ones. */
export function withPledge(state: FencingState, epoch: Epoch): FencingState {
  return { ...withNewest(state, epoch), pledgedEpoch: later(state.pledgedEpoch, epoch) };
}

/** Before WAL of an epoch is received: the epoch, and which epochs wrote its earlier timelines. */
export function withWal(
  state: FencingState,
  reign: { readonly epoch: Epoch; readonly timelines: readonly TimelineEpoch[] },
): FencingState {
  if (reign.epoch < state.walEpoch) return withNewest(state, reign.epoch);
  return { ...withNewest(state, reign.epoch), walEpoch: reign.epoch, timelines: reign.timelines };
}

/** After a clone has taken the place of the data. @param notedId what the Raft log knows as this member's directory. */
export function withNewData(state: FencingState, dataId: string, notedId?: string): FencingState {
  const ids = [...(state.formerDataIds ?? []), state.dataId, notedId].filter((id) => id !== undefined);
  const formerDataIds = [...new Set(ids.reverse())].slice(0, FORMER_IDS_MAX).reverse();
  return { ...state, dataId, ...(formerDataIds.length === 0 ? {} : { formerDataIds }) };
}

/** The Raft log notes a new directory as soon as it streams, so few clones come in between. */
const FORMER_IDS_MAX = 4;

function later(a: Epoch, b: Epoch): Epoch {
  return a > b ? a : b;
}

/** The pledges on disk and in memory. */
export class FencingStore {
  readonly #file: string;
  #state: FencingState;

  /** @throws {Error} if the file is damaged: without its pledges a supervisor must not act. */
  constructor(file: string) {
    this.#file = file;
    this.#state = existsSync(file)
      ? parseFencingState(readFileSync(file, "utf8"), file)
      : INITIAL_FENCING_STATE;
    this.#reserve();
  }

  get current(): FencingState {
    return this.#state;
  }

  /** On return the pledges survive every crash. */
  keep(state: FencingState): void {
    if (JSON.stringify(state) === JSON.stringify(this.#state)) return;
    writeReserved(this.#file, `${JSON.stringify(state)}\n`, 0o600);
    this.#state = state;
    this.#reserve();
  }

  /** A pledge must be possible on a full disk too: a failover may wait for this member. */
  #reserve(): void {
    reserveRoom(this.#file, JSON.stringify(this.#state).length, 0o600);
  }
}

/** @throws {Error} with the name of the file. */
export function parseFencingState(text: string, file: string): FencingState {
  const damaged = new Error(
    `${file} is damaged. It holds this member's fencing state, so guacamole cannot manage PostgreSQL without it. ` +
      "Restore it, or remove the data directory and the file, and let the member be cloned again",
  );
  let value: unknown;
  try {
    value = parseJson(text);
  } catch {
    throw damaged;
  }
  if (typeof value !== "object" || value === null) throw damaged;
  if (!("newestEpoch" in value) || !("pledgedEpoch" in value)) throw damaged;
  if (!("walEpoch" in value) || !("timelines" in value)) throw damaged;
  const { newestEpoch, pledgedEpoch, walEpoch, timelines } = value;
  if (!isEpoch(newestEpoch) || !isEpoch(pledgedEpoch) || !isEpoch(walEpoch)) throw damaged;
  if (!Array.isArray(timelines) || !timelines.every(isTimelineEpoch)) throw damaged;
  const { dataId, formerDataIds } = value as Pick<FencingState, "dataId" | "formerDataIds">;
  if (dataId !== undefined && typeof dataId !== "string") throw damaged;
  if (formerDataIds !== undefined && !Array.isArray(formerDataIds)) throw damaged;
  return {
    newestEpoch,
    pledgedEpoch,
    walEpoch,
    timelines,
    ...(dataId === undefined ? {} : { dataId }),
    ...(formerDataIds === undefined ? {} : { formerDataIds }),
  };
}

function isEpoch(value: unknown): value is Epoch {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}

function isTimelineEpoch(value: unknown): value is TimelineEpoch {
  if (typeof value !== "object" || value === null || !("timeline" in value) || !("epoch" in value))
    return false;
  return isTimeline(value.timeline) && isEpoch(value.epoch);
}

function isTimeline(value: unknown): value is TimelineId {
  return Number.isSafeInteger(value) && Number(value) >= 1;
}
