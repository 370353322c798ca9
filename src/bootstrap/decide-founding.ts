/**
 * Decides what a host does that has never belonged to a cluster (roadmap/0015-automatic-initialization.md).
 *
 * The host joins a cluster with data as soon as one answers. Otherwise all listed hosts must answer first,
 * because an unresponsive host may have the data. It then joins a cluster without data if there is one. If
 * all hosts are empty, each nominates the host with the smallest random `instance` id, and that host forms
 * the cluster once all have nominated it.
 */
import type { Hold } from "./founder-options.ts";
import type { Presence } from "./presence.ts";

/** The answer from one address of `[cluster] members`. */
export interface Heard {
  readonly address: string;
  /** Null if no host with the right secret answered at this address. `problem` then says why. */
  readonly presence: Presence | null;
  readonly problem: string | null;
}

export interface FoundingView {
  /** The random id of this host's process. */
  readonly instance: string;
  readonly clusterName: string;
  /** The minimum number of members of a new cluster. */
  readonly size: number;
  /**
   * The reason to suspect that the cluster has existed before, with the remedies. Null if this host has found
   * no such evidence.
   */
  readonly formerCluster: Hold | null;
  /** The answers of the listed hosts, with one entry for each address. */
  readonly heard: readonly Heard[];
}

export type FoundingStep =
  /**
   * `appoints` is the `instance` of the host that this host nominates to form the cluster, or null if it
   * nominates none yet.
   */
  | { readonly kind: "wait"; readonly why: string; readonly appoints: string | null }
  /** The host keeps checking, but cannot continue until a person changes something. */
  | { readonly kind: "ask"; readonly why: string }
  /** The host joins a cluster. The member at any of these addresses can admit it. */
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
  // A cluster with data is joined even if some of the listed hosts do not answer.
  const withData = clustersIn(present, true);
  if (withData.length > 0) return joinOnly(withData);
  // Otherwise all listed hosts must answer, because an unresponsive host may belong to a cluster with data.
  return whyIncomplete(view, present) ?? found(view, present);
}

/** A host that has answered, with the address at which it was asked. */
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

/** Decides the step for the case that all listed hosts have answered and none of them has data. */
function found(view: FoundingView, present: readonly Present[]): FoundingStep {
  const members = distinct(present);
  const names = members.map(({ name }) => name);
  const twice = names.find((name, index) => names.indexOf(name) !== index);
  if (twice !== undefined) return ask(`two hosts have the name ${twice}: change one of them`);
  const begun = clustersIn(present, false);
  if (begun.length > 0) return joinOnly(begun);
  const { formerCluster } = view;
  if (formerCluster !== null) return (formerCluster.kind === "ask" ? ask : wait)(formerCluster.why);
  // Another host's evidence of an earlier cluster applies too, because the backup storage may be mounted on
  // only one host.
  for (const { name, standing } of members)
    if (standing.kind === "empty" && standing.objection !== undefined)
      return wait(`on ${name}, ${standing.objection}`);
  // The nominee is chosen by its random id and not by its name, so no host is special, and a host that has
  // lost its disk is treated like a new one.
  const [first = ""] = members.map(({ instance }) => instance).toSorted();
  const isAgreed = members.every(({ standing }) => standing.kind === "empty" && standing.appoints === first);
  if (first === view.instance && isAgreed) return { kind: "form" };
  const name = members.find(({ instance }) => instance === first)?.name;
  return { kind: "wait", why: `${name} forms the cluster`, appoints: first };
}

/**
 * Groups the answering members by their cluster, including only clusters whose initialization has started, or
 * only those where it has not.
 */
function clustersIn(present: readonly Present[], isInitialized: boolean): readonly (readonly Present[])[] {
  const clusters = new Map<string, Present[]>();
  for (const each of present) {
    const { standing } = each.presence;
    if (standing.kind !== "member" || standing.isInitialized !== isInitialized) continue;
    clusters.set(standing.clusterId, [...(clusters.get(standing.clusterId) ?? []), each]);
  }
  return [...clusters.values()];
}

/** Returns the step that joins the only cluster, or that asks for a person if there are several clusters. */
function joinOnly(clusters: readonly (readonly Present[])[]): FoundingStep {
  const [only = [], other] = clusters;
  if (other === undefined) return { kind: "join", addresses: only.map(({ address }) => address) };
  const [a, b] = [only, other].map((each) => each[0]?.presence.name);
  return ask(
    `${a} and ${b} belong to different clusters: remove the hosts of one of them from [cluster] members, or use 'guacamole join'`,
  );
}

/** Returns each answering host once, because two addresses may lead to the same host. */
function distinct(present: readonly Present[]): readonly Presence[] {
  return [...new Map(present.map(({ presence }) => [presence.instance, presence])).values()];
}

function wait(why: string): FoundingStep {
  return { kind: "wait", why, appoints: null };
}

function ask(why: string): FoundingStep {
  return { kind: "ask", why };
}
