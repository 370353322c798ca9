import type { MemberId } from "../../base/ids.ts";
import { wantedSwitchover } from "../../cluster/failover/apply-switchover.ts";
import type { Member } from "../../cluster/member.ts";
import { type ClusterState, memberById, type Reign } from "../../cluster/state.ts";
import { type ClusterSnapshot, viewOf } from "../../decision/cluster-snapshot.ts";
import { dataMembers } from "../../decision/cluster-view.ts";
import { chooseTarget, type TargetRequest } from "../../decision/failover/choose-target.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ApiProblem, conflict } from "../http/problem.ts";
import { namedMember, readSnapshot, requireReign } from "../http/read-snapshot.ts";
import { requireAdmitted } from "../http/submit.ts";
import { whyNoPrimaryIn } from "./policy-sections.ts";

/** How long to wait for obstacles that end by themselves, for example a standby that is just coming back. */
export const PATIENCE_MS = 2_000;
export const POLL_MS = 20;

export interface Target {
  /** The snapshot of the decision, and the epoch that will end. */
  readonly snapshot: ClusterSnapshot;
  readonly reign: Reign;
  readonly targetId: MemberId;
}

/**
 * The member that takes over now: the named one, or the best standby, of `zone` if that is given.
 *
 * @throws {ApiProblem} 409 `member-unknown`, `not-initialized`, `operation-running`, or `member-unsuitable` with the reason.
 */
export async function awaitTarget(
  ports: ApiPorts,
  occasion: "optional" | "needed",
  { to, zone }: { readonly to?: string | undefined; readonly zone?: string | undefined } = {},
): Promise<Target> {
  const untilMs = ports.clock.nowMs() + PATIENCE_MS;
  // A tag may have been set through another member just now. Without a leader, the next step reports that.
  await ports.consensus()?.barrier(PATIENCE_MS);
  for (;;) {
    const snapshot = readSnapshot(ports);
    const reign = requireReign(snapshot, "to change");
    const named = to === undefined ? null : namedMember(snapshot.state, to);
    // At once: a request that waited for another switchover would move the primary twice.
    if (named?.isLeaving !== true)
      requireAdmitted(snapshot.state, wantedSwitchover("", named?.id ?? reign.primaryId));
    const among = named === null ? standbysIn(snapshot.state, reign, zone) : [named];
    const request: TargetRequest = { occasion: named === null ? occasion : "named", among };
    const { target, why, mayImprove } = chooseTarget(viewOf(snapshot), reign, request);
    if (!mayImprove || ports.clock.nowMs() >= untilMs) {
      if (target !== null) return { snapshot, reign, targetId: target.id };
      if (named !== null) throw unsuitable(named, reign, why);
      const hint = among.length === 0 ? "There is no other member with PostgreSQL." : `${why}.`;
      throw conflict("member-unsuitable", "No standby can take over now.", hint);
    }
    await ports.clock.sleep(POLL_MS);
  }
}

/** @param why begins with the member's name. */
export function unsuitable({ id, kind }: Member, { primaryId }: Reign, why: string): ApiProblem {
  return conflict(
    "member-unsuitable",
    `${why}, so it cannot take over now.`,
    id === primaryId || kind === "witness"
      ? "'guacamole status' shows the roles."
      : "'guacamole status' shows its state. A standby that is streaming becomes synchronous automatically.",
  );
}

/** The other members with PostgreSQL. @throws {ApiProblem} 409 if no switchover leads to this zone. */
function standbysIn(state: ClusterState, { primaryId }: Reign, zone?: string): readonly Member[] {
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
