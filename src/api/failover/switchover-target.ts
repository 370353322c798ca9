import type { MemberId } from "../../base/ids.ts";
import { comparePositions } from "../../base/lsn.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { whyOutside } from "../../cluster/failover/outside-cohort.ts";
import { byPreference, preferenceByTags, preferenceOf } from "../../cluster/failover/preference.ts";
import { replayObjection } from "../../cluster/failover/replay-objection.ts";
import { isInCohort, isSpare } from "../../cluster/failover/spare.ts";
import type { Member } from "../../cluster/member.ts";
import { positionOf } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import type { Reign } from "../../cluster/state.ts";
import { memberById } from "../../cluster/state.ts";
import { whyUnfit, whyUseless } from "../../cluster/status/fitness.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { namedMember, readSnapshot, requireReign } from "../http/read-snapshot.ts";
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
 * @throws {ApiProblem} 404 `member-unknown`; 409 `not-initialized`, or `member-unsuitable` with the reason.
 */
export async function awaitTarget(ports: ApiPorts, name: string | undefined, zone?: string): Promise<Target> {
  const untilMs = ports.clock.nowMs() + PATIENCE_MS;
  // A tag may have been set through another member just now. Without a leader, the next step reports that.
  await ports.consensus()?.barrier(PATIENCE_MS);
  for (;;) {
    const snapshot = readSnapshot(ports);
    const reign = requireReign(snapshot, "to change");
    const standbys = standbysIn(snapshot, reign, zone);
    const found =
      name === undefined ? bestTarget(snapshot, reign, standbys) : namedTarget(snapshot, reign, name);
    const mayImprove = found.ok
      ? name === undefined && isPreferredComing(snapshot, reign, standbys, found.value)
      : found.error.mayPass;
    if (!mayImprove || ports.clock.nowMs() >= untilMs) {
      if (!found.ok) throw found.error.problem;
      return { snapshot, reign, targetId: found.value.id };
    }
    await ports.clock.sleep(POLL_MS);
  }
}

const WHAT_IT_WAITS_FOR =
  "'guacamole status' shows what it waits for. A standby that streams becomes synchronous by itself.";

export function unsuitable({ name }: Member, objection: string, hint = WHAT_IT_WAITS_FOR): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: `${name} ${objection}, so it cannot take over now.`,
    hint,
  });
}

interface NoTarget {
  readonly problem: ApiProblem;
  readonly mayPass: boolean;
}

interface Objection {
  /** The end of a sentence that starts with the member's name. */
  readonly why: string;
  readonly mayPass: boolean;
}

/** As `objectionTo`, for a standby that nobody has named: a primary that serves all databases is not given up for one that does not. */
function objectionToUnnamed(snapshot: ClusterSnapshot, reign: Reign, member: Member): Objection | null {
  const objection = objectionTo(snapshot, reign, member);
  const unfit = whyUnfit(snapshot, statusOf(snapshot, member.id));
  if (unfit === null || objection?.mayPass === false) return objection;
  return { why: `${unfit}, and takes over only if you name it`, mayPass: false };
}

/** Why a standby cannot take over now; null: it can. */
function objectionTo(snapshot: ClusterSnapshot, reign: Reign, member: Member): Objection | null {
  const stays = (why: string) => ({ why, mayPass: false });
  const passes = (why: string) => ({ why, mayPass: true });
  const never =
    whyNeverPrimary(snapshot.state.spec, member) ?? whyUseless(snapshot, statusOf(snapshot, member.id));
  if (never !== null) return stays(never);
  if (member.isLeaving) return stays("is being removed");
  if (member.stopped !== undefined) return stays("was stopped by an operator");
  if (!isInCohort(reign, member.id) && !isSpare(snapshot, reign, member.id))
    return passes(whyOutside(snapshot.state, reign.primaryId, member) ?? "is not a synchronous standby");
  if (isUnreachable(snapshot, member.id)) return passes("cannot be reached");
  const postgres = statusOf(snapshot, member.id)?.postgres;
  if (postgres?.kind !== "standby" || postgres.walReceiver?.status !== "streaming")
    return passes("does not stream");
  const replay = replayObjection(postgres);
  return replay === null ? null : passes(replay);
}

/** Why a member is no target, whatever its state is. Null: it may be one. */
export function neverTarget(member: Member, { primaryId }: Reign): ApiProblem | null {
  if (member.id === primaryId) return unsuitable(member, "is the primary already", ROLES);
  return member.kind === "witness" ? unsuitable(member, "has no PostgreSQL", ROLES) : null;
}

const ROLES = "'guacamole status' shows the roles.";

/** The named member, unless it could not be promoted. */
function namedTarget(snapshot: ClusterSnapshot, reign: Reign, name: string): Result<Member, NoTarget> {
  const member = namedMember(snapshot.state, name);
  const never = neverTarget(member, reign);
  if (never !== null) return err({ problem: never, mayPass: false });
  const objection = objectionTo(snapshot, reign, member);
  if (objection === null) return ok(member);
  const { why, mayPass } = objection;
  return err({ problem: unsuitable(member, why), mayPass });
}

/** The other members with PostgreSQL. @throws {ApiProblem} 409 if no switchover leads to this zone. */
function standbysIn({ state }: ClusterSnapshot, { primaryId }: Reign, zone?: string): readonly Member[] {
  const others = state.members.filter(({ id, kind }) => kind !== "witness" && id !== primaryId);
  if (zone === undefined) return others;
  const primary = memberById(state, primaryId);
  const why =
    primary?.tags.zone === zone
      ? `the primary ${primary.name} is there already`
      : whyNoPrimaryIn(state, zone);
  if (why === null) return others.filter(({ tags }) => tags.zone === zone);
  throw new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: `There is no switchover to zone ${zone}: ${why}. Nothing was changed.`,
    hint: "'guacamole topology show' shows each member's zone.",
  });
}

/** A standby that operators prefer cannot take over now, but may in a moment: for example, it has just come back. */
function isPreferredComing(
  snapshot: ClusterSnapshot,
  reign: Reign,
  standbys: readonly Member[],
  best: Member,
): boolean {
  const { state } = snapshot;
  const wished = ({ tags }: Member) => preferenceByTags(state.spec.placement?.preferredZone, tags);
  return standbys.some(
    (member) =>
      byPreference(wished(member), wished(best)) < 0 &&
      whyOutside(state, reign.primaryId, member) === null &&
      objectionToUnnamed(snapshot, reign, member)?.mayPass === true,
  );
}

/** The best of these standbys: the preferred one, then the one with the most WAL. The error lists why each one is unsuitable. */
function bestTarget(
  snapshot: ClusterSnapshot,
  reign: Reign,
  others: readonly Member[],
): Result<Member, NoTarget> {
  const looked = others.map((member) => {
    const postgres = statusOf(snapshot, member.id)?.postgres;
    return {
      member,
      position: postgres === undefined ? null : positionOf(postgres),
      objection: objectionToUnnamed(snapshot, reign, member),
    };
  });
  const [best] = looked
    .flatMap(({ member, position, objection }) =>
      objection === null && position !== null ? [{ member, position }] : [],
    )
    .toSorted(
      (a, b) =>
        byPreference(preferenceOf(snapshot, a.member), preferenceOf(snapshot, b.member)) ||
        comparePositions(b.position, a.position),
    );
  if (best !== undefined) return ok(best.member);
  const reasons = looked.map(({ member, objection }) => `${member.name} ${objection?.why}`);
  const problem = new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: "No standby can take over now.",
    hint: reasons.length === 0 ? "There is no other member with PostgreSQL." : `${reasons.join("; ")}.`,
  });
  return err({ problem, mayPass: looked.some(({ objection }) => objection?.mayPass === true) });
}
