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
import { EPOCH_ZERO, type Epoch } from "../../base/ids.ts";
import { type ManagedSettings, receivesWal, withoutWalSources } from "../../cluster/managed-settings.ts";
import type { FencingState } from "../../cluster/observation.ts";
import type { TimelineEpoch } from "../../cluster/safety/timelines.ts";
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

/** Returns stored settings as they may be used: without any source of WAL, once their epoch is pledged. */
export function effectiveSettings(
  state: FencingState,
  settings: ManagedSettings,
  epoch: Epoch,
): ManagedSettings {
  return epoch > state.pledgedEpoch ? settings : withoutWalSources(settings);
}

/** Stored settings, with whether the running server may still act as if they had no rule. */
export interface RuleRecord {
  readonly settings: ManagedSettings;
  /**
   * Set if the server has run without `synchronous_standby_names` since its start. Its checkpointer may then not have
   * told the sessions yet that commits must wait (F29).
   */
  readonly isRuleNew?: true;
}

/** Returns the record of new settings. A stopped server needs no flag, because it has its rule from its start. */
export function ruleRecordOf(
  previous: RuleRecord | null,
  settings: ManagedSettings,
  isRunning: boolean,
): RuleRecord {
  const isRuleNew = isRunning && settings.synchronousStandbyNames !== null && !hasRuleSinceStart(previous);
  return { settings, ...(isRuleNew && { isRuleNew }) };
}

export function hasRuleSinceStart(record: RuleRecord | null): boolean {
  return record?.settings.synchronousStandbyNames != null && record.isRuleNew !== true;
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
