import type { PrimaryStatus } from "../cluster/observation.ts";
import type { EpochState } from "../cluster/safety/epoch-state.ts";
import { desiredSynchronousStandbyNames, isWritable } from "../cluster/safety/writable.ts";
import { primarySettings } from "./desired-settings.ts";
import { decideDeadlock, decideIsolatedStop } from "./failover/closed-server.ts";
import { settingsIfCutOff } from "./failover/cut-off.ts";
import type { MemberView } from "./member-view.ts";
import { isEpochSettled } from "./members/decide-stopped-member.ts";
import { decideRestartInPlace, decideSwitchoverStop } from "./members/planned-stops.ts";
import { act, type Plan, wait } from "./plan.ts";
import { needsLease } from "./safety/quorum.ts";
import { configurePrimary, isConfigured } from "./safety/rule-settings.ts";

/** Decides the next step of a member whose PostgreSQL runs as the appointed primary. */
export function decidePrimary(view: MemberView, postgres: PrimaryStatus): Plan {
  const { reign } = view.state;
  if (reign === null) return wait("waiting-for-primary");
  const repair = repairVanishedWal(view, reign, postgres);
  // A switchover waits until vanished WAL is repaired, because a server that is stopped without its WAL does
  // not start again.
  const switchoverPlan = repair === null ? decideSwitchoverStop(view, reign) : null;
  if (switchoverPlan !== null) return switchoverPlan;
  const writableSettings = primarySettings(view);
  const settings = settingsIfCutOff(view, writableSettings);
  const closing =
    settings === writableSettings
      ? decideDeadlock(view, reign, postgres, settings)
      : decideIsolatedStop(view, reign, settings);
  if (closing !== null) return closing;
  const areSyncStandbysInEffect = postgres.synchronous.names === desiredSynchronousStandbyNames(view.state);
  if (!isConfigured(view, settings) || !areSyncStandbysInEffect)
    return configurePrimary(view, reign, settings, postgres);
  if (settings !== writableSettings) return wait("cut-off");
  if (repair !== null) return repair;
  if (view.lease !== null && view.lease !== undefined && !needsLease(view.state)) {
    return act("configuring", { kind: "release-lease", epoch: reign.epoch });
  }
  const restart = decideRestartInPlace(view, reign);
  if (restart !== null) return restart;
  if (!postgres.isProvisioned) return act("provisioning", { kind: "provision" });
  if (postgres.checkpointTimeline !== postgres.timeline && mayRunFirstCheckpoint(view, postgres)) {
    return act("checkpointing", { kind: "checkpoint" });
  }
  if (view.hasAside) return act("cleaning-up", { kind: "discard-aside" });
  if (postgres.isClosed === true)
    return wait("serving", "it admits no application until its standbys have confirmed its commits", "soon");
  // Until the synchronous standbys are settled, the epoch also depends on earlier sets of them, so the member
  // checks again soon.
  return isEpochSettled(reign) ? wait("serving") : wait("serving", null, "soon");
}

/**
 * Repairs a primary from whose `pg_wal` segments or history files have vanished. The running server has every
 * row, and may be the only one that does. After a checkpoint in a new segment, no recovery needs the vanished
 * segments. A plain checkpoint would not do, because it would be written into the segment that PostgreSQL has
 * recreated with zeros.
 */
function repairVanishedWal(
  view: MemberView,
  { epoch, lineage }: EpochState,
  postgres: PrimaryStatus,
): Plan | null {
  if (view.vanishedWal === "segments")
    return act("wal-vanished", { kind: "checkpoint", isInNewSegment: true });
  if (view.vanishedWal !== "history" || lineage?.timeline !== postgres.timeline) return null;
  const { timeline, ancestors } = lineage;
  return ancestors.length === 0
    ? null
    : act("wal-vanished", { kind: "write-history", epoch, timeline, ancestors });
}

/** How long the first checkpoint of an epoch is delayed in favour of the first commits. */
const FIRST_CHECKPOINT_DELAY_MS_MAX = 1_000;

/**
 * Checks whether the epoch's first checkpoint may run. A checkpoint slows down the first commits of an epoch,
 * so it waits until the primary is writable. The wait is limited, because the standbys that those commits
 * wait for may need the checkpoint for a rewind.
 */
function mayRunFirstCheckpoint(view: MemberView, postgres: PrimaryStatus): boolean {
  return view.reignKnownMs > FIRST_CHECKPOINT_DELAY_MS_MAX || isWritable(view.state, view.selfId, postgres);
}
