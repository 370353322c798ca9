/** Decides whether a host with the right secret gets a join token. */
import { err, ok, type Result } from "../base/result.ts";
import { type ClusterState, memberByName } from "../cluster/state.ts";
import type { Presence } from "./presence.ts";

export interface Newcomer {
  readonly instance: string;
  readonly name: string;
  /** The address of its API, as it reports it. */
  readonly address: string;
}

/**
 * @param there the host that answers at the newcomer's address; the error says why none does.
 * @returns the name of the member that it replaces, or null for a new one; the error says why it is refused.
 */
export function decideAdmission(
  state: ClusterState,
  { instance, name, address }: Newcomer,
  there: Result<Presence, string>,
): Result<string | null, string> {
  const where = `${name} advertises its API at ${address}`;
  if (!there.ok)
    return err(`${where}, but at that address ${there.error}: correct [api] advertise on its host`);
  if (there.value.instance !== instance)
    return err(`${where}, but ${there.value.name} answers there: correct [api] advertise on its host`);
  const present = memberByName(state, name);
  if (present === undefined) return ok(null);
  // The former member's address leads to the newcomer, so the former process has ended and its disk is gone.
  if (present.apiAddress === address) return ok(name);
  return err(
    `the cluster already has a member ${name}, at ${present.apiAddress}: give this host another name; or, if that member is lost, run 'guacamole member remove ${name}'`,
  );
}
