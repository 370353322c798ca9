/**
 * Decides what a host does that has never belonged to a cluster (roadmap/0015-automatic-initialization.md).
 *
 * The host joins a cluster with data as soon as one answers. Otherwise all listed hosts must answer first,
 * because an unresponsive host may have the data. It then joins a cluster without data if there is one. If
 * all hosts are empty, each nominates the host with the smallest random `instance` id, and that host forms
 * the cluster once all have nominated it.
 */
import type { BootstrapHold } from "./bootstrapper-options.ts";
import type { HostSelfReport } from "./presence.ts";

/** The answer from one address of `[cluster] members`. */
export interface HostAnswer {
  readonly address: string;
  /** Null if no host with the right secret answered at this address. `problem` then says why. */
  readonly presence: HostSelfReport | null;
  readonly problem: string | null;
}

export interface BootstrapView {
  /** The random id of this host's process. */
  readonly instance: string;
  readonly clusterName: string;
  /** The minimum number of members of a new cluster. */
  readonly size: number;
  /**
   * The reason to suspect that the cluster has existed before, with the remedies. Null if this host has found
   * no such evidence.
   */
  readonly formerCluster: BootstrapHold | null;
  /** The answers of the listed hosts, with one entry for each address. */
  readonly heard: readonly HostAnswer[];
}

export type BootstrapStep =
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

export function decideBootstrap(view: BootstrapView): BootstrapStep {
  const { heard: hostAnswers, clusterName } = view;
  const responders = hostAnswers.flatMap(({ address, presence }) =>
    presence === null ? [] : [{ address, presence }],
  );
  const foreignHost = responders.find(({ presence }) => presence.clusterName !== clusterName)?.presence;
  if (foreignHost !== undefined)
    return needsPerson(
      `${foreignHost.name} belongs to the cluster '${foreignHost.clusterName}', but this host looks for '${clusterName}': correct [cluster] name or members`,
    );
  // A cluster with data is joined even if some of the listed hosts do not answer.
  const clustersWithData = clustersIn(responders, true);
  if (clustersWithData.length > 0) return joinOnlyCluster(clustersWithData);
  // Otherwise all listed hosts must answer, because an unresponsive host may belong to a cluster with data.
  return waitForAllHosts(view, responders) ?? decideWithoutData(view, responders);
}

/** A host that has answered, with the address at which it was asked. */
interface Responder {
  readonly address: string;
  readonly presence: HostSelfReport;
}

function waitForAllHosts(
  { instance, size, heard: hostAnswers }: BootstrapView,
  responders: readonly Responder[],
) {
  const unanswered = hostAnswers.filter(({ presence }) => presence === null);
  if (unanswered.length > 0)
    return wait(
      `no answer from ${unanswered.map(({ address, problem }) => `${address} (${problem})`).join(", ")}`,
    );
  const hosts = distinctHosts(responders);
  if (hosts.length < size) return wait(`${hosts.length} of ${size} hosts have answered`);
  if (hosts.every((member) => member.instance !== instance))
    return wait("this host is not in [cluster] members, so it can only join, and there is no cluster yet");
  const enteringHost = hosts.find(({ standing }) => standing.kind === "entering");
  return enteringHost === undefined ? null : wait(`${enteringHost.name} is forming, joining or starting`);
}

/** Decides the step for the case that all listed hosts have answered and none of them has data. */
function decideWithoutData(view: BootstrapView, responders: readonly Responder[]): BootstrapStep {
  const hosts = distinctHosts(responders);
  const names = hosts.map(({ name }) => name);
  const duplicateName = names.find((name, index) => names.indexOf(name) !== index);
  if (duplicateName !== undefined)
    return needsPerson(`two hosts have the name ${duplicateName}: change one of them`);
  const clustersWithoutData = clustersIn(responders, false);
  if (clustersWithoutData.length > 0) return joinOnlyCluster(clustersWithoutData);
  const { formerCluster } = view;
  if (formerCluster !== null) return (formerCluster.kind === "ask" ? needsPerson : wait)(formerCluster.why);
  // Another host's evidence of an earlier cluster applies too, because the backup storage may be mounted on
  // only one host.
  for (const { name, standing } of hosts)
    if (standing.kind === "empty" && standing.objection !== undefined)
      return wait(`on ${name}, ${standing.objection}`);
  // The nominee is chosen by its random id and not by its name, so no host is special, and a host that has
  // lost its disk is treated like a new one.
  const [nominee = ""] = hosts.map(({ instance }) => instance).toSorted();
  const isAgreed = hosts.every(({ standing }) => standing.kind === "empty" && standing.appoints === nominee);
  if (nominee === view.instance && isAgreed) return { kind: "form" };
  const name = hosts.find(({ instance }) => instance === nominee)?.name;
  return { kind: "wait", why: `${name} forms the cluster`, appoints: nominee };
}

/**
 * Groups the answering members by their cluster, including only clusters whose initialization has started, or
 * only those where it has not.
 */
function clustersIn(
  responders: readonly Responder[],
  isInitialized: boolean,
): readonly (readonly Responder[])[] {
  const clusters = new Map<string, Responder[]>();
  for (const each of responders) {
    const { standing } = each.presence;
    if (standing.kind !== "member" || standing.isInitialized !== isInitialized) continue;
    clusters.set(standing.clusterId, [...(clusters.get(standing.clusterId) ?? []), each]);
  }
  return [...clusters.values()];
}

/** Returns the step that joins the only cluster, or that asks for a person if there are several clusters. */
function joinOnlyCluster(clusters: readonly (readonly Responder[])[]): BootstrapStep {
  const [only = [], other] = clusters;
  if (other === undefined) return { kind: "join", addresses: only.map(({ address }) => address) };
  const [a, b] = [only, other].map((each) => each[0]?.presence.name);
  return needsPerson(
    `${a} and ${b} belong to different clusters: remove the hosts of one of them from [cluster] members, or use 'guacamole join'`,
  );
}

/** Returns each answering host once, because two addresses may lead to the same host. */
function distinctHosts(responders: readonly Responder[]): readonly HostSelfReport[] {
  return [...new Map(responders.map(({ presence }) => [presence.instance, presence])).values()];
}

function wait(why: string): BootstrapStep {
  return { kind: "wait", why, appoints: null };
}

function needsPerson(why: string): BootstrapStep {
  return { kind: "ask", why };
}
