/**
 * The supervisor's fencing state, and the rules that follow from it.
 *
 * A *pledge* is the promise to receive no more WAL of an epoch or of any older one. A failover counts pledges
 * to be sure that the old primary cannot get another commit acknowledged. So a pledge is on disk before
 * anybody learns of it, and is never withdrawn (F3).
 *
 * The state also records the newest epoch that the supervisor has seen, and the epochs that wrote the WAL in
 * its data directory.
 */
import { existsSync, readFileSync } from "node:fs";
import { EPOCH_ZERO, type Epoch, type TimelineId } from "../../base/ids.ts";
import { parseJson } from "../../base/nesting.ts";
import type { TimelineEpoch } from "../../cluster/failover/timelines.ts";
import { receivesWal } from "../../cluster/managed-settings.ts";
import type { FencingState } from "../../cluster/observation.ts";
import { reserveSpace, writeIntoReservedSpace } from "../../disk/durable-file.ts";
import type { SupervisorErrorCode, SupervisorRequest } from "../socket/protocol.ts";

/** The reason why the fencing state forbids a request. */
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

/**
 * Refuses a request for an epoch that is older than the newest one that this supervisor knows. Returns null
 * if the request is allowed.
 */
export function refuseStale(state: FencingState, epoch: Epoch): Refusal | null {
  if (epoch >= state.newestEpoch) return null;
  return {
    code: "stale-epoch",
    message: `the request is for a primary that has been replaced (epoch ${epoch}; this member knows epoch ${state.newestEpoch})`,
  };
}

/**
 * Refuses a request for a stale epoch or for a pledged one: after a pledge, no WAL of that epoch is received,
 * and no server is promoted in it. Returns null if the request is allowed.
 */
export function refusePledged(state: FencingState, epoch: Epoch): Refusal | null {
  const stale = refuseStale(state, epoch);
  if (stale !== null) return stale;
  if (epoch > state.pledgedEpoch) return null;
  return {
    code: "pledged",
    message: `the request is for a primary that this member has fenced (epoch ${state.pledgedEpoch} or older)`,
  };
}

/** Returns the state after this supervisor has learned of `epoch`. */
export function withNewestEpoch(state: FencingState, epoch: Epoch): FencingState {
  return { ...state, newestEpoch: laterEpoch(state.newestEpoch, epoch) };
}

/** Returns the state after the supervisor has accepted the settings of an epoch. */
export function withSettings(
  state: FencingState,
  request: Pick<SupervisorRequest<"configure">, "epoch" | "timelines" | "settings" | "promotes">,
): FencingState {
  if (receivesWal(request.settings)) return withWalEpoch(state, request);
  // This write can be skipped if a promotion follows in the same request and records the epoch. Until then,
  // the pledge already refuses every epoch that this supervisor knows.
  const isRecordedByPromotion = request.promotes !== undefined && state.pledgedEpoch >= state.newestEpoch;
  return isRecordedByPromotion ? state : withNewestEpoch(state, request.epoch);
}

/**
 * Checks whether new settings may be used before they are synced to disk. That is safe if the previous
 * settings, which a power failure may bring back, are of a pledged epoch, because they then let no WAL in. A
 * promotion syncs the settings' directory first, so a primary never gets the previous settings back.
 */
export function mayUseSettingsBeforeFsync(
  state: FencingState,
  previousEpoch: Epoch | undefined,
  epoch: Epoch,
): boolean {
  return previousEpoch !== undefined && previousEpoch <= state.pledgedEpoch && epoch > state.pledgedEpoch;
}

/** Returns the state after a pledge for `epoch` and all older epochs. */
export function withPledge(state: FencingState, epoch: Epoch): FencingState {
  return { ...withNewestEpoch(state, epoch), pledgedEpoch: laterEpoch(state.pledgedEpoch, epoch) };
}

/**
 * Returns the state that must be stored before WAL of an epoch is received. It records the epoch, and which
 * epochs wrote the earlier timelines of its history.
 */
export function withWalEpoch(
  state: FencingState,
  reign: { readonly epoch: Epoch; readonly timelines: readonly TimelineEpoch[] },
): FencingState {
  if (reign.epoch < state.walEpoch) return withNewestEpoch(state, reign.epoch);
  return { ...withNewestEpoch(state, reign.epoch), walEpoch: reign.epoch, timelines: reign.timelines };
}

/**
 * Returns the state after a clone has replaced the data.
 * @param recordedId the id that the Raft log has for this member's data directory.
 */
export function withNewData(state: FencingState, dataId: string, recordedId?: string): FencingState {
  const ids = [...(state.formerDataIds ?? []), state.dataId, recordedId].filter((id) => id !== undefined);
  const formerDataIds = [...new Set(ids.reverse())].slice(0, FORMER_DATA_IDS_MAX).reverse();
  return { ...state, dataId, ...(formerDataIds.length === 0 ? {} : { formerDataIds }) };
}

/**
 * How many ids of replaced data directories are retained. The Raft log records a new directory as soon as its
 * server streams, so only a few clones can happen in between.
 */
const FORMER_DATA_IDS_MAX = 4;

function laterEpoch(a: Epoch, b: Epoch): Epoch {
  return a > b ? a : b;
}

/** Holds the fencing state in memory, and stores each change on disk. */
export class FencingStore {
  readonly #file: string;
  #state: FencingState;

  /**
   * Reads the state from `file`.
   * @throws {Error} if the file is damaged, because a supervisor must not act without knowing its pledges.
   */
  constructor(file: string) {
    this.#file = file;
    this.#state = existsSync(file)
      ? parseFencingState(readFileSync(file, "utf8"), file)
      : INITIAL_FENCING_STATE;
    this.#reserveSpace();
  }

  get current(): FencingState {
    return this.#state;
  }

  /** Stores the state durably. When this method returns, the pledges survive any crash. */
  save(state: FencingState): void {
    if (JSON.stringify(state) === JSON.stringify(this.#state)) return;
    writeIntoReservedSpace(this.#file, `${JSON.stringify(state)}\n`, 0o600);
    this.#state = state;
    this.#reserveSpace();
  }

  /**
   * Reserves disk space for the next write. A pledge must be possible on a full disk too, because a failover
   * may be waiting for this member.
   */
  #reserveSpace(): void {
    reserveSpace(this.#file, JSON.stringify(this.#state).length, 0o600);
  }
}

/**
 * Parses the contents of the fencing state's file.
 * @throws {Error} that names the file, if the contents are damaged.
 */
export function parseFencingState(text: string, file: string): FencingState {
  const damagedError = new Error(
    `${file} is damaged. It holds this member's fencing state, so guacamole cannot manage PostgreSQL without it. ` +
      "Restore it, or remove the data directory and the file, and let the member be cloned again",
  );
  let value: unknown;
  try {
    value = parseJson(text);
  } catch {
    throw damagedError;
  }
  if (typeof value !== "object" || value === null) throw damagedError;
  if (!("newestEpoch" in value) || !("pledgedEpoch" in value)) throw damagedError;
  if (!("walEpoch" in value) || !("timelines" in value)) throw damagedError;
  const { newestEpoch, pledgedEpoch, walEpoch, timelines } = value;
  if (!isEpoch(newestEpoch) || !isEpoch(pledgedEpoch) || !isEpoch(walEpoch)) throw damagedError;
  if (!Array.isArray(timelines) || !timelines.every(isTimelineEpoch)) throw damagedError;
  const { dataId, formerDataIds } = value as Pick<FencingState, "dataId" | "formerDataIds">;
  if (dataId !== undefined && typeof dataId !== "string") throw damagedError;
  if (formerDataIds !== undefined && !Array.isArray(formerDataIds)) throw damagedError;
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
