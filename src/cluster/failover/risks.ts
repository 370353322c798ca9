/**
 * Finds the warnings that predict the failure of a planned change. They affect the ranking of its target, are
 * listed in its impact, and make an unattended change wait.
 */
import type { MemberId } from "../../base/ids.ts";
import { formatDamagedPage, type Member, unconfirmedDamageOf } from "../member.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";
import { type FitnessView, hasOtherCollationVersion, lacksRulesOfPrimary } from "../status/fitness.ts";

export interface Risk {
  readonly kind: "damage" | "name" | "collation" | "rules";
  /** The risk, as the end of a sentence that starts with the member's name. */
  readonly why: string;
  /** Whether an unattended change waits because of this risk. The impact mentions the risk in either case. */
  readonly blocksUnattendedChange: boolean;
}

export type RiskView = FitnessView & { readonly state: ClusterState };

/**
 * Returns what may go wrong if this member is the primary after a change. For the current primary only an
 * unresolvable host name is a risk, since its data and its collations are in use already.
 *
 * @param connectingIds the members that have to open a new connection to this member. If absent, all members
 * with PostgreSQL do.
 */
export function risksOf(
  view: RiskView,
  member: Member,
  connectingIds?: readonly MemberId[],
): readonly Risk[] {
  const { state, observations } = view;
  const primary = state.reign === null ? undefined : memberById(state, state.reign.primaryId);
  const risks: Risk[] = [];
  const damage = member.id === primary?.id ? null : unconfirmedDamageOf(member);
  // Damage is no reason to wait while the current primary is damaged too.
  const isPrimarySound = primary === undefined || unconfirmedDamageOf(primary) === null;
  if (damage !== null)
    risks.push({
      kind: "damage",
      why: `has ${formatDamagedPage(damage)}`,
      blocksUnattendedChange: isPrimarySound,
    });
  const host = member.postgresAddress.slice(0, member.postgresAddress.lastIndexOf(":"));
  for (const [id, { isConnected, status }] of observations) {
    const unresolvedName = status.obstacles?.names?.find((each) => each.host === host);
    const mustConnect = connectingIds?.includes(id) ?? status.postgres.kind !== "witness";
    if (unresolvedName === undefined || !isConnected || !mustConnect || id === member.id) continue;
    const why = `has a host name that ${memberName(state, id)} cannot resolve (${host})`;
    const isGrave = unresolvedName.isRemembered !== true;
    risks.push({
      kind: "name",
      why: isGrave ? why : `${why}, so the name's last address is used`,
      blocksUnattendedChange: isGrave,
    });
  }
  if (hasOtherCollationVersion(view, observations.get(member.id)?.status))
    risks.push({
      kind: "collation",
      why: "has another version of a collation",
      blocksUnattendedChange: true,
    });
  const status = observations.get(member.id)?.status;
  if (status !== undefined && lacksRulesOfPrimary(view, status))
    risks.push({
      kind: "rules",
      why: "refuses the clients of a pg_hba.conf rule that its PostgreSQL rejects",
      blocksUnattendedChange: true,
    });
  return risks;
}

/**
 * Returns why an unattended change should wait instead of making this member the primary. Null if the change
 * need not wait.
 */
export function whyRisky(view: RiskView, id: MemberId): string | null {
  const member = memberById(view.state, id);
  const risk =
    member === undefined
      ? undefined
      : risksOf(view, member).find(({ blocksUnattendedChange: isGrave }) => isGrave);
  return risk === undefined ? null : `${memberName(view.state, id)} ${risk.why}`;
}
