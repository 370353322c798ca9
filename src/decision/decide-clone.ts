import { REWIND_REFUSED } from "../cluster/replication/copy-status.ts";
import type { EpochState } from "../cluster/safety/epoch-state.ts";
import { epochFieldsOf } from "../cluster/safety/epoch-state.ts";
import { isNeededByEpoch, memberById } from "../cluster/state.ts";
import { divergedWalToSave, planToKeepData } from "./failover/data-gate.ts";
import type { MemberView } from "./member-view.ts";
import { type Action, type Plan, wait } from "./plan.ts";
import { planClone } from "./replication/clone-from-backup.ts";
import { chooseCloneSource } from "./replication/clone-source.ts";
import { mayCloneSiteUpstream, observedSourcePrimary } from "./site/follow-source.ts";
import { divergedWalProtectionOf } from "./site/keep-standby-cluster-data.ts";

/**
 * Plans a clone of this member's data, or waits until a clone is allowed and the primary is ready for it.
 * @param why the reason for replacing the existing data, or null if the member has no data.
 */
export function decideClone(view: MemberView, why: string | null): Plan {
  const { reign } = view.state;
  if (reign === null || reign.fence !== null) return wait("waiting-for-initialization");
  const keepDataPlan = why === null ? null : planToKeepData(view, reign, why);
  if (keepDataPlan !== null) return keepDataPlan;
  if (view.isDiskFull) return wait("disk-full", "there is not enough space for a clone");
  if (!isPrimaryReadyAsCopySource(view, reign) || !mayCloneSiteUpstream(view))
    return wait("waiting-for-primary");
  // A member that has just started first waits for contact with the leader. A power cut may have undone the
  // last changes to its copy of the cluster state, such as the record that it has data, and the data volume
  // may only be mounted late.
  if (view.mayBeHostCopy === true) return wait("meeting-others", null, "soon");
  const source = chooseCloneSource(view, reign);
  if ("actions" in source) return source;
  // The supervisor expects the reason on one line, but a message from PostgreSQL's programs may have several.
  const replace = why === null ? null : why.trim().replace(/\s*[\n\r\0]+\s*/g, "; ");
  const { cloneRateMax: rateMax } = view.state.spec.replication ?? {};
  const fork = divergedWalToSave(view, reign);
  const formerDataId = memberById(view.state, view.selfId)?.noted?.dataId;
  // Data that only lacks a connection for its rewind is sound, so it stays until the clone is complete.
  const mustKeepData =
    replace === null || replace.includes(REWIND_REFUSED) || isNeededByEpoch(view.state, view.selfId);
  const clone: Action = {
    kind: "clone",
    clusterId: view.state.clusterId,
    ...epochFieldsOf(reign),
    source,
    replace,
    ...(rateMax === undefined ? {} : { rateMax }),
    ...(mustKeepData ? {} : { mayRemoveFirst: true }),
    ...(fork === null ? {} : { fork, ...divergedWalProtectionOf(view, reign) }),
    ...(formerDataId === undefined ? {} : { formerDataId }),
  };
  return planClone(view, reign, clone);
}

/**
 * Checks whether the primary runs and has everything that a clone or a rewind needs, which is the members'
 * roles and a checkpoint on its present timeline. An adopted primary must also have checked its subscriptions.
 */
export function isPrimaryReadyAsCopySource(view: MemberView, reign: EpochState): boolean {
  if (view.state.following != null) return observedSourcePrimary(view)?.hasCheckpointed === true;
  const primary = view.primary?.status.postgres;
  if (primary?.kind !== "primary" || reign.lineage === null) return false;
  // After WAL has vanished from the primary, each attempt to copy it starts a new segment there, and fails
  // until a checkpoint succeeds.
  if (view.primary?.status.reason === "wal-vanished") return false;
  if (view.primary?.status.hasUncheckedSubscriptions === true) return false;
  const isOfThisEpoch = view.primary?.status.promises.walEpoch === reign.epoch;
  const hasCheckpointed = primary.checkpointTimeline === reign.lineage.timeline;
  return isOfThisEpoch && primary.isProvisioned && hasCheckpointed;
}
