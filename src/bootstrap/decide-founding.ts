/**
 * Decides what a host does that has never belonged to a cluster: it joins the existing cluster, or forms a new one if
 * all listed hosts are empty (roadmap/0015-automatic-initialization.md).
 */
import type { Hold } from "./founder-options.ts";
import type { Presence } from "./presence.ts";

/** The answer from one address of `[cluster] members`. */
export interface Heard {
  readonly address: string;
  /** Null: no host with the right secret answered there. `problem` says why. */
  readonly presence: Presence | null;
  readonly problem: string | null;
}

export interface FoundingView {
  readonly instance: string;
  readonly clusterName: string;
  /** The minimum number of members of a new cluster. */
  readonly size: number;
  /** Why the cluster may have existed before, and the ways out. Null: nothing shows that to this host. */
  readonly formerCluster: Hold | null;
  /** One entry for each address. */
  readonly heard: readonly Heard[];
}

export type FoundingStep =
  /** `appoints`: the host that this member would let form the cluster. */
  | { readonly kind: "wait"; readonly why: string; readonly appoints: string | null }
  /** Continues to look, but needs a person to change something. */
  | { readonly kind: "ask"; readonly why: string }
  /** Any of these addresses can admit it. */
  | { readonly kind: "join"; readonly addresses: readonly string[] }
  | { readonly kind: "form" };

export function decideFounding(view: FoundingView): FoundingStep {
  const { heard, clusterName } = view;
  const present = heard.flatMap(({ address, presence }) =>
    presence === null ? [] : [{ address, presence }],
  );
  const stranger = present.find(({ presence }) => presence.clusterName !== clusterName)?.presence;
  if (stranger !== undefined)
    return ask(
      `${stranger.name} belongs to the cluster '${stranger.clusterName}', but this host looks for '${clusterName}': correct [cluster] name or members`,
    );
  // A cluster with data is the right one, whichever hosts are silent.
  const withData = clustersIn(present, true);
  if (withData.length > 0) return joinOnly(withData);
  // A silent host may belong to a cluster with data.
  return whyIncomplete(view, present) ?? found(view, present);
}

/** An address that answered. */
interface Present {
  readonly address: string;
  readonly presence: Presence;
}

function whyIncomplete({ instance, size, heard }: FoundingView, present: readonly Present[]) {
  const silent = heard.filter(({ presence }) => presence === null);
  if (silent.length > 0)
    return wait(
      `no answer from ${silent.map(({ address, problem }) => `${address} (${problem})`).join(", ")}`,
    );
  const members = distinct(present);
  if (members.length < size) return wait(`${members.length} of ${size} hosts have answered`);
  if (members.every((member) => member.instance !== instance))
    return wait("this host is not in [cluster] members, so it can only join, and there is no cluster yet");
  const entering = members.find(({ standing }) => standing.kind === "entering");
  return entering === undefined ? null : wait(`${entering.name} is forming, joining or starting`);
}

/** All listed hosts have answered, and none of them has data. */
function found(view: FoundingView, present: readonly Present[]): FoundingStep {
  const members = distinct(present);
  const names = members.map(({ name }) => name);
  const twice = names.find((name, index) => names.indexOf(name) !== index);
  if (twice !== undefined) return ask(`two hosts have the name ${twice}: change one of them`);
  const begun = clustersIn(present, false);
  if (begun.length > 0) return joinOnly(begun);
  const { formerCluster } = view;
  if (formerCluster !== null) return (formerCluster.kind === "ask" ? ask : wait)(formerCluster.why);
  // The storage may be mounted on one host only.
  for (const { name, standing } of members)
    if (standing.kind === "empty" && standing.objection !== undefined)
      return wait(`on ${name}, ${standing.objection}`);
  // The choice is random and not by name: no host is special, and a host that lost its disk counts as a new one.
  const [first = ""] = members.map(({ instance }) => instance).toSorted();
  const isAgreed = members.every(({ standing }) => standing.kind === "empty" && standing.appoints === first);
  if (first === view.instance && isAgreed) return { kind: "form" };
  const name = members.find(({ instance }) => instance === first)?.name;
  return { kind: "wait", why: `${name} forms the cluster`, appoints: first };
}

/** The addresses of each cluster. */
function clustersIn(present: readonly Present[], isInitialized: boolean): readonly (readonly Present[])[] {
  const clusters = new Map<string, Present[]>();
  for (const each of present) {
    const { standing } = each.presence;
    if (standing.kind !== "member" || standing.isInitialized !== isInitialized) continue;
    clusters.set(standing.clusterId, [...(clusters.get(standing.clusterId) ?? []), each]);
  }
  return [...clusters.values()];
}

function joinOnly(clusters: readonly (readonly Present[])[]): FoundingStep {
  const [only = [], other] = clusters;
  if (other === undefined) return { kind: "join", addresses: only.map(({ address }) => address) };
  const [a, b] = [only, other].map((each) => each[0]?.presence.name);
  return ask(
    `${a} and ${b} belong to different clusters: remove the hosts of one of them from [cluster] members, or use 'guacamole join'`,
  );
}

/** Two addresses may belong to the same member. */
function distinct(present: readonly Present[]): readonly Presence[] {
  return [...new Map(present.map(({ presence }) => [presence.instance, presence])).values()];
}

function wait(why: string): FoundingStep {
  return { kind: "wait", why, appoints: null };
}

function ask(why: string): FoundingStep {
  return { kind: "ask", why };
}
