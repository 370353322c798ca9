/**
 * Predicts what a planned change does to the limits that must be at least as high on a standby as on its
 * primary (`STANDBY_LIMITS`, such as `max_connections`).
 */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import { adviseOneValue } from "../../cluster/parameters/low-limit.ts";
import { STANDBY_LIMITS, type StandbyLimit } from "../../cluster/parameters/parameter-rules.ts";
import { namesOf } from "../../cluster/parameters/parameters.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterView, dataMembersThatShouldRun } from "../cluster-view.ts";

/**
 * Returns a clause for each limit that would pause a standby's replay, or would fall although nobody has
 * configured that.
 *
 * @param next is the primary after the change. The present primary is restarted in any case.
 * @param restartedIds are the standbys that the change restarts first.
 */
export function limitRisksOf(
  { state, observations }: ClusterView,
  { primaryId }: EpochState,
  next: Member,
  restartedIds: readonly MemberId[],
): readonly string[] {
  const primaryLimits = observations.get(primaryId)?.status.limits;
  if (primaryLimits === undefined) return [];
  const valueAfter = (id: MemberId, limit: StandbyLimit) => {
    const values = observations.get(id)?.status.limits?.[limit];
    if (values === undefined || (id !== primaryId && !restartedIds.includes(id))) return values?.running;
    // Only a restart in place lowers a limit. A standby starts with at least the primary's value.
    const isInPlace = id === primaryId && id === next.id;
    return isInPlace ? values.wanted : Math.max(values.wanted, primaryLimits[limit].running);
  };
  const configuredNames = namesOf(state.spec.postgres?.parameters ?? {});
  return STANDBY_LIMITS.flatMap((limit) => {
    const [value, { running, wanted }] = [valueAfter(next.id, limit), primaryLimits[limit]];
    if (value === undefined) return [];
    const lowNames = dataMembersThatShouldRun(state)
      .filter(({ id }) => (valueAfter(id, limit) ?? value) < value)
      .map(({ name }) => name);
    const advice = adviseOneValue(limit, Math.max(value, running));
    if (lowNames.length > 0)
      return `would run with ${limit} = ${value}, which pauses WAL replay on ${lowNames.join(", ")} until a restart there. ${advice}`;
    const isAskedFor = value === wanted && configuredNames.includes(limit);
    return value < running && !isAskedFor
      ? `would lower ${limit} from ${running} to ${value}. ${advice}`
      : [];
  });
}
