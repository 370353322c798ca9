/**
 * Decides when a cluster that was bootstrapped automatically creates PostgreSQL's data. That happens once,
 * and only after all members have joined and have reported an empty data directory.
 */
import type { MemberId } from "../base/ids.ts";
import type { PostgresStatus } from "../cluster/observation.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { HostAnswer } from "./decide-bootstrap.ts";
import type { HostSelfReport } from "./presence.ts";

export interface InitializationView {
  readonly state: ClusterState;
  /** The number of members that must have joined. */
  readonly size: number;
  /** Returns the latest status of a member's PostgreSQL, or null if it is unknown. */
  readonly postgresOf: (id: MemberId) => PostgresStatus | null;
  /** The answers from the hosts in `[cluster] members`. */
  readonly heard: readonly HostAnswer[];
}

export type InitializationStep =
  | { readonly kind: "done" }
  | { readonly kind: "wait"; readonly why: string }
  /** The initialization cannot start until a person changes something. */
  | { readonly kind: "ask"; readonly why: string }
  | { readonly kind: "initialize" };

export function decideInitialization({
  state,
  size,
  postgresOf,
  heard: hostAnswers,
}: InitializationView): InitializationStep {
  if (state.initialization !== null) return { kind: "done" };
  const foreignHost = hostAnswers.find(({ presence }) => isInAnotherCluster(state, presence))?.presence;
  if (foreignHost != null)
    return {
      kind: "ask",
      why: `${foreignHost.name} belongs to another cluster, and this one has no data: on the hosts of one of them, stop guacamole, move guacamole's own directory away (/var/lib/guacamole by default, not the data-dir under [postgres]), and start it again`,
    };
  const members = state.members.filter(({ isLeaving }) => isLeaving !== true);
  if (members.length < size) return wait(`${members.length} of ${size} members have joined`);
  for (const { id, name, kind } of members) {
    if (kind !== "data") continue;
    const postgres = postgresOf(id);
    if (postgres === null) return wait(`${name} has not reported what is in its data directory`);
    if (postgres.kind === "absent") continue;
    const detail = "detail" in postgres ? `: ${postgres.detail}` : "";
    return wait(`${name} has not confirmed that its data directory is empty${detail}`);
  }
  return { kind: "initialize" };
}

function isInAnotherCluster({ clusterId }: ClusterState, presence: HostSelfReport | null): boolean {
  return presence?.standing.kind === "member" && presence.standing.clusterId !== clusterId;
}

function wait(why: string): InitializationStep {
  return { kind: "wait", why };
}
