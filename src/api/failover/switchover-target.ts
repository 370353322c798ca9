/** Chooses the target of a switchover that starts immediately, and explains a refusal. */
import type { MemberId } from "../../base/ids.ts";
import { switchoverRequestOf } from "../../cluster/failover/apply-switchover.ts";
import type { Member } from "../../cluster/member.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import { type ClusterSnapshot, leaderViewOf } from "../../decision/cluster-snapshot.ts";
import { dataMembers } from "../../decision/cluster-view.ts";
import { chooseTarget, type TargetRequest } from "../../decision/failover/choose-target.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ApiProblem, conflict } from "../http/problem.ts";
import { readSnapshot, requireEpochState, requireMemberNamed } from "../http/read-snapshot.ts";
import { requireNoConflictingOperation } from "../http/submit.ts";
import { whyNoPrimaryIn } from "./policy-sections.ts";

/**
 * How long a request waits for obstacles that disappear by themselves, such as a standby that is just
 * reconnecting.
 */
export const OBSTACLE_WAIT_MS_MAX = 2_000;
export const OBSTACLE_POLL_MS = 20;

export interface SwitchoverTarget {
  /** The snapshot from which the target was chosen. `reign` is the epoch that the switchover will end. */
  readonly snapshot: ClusterSnapshot;
  readonly reign: EpochState;
  readonly targetId: MemberId;
}

/**
 * Chooses the member that becomes primary: the one named by `to`, or else the best standby, limited to `zone`
 * if that is given. Waits briefly if the choice may still improve.
 *
 * @throws {ApiProblem} 409 `member-unknown`, `not-initialized`, `operation-running`, or `member-unsuitable`
 * with the reason.
 */
export async function awaitSwitchoverTarget(
  ports: ApiPorts,
  occasion: "optional" | "needed",
  { to, zone }: { readonly to?: string | undefined; readonly zone?: string | undefined } = {},
): Promise<SwitchoverTarget> {
  const untilMs = ports.clock.nowMs() + OBSTACLE_WAIT_MS_MAX;
  for (;;) {
    const snapshot = readSnapshot(ports);
    const reign = requireEpochState(snapshot, "to change");
    const requestedMember = to === undefined ? null : requireMemberNamed(snapshot.state, to);
    // A conflicting operation is refused immediately: a request that waited for another switchover would move
    // the primary twice.
    if (requestedMember?.isLeaving !== true)
      requireNoConflictingOperation(
        snapshot.state,
        switchoverRequestOf("", requestedMember?.id ?? reign.primaryId),
      );
    const candidates = requestedMember === null ? standbysIn(snapshot.state, reign, zone) : [requestedMember];
    const request: TargetRequest = {
      occasion: requestedMember === null ? occasion : "named",
      among: candidates,
    };
    const {
      target,
      why,
      mayBetterTargetAppear: mayImprove,
    } = chooseTarget(leaderViewOf(snapshot), reign, request);
    if (!mayImprove || ports.clock.nowMs() >= untilMs) {
      if (target !== null) return { snapshot, reign, targetId: target.id };
      if (requestedMember !== null) throw unsuitableProblem(requestedMember, reign, why);
      const hint = candidates.length === 0 ? "There is no other member with PostgreSQL." : `${why}.`;
      throw conflict("member-unsuitable", "No standby can take over now.", hint);
    }
    await ports.clock.sleep(OBSTACLE_POLL_MS);
  }
}

/**
 * Returns the refusal for a member that cannot become primary.
 * @param why a clause that starts with the member's name.
 */
export function unsuitableProblem({ id, kind }: Member, { primaryId }: EpochState, why: string): ApiProblem {
  return conflict(
    "member-unsuitable",
    `${why}, so it cannot take over now.`,
    id === primaryId || kind === "witness"
      ? "'guacamole status' shows the roles."
      : "'guacamole status' shows its state. A standby that is streaming becomes synchronous automatically.",
  );
}

/**
 * Returns the members with PostgreSQL other than the primary, limited to `zone` if that is given.
 * @throws {ApiProblem} 409 if the primary is already in the zone, or no member of the zone can become
 * primary.
 */
function standbysIn(state: ClusterState, { primaryId }: EpochState, zone?: string): readonly Member[] {
  const others = dataMembers(state).filter(({ id }) => id !== primaryId);
  if (zone === undefined) return others;
  const primary = memberById(state, primaryId);
  const why =
    primary?.tags.zone === zone
      ? `the primary ${primary.name} is there already`
      : whyNoPrimaryIn(state, zone);
  if (why === null) return others.filter(({ tags }) => tags.zone === zone);
  throw conflict(
    "member-unsuitable",
    `There is no switchover to zone ${zone}: ${why}. Nothing was changed.`,
    "'guacamole topology show' shows each member's zone.",
  );
}
