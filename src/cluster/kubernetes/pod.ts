/** The part of a member's status that only members in Kubernetes report (`roadmap/0027-kubernetes.md`). */

export interface PodStatus {
  /** The pod's IP address. */
  readonly ip: string;
  /**
   * The problems that the Raft leader has with Kubernetes objects. Only the leader reports them. Absent if
   * none is known.
   */
  readonly troubles?: readonly KubernetesProblem[];
  /**
   * True while the primary's Service may send writers to this pod. A former primary then still has to
   * disconnect its clients.
   */
  readonly mayGetWriters?: true;
}

export interface KubernetesProblem {
  /** The name of the affected Service or Secret. */
  readonly about: string;
  /**
   * True if applications may be unable to reach the primary through the Service. If absent, they are not
   * affected yet.
   */
  readonly isAstray?: true;
  readonly text: string;
  readonly hint: string;
}

/** The pods that the chart asks for: `<prefix>-0` to `<prefix>-<count - 1>`. */
export interface DesiredPods {
  readonly prefix: string;
  readonly count: number;
}

/**
 * Checks whether a member's pod is beyond the desired number of pods. A member that is not named like these
 * pods, such as a witness outside of Kubernetes, is never surplus.
 */
export function isSurplusPod({ prefix, count }: DesiredPods, name: string): boolean {
  const ordinal = name.startsWith(`${prefix}-`) ? name.slice(prefix.length + 1) : "";
  return /^(?:0|[1-9]\d*)$/.test(ordinal) && Number(ordinal) >= count;
}

/** Returns the names of the desired pods, which are also the names of their members. */
export function podNamesOf({ prefix, count }: DesiredPods): readonly string[] {
  return Array.from({ length: count }, (_, ordinal) => `${prefix}-${ordinal}`);
}

/** The members' verdict on a spec from the chart that they have not applied. */
export interface SpecVerdict {
  /**
   * When the verdict was written, by the writer's clock. It is only used to distinguish one verdict from the
   * next.
   */
  readonly atMs: number;
  /**
   * Why the spec is refused. Null if a cluster without data has accepted the spec, and is waiting for another
   * site or server.
   */
  readonly refusal: string | null;
}
