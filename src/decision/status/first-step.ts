/** The advice for a cluster that has no primary yet. `guacamole init` is right only if it would work, and nobody else runs it. */

import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { MAKE_ROOM } from "../../cluster/takeover/make-room.ts";

/** As in `ClusterSnapshot`. */
interface Seen {
  readonly state: ClusterState;
  readonly selfId: MemberId;
  readonly selfStatus: MemberStatus | null;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  readonly founding?: string;
}

/** Without a full stop. */
export function firstStep({ state, selfId, selfStatus, observations, founding }: Seen): string {
  if (state.following != null)
    return state.link == null
      ? "Ask the source, which 'guacamole site show' names. 'guacamole site promote' gives this cluster a primary"
      : "Ask the other site, which 'guacamole site show' names. 'guacamole site handover' moves the primary here";
  if (state.initialization !== null) return "'guacamole status' shows how far the initialization is";
  const occupied = state.members.flatMap(({ id, name }) => {
    const postgres = ((id === selfId ? selfStatus : null) ?? observations.get(id)?.status)?.postgres;
    return postgres?.kind === "foreign" ? [{ name, ...postgres }] : [];
  });
  const serving = occupied.find(({ existing }) => existing?.serves === "primary");
  if (serving !== undefined)
    return `'guacamole adopt ${serving.name}' takes over the PostgreSQL that runs on ${serving.name}`;
  const [first] = occupied;
  if (first !== undefined) return `${first.name} has other data: ${first.detail}. ${MAKE_ROOM}`;
  return founding === undefined
    ? "'guacamole init' creates the PostgreSQL cluster"
    : `init = "auto" creates the PostgreSQL cluster by itself: ${founding}`;
}
