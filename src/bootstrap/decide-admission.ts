/**
 * Decides whether a host that knows the cluster's secret gets a join token. The secret alone is not enough,
 * because removed hosts and copies of the file have it too. What a host claims in its request proves nothing.
 * The evidence is what the member hears when it calls an address that it knows by itself: one in its
 * `[cluster] members`, or that of a present member.
 */
import { err, ok, type Result } from "../base/result.ts";
import { type ClusterState, memberByName } from "../cluster/state.ts";
import type { HostAnswer } from "./decide-bootstrap.ts";
import type { HostSelfReport } from "./presence.ts";

/** An empty host that asks to join the cluster. */
export interface Newcomer {
  readonly instance: string;
  readonly name: string;
  /** The address of the newcomer's API, as the newcomer reports it. */
  readonly address: string;
}

/** What a member has heard from the hosts that it has called because of a newcomer's request. */
export interface AdmissionEvidence {
  /** What the host at the newcomer's address reports about itself, or why no host answers there. */
  readonly hostAtAddress: Result<HostSelfReport, string>;
  /** The answers from the addresses in the member's `[cluster] members`, or null if it cannot read that list. */
  readonly listedHosts: readonly HostAnswer[] | null;
}

export interface Admission {
  /** The name of the member that the newcomer replaces, or null if it becomes an additional member. */
  readonly replaces: string | null;
  /**
   * The public key to which the join token is encrypted. It comes from the address that has admitted the
   * newcomer, so a host that only poses as the newcomer cannot read the token.
   */
  readonly tokenKey: string;
}

/** Decides whether the newcomer may join, and whether it replaces a member. The error says why it is refused. */
export function decideAdmission(
  state: ClusterState,
  newcomer: Newcomer,
  { hostAtAddress, listedHosts }: AdmissionEvidence,
): Result<Admission, string> {
  const { instance, name, address } = newcomer;
  const addressClause = `${name} advertises its API at ${address}`;
  if (!hostAtAddress.ok)
    return err(
      `${addressClause}, but at that address ${hostAtAddress.error}: correct [api] advertise on its host`,
    );
  if (hostAtAddress.value.instance !== instance)
    return err(
      `${addressClause}, but ${hostAtAddress.value.name} answers there: correct [api] advertise on its host`,
    );
  const existingMember = memberByName(state, name);
  if (existingMember !== undefined && existingMember.apiAddress !== address)
    return err(
      `the cluster already has a member ${name}, at ${existingMember.apiAddress}: give this host another name; or, if that member is lost, run 'guacamole member replace ${name}'`,
    );
  // An empty host at a member's address proves that the former process has exited, and that its disk is gone.
  const isAtOwnAddress = existingMember !== undefined && existingMember.isLeaving !== true;
  const host = isAtOwnAddress ? hostAtAddress : findListedHost(newcomer, listedHosts);
  if (!host.ok) return host;
  const { standing, tokenKey } = host.value;
  if (host.value.name !== name || standing.kind !== "empty")
    return err(`${addressClause}, but the host that answers is no empty host of that name`);
  if (tokenKey === undefined)
    return err(`the release on ${name} is too old for this cluster: install the one that the members run`);
  return ok({ replaces: existingMember === undefined ? null : name, tokenKey });
}

/** Returns what the newcomer reports at a listed address. That need not be the address that it advertises. */
function findListedHost(
  { instance, name, address }: Newcomer,
  listedHosts: readonly HostAnswer[] | null,
): Result<HostSelfReport, string> {
  if (listedHosts === null)
    return err(
      "this member cannot read [cluster] members from its guacamole.toml: 'guacamole doctor' there says why",
    );
  const found = listedHosts.find(({ presence }) => presence?.instance === instance)?.presence;
  if (found != null) return ok(found);
  const silent = listedHosts.filter(({ presence }) => presence === null);
  const unless =
    silent.length === 0
      ? ""
      : `, unless it is one that does not answer yet: ${silent.map((each) => `${each.address} (${each.problem})`).join(", ")}`;
  return err(
    `${name} is not among the hosts in this member's [cluster] members${unless}. To admit it, add ${address} to that list on the members' hosts`,
  );
}
