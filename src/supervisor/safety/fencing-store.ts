/** Keeps the fencing state on disk. Every change of it, by whichever component, passes through `save`. */

import { existsSync, readFileSync } from "node:fs";
import { assert } from "../../base/assert.ts";
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { parseJson } from "../../base/nesting.ts";
import type { FencingState } from "../../cluster/observation.ts";
import type { TimelineEpoch } from "../../cluster/safety/timelines.ts";
import { reserveSpace, writeIntoReservedSpace } from "../../disk/durable-file.ts";
import { INITIAL_FENCING_STATE } from "./fencing-state.ts";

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

  /**
   * Stores the state durably. When this method returns, the pledges survive any crash (F3).
   * @throws {AssertionError} if the pledged or the newest epoch would fall. No restore or upgrade may do that.
   */
  save(state: FencingState): void {
    assert(state.pledgedEpoch >= this.#state.pledgedEpoch, "a pledge is never withdrawn");
    assert(state.newestEpoch >= this.#state.newestEpoch, "the newest epoch is never forgotten");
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
