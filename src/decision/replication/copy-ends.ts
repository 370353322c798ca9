/** When a clone or a rewind that runs is ended: it stands still, or an operator wants something else. One that advances has no limit. */

import { isSameAddress } from "../../base/same-address.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import { isToBeReplaced } from "../../cluster/member.ts";
import { AWAITS_CHECKPOINT, AWAITS_FILE_LIST } from "../../cluster/replication/copies.ts";
import { memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";
import type { Plan } from "../plan.ts";
import { seenSource } from "../site/follow-source.ts";
import { reinitOf } from "./failed-copies.ts";
import { isHeard, memberAt } from "./stream-ends.ts";

export interface RunningCopy {
  readonly kind: "clone" | "rewind";
  readonly phase: string;
  /** Null: it is a backup, which has its own limits (`clone-from-backup.ts`), or an earlier process of this member chose it. */
  readonly source: Upstream | null;
  /** For how long its program has done nothing, and for how long it had worked before. */
  readonly stillMs: number;
  readonly workedMs: number;
  /** For how long the source's host has been heard without a break. */
  readonly heardMs: number;
  /** The member's latest `member reinit` when the copy began. */
  readonly reinitId: string | null;
  /** The member's data was to be replaced at some time during the copy. */
  readonly wasRequested: boolean;
}

/** A copy begins again from nothing, so it gets at least this long. */
const STILL_MS_MIN = 10_000;
/** The same where nothing is known to be wrong with its source. */
const HEARD_STILL_MS_MIN = 30_000;
/** Hours of work are not thrown away for a pause of minutes. */
const PAUSE_SHARE = 0.1;
/** Also for a source's checkpoint. That goes on when the copy is ended, so the next attempt waits only for the rest. */
const STILL_MS_MAX = 30 * 60_000;
/** A clone waits for a silent source as long as it has worked, but no longer than the outage that its connection outlasts. */
const OUTAGE_MS_MAX = 2 * 60_000;
/** A shorter outage delays TCP by less than any limit here. */
const BREAK_MS = 3_000;

/** Why an operator does not want the copy any more. Null: it is wanted. @param plan what the member has just decided. */
export function whyUnwanted(view: MemberView, plan: Plan, copy: RunningCopy): string | null {
  const { state, selfId, postgres, promises } = view;
  const member = memberById(state, selfId);
  if (plan.reason === "stopped-by-operator" || plan.reason === "stopping") return "the member is stopped";
  if (copy.kind === "rewind")
    return isToBeReplaced(member, promises.dataId, view.hasAside) ? "a new clone is requested" : null;
  const hasData = postgres.kind !== "absent" && view.needsClone === null;
  if (copy.wasRequested && member?.data === "ready" && hasData) return "the new clone is cancelled";
  // A clone that advances is the one that the operator asks for.
  const isAskedAgain = (reinitOf(view)?.id ?? copy.reinitId) !== copy.reinitId;
  return isAskedAgain && copy.stillMs >= STILL_MS_MIN
    ? "it makes no progress, and a new clone is requested"
    : null;
}

/** Whether the way to the source's host is open. */
export function hearsSource(view: MemberView, source: Upstream, nowMs: number): boolean {
  if (source.outside !== undefined) return seenSource(view) !== null;
  const seen = memberAt(view, `${source.host}:${source.port}`)?.observation;
  return seen?.isConnected === true && nowMs - seen.heardAtMs < BREAK_MS;
}

/** Why a copy that stands still is given up. Null: waiting may still save it. */
export function whyStalled(view: MemberView, copy: RunningCopy, nowMs: number): string | null {
  const { source, stillMs, heardMs, workedMs, phase } = copy;
  const { streamMs, serverMs } = patienceOf(view.state.spec);
  const lostMs = Math.max(STILL_MS_MIN, streamMs);
  if (source === null || stillMs < lostMs) return null;
  const still = `it has made no progress for ${Math.round(stillMs / 1_000)} s (${phase})`;
  const savedMs = copy.kind === "clone" ? Math.min(workedMs, OUTAGE_MS_MAX) : 0;
  const lost = whyLost(view, source, Math.max(lostMs, savedMs), nowMs);
  if (lost !== null) return `${still}, and ${lost}`;
  if (stillMs >= Math.max(STILL_MS_MAX, serverMs)) return still;
  if (phase === AWAITS_CHECKPOINT || phase === AWAITS_FILE_LIST) return null;
  const limitMs = Math.max(HEARD_STILL_MS_MIN, streamMs, serverMs, workedMs * PAUSE_SHARE);
  // After an outage, TCP's next try comes up to as much later as the outage has lasted.
  const outageMs = Math.max(0, stillMs - heardMs);
  return Math.min(stillMs, heardMs) >= limitMs + outageMs
    ? `${still}, although its source's host answers`
    : null;
}

/** Null: the source may come back, or there is no other. */
function whyLost(view: MemberView, source: Upstream, limitMs: number, nowMs: number): string | null {
  const { following, reign } = view.state;
  const address = `${source.host}:${source.port}`;
  if (source.outside !== undefined) {
    const isReplaced = following?.address != null && !isSameAddress(following.address, address);
    return isReplaced ? "the source now has a different primary" : null;
  }
  const seen = memberAt(view, address);
  const nextId = following?.headId ?? reign?.primaryId;
  if (nextId === undefined || nextId === seen?.id) return null;
  const hasOther = nextId === view.selfId || isHeard(view, view.observations.get(nextId), nowMs);
  const isSilent = nowMs - (seen?.observation?.heardAtMs ?? Number.NEGATIVE_INFINITY) >= limitMs;
  return hasOther && isSilent ? "its source is not responding, and another server can be copied" : null;
}
