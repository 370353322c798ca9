/** Decides whether a host that knows the cluster's secret gets a join token. */
import { err, ok, type Result } from "../base/result.ts";
import { type ClusterState, memberByName } from "../cluster/state.ts";
import type { HostSelfReport } from "./presence.ts";

/** An empty host that asks to join the cluster. */
export interface Newcomer {
  readonly instance: string;
  readonly name: string;
  /** The address of the newcomer's API, as the newcomer reports it. */
  readonly address: string;
}

/**
 * Decides whether the newcomer may join, and whether it replaces a member.
 * @param hostAtAddress what the host at the newcomer's address reports about itself, or the reason why no
 * host answers there.
 * @returns the name of the member that the newcomer replaces, or null if it becomes an additional member. The
 * error says why the newcomer is refused.
 */
export function decideAdmission(
  state: ClusterState,
  { instance, name, address }: Newcomer,
  hostAtAddress: Result<HostSelfReport, string>,
): Result<string | null, string> {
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
  if (existingMember === undefined) return ok(null);
  // The newcomer answers at the former member's address, so the former process has exited and its disk is
  // gone.
  if (existingMember.apiAddress === address) return ok(name);
  return err(
    `the cluster already has a member ${name}, at ${existingMember.apiAddress}: give this host another name; or, if that member is lost, run 'guacamole member remove ${name}'`,
  );
}
