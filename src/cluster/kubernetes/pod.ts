/** What a member in Kubernetes reports (`roadmap/0027-kubernetes.md`). */

export interface PodStatus {
  /** The pod's address. */
  readonly ip: string;
  /** Of the leader. Absent: nothing is known to be wrong. */
  readonly troubles?: readonly KubernetesTrouble[];
}

export interface KubernetesTrouble {
  /** The name of the Service or the Secret. */
  readonly about: string;
  /** Applications may not reach the primary. Absent: they are not affected yet. */
  readonly isAstray?: true;
  readonly text: string;
  readonly hint: string;
}

/** The pods that the chart asks for: `<prefix>-0` to `<prefix>-<count - 1>`. */
export interface WantedPods {
  readonly prefix: string;
  readonly count: number;
}

/** A member with another name, such as a witness outside of Kubernetes, is never surplus. */
export function isSurplus({ prefix, count }: WantedPods, name: string): boolean {
  const ordinal = name.startsWith(`${prefix}-`) ? name.slice(prefix.length + 1) : "";
  return /^(?:0|[1-9]\d*)$/.test(ordinal) && Number(ordinal) >= count;
}

/** Of the pods, and so of their members. */
export function namesOf({ prefix, count }: WantedPods): readonly string[] {
  return Array.from({ length: count }, (_, ordinal) => `${prefix}-${ordinal}`);
}

/** What the members say of a spec of the chart's that they have not applied. */
export interface SpecVerdict {
  /** By the writer's clock. It only tells one verdict from the next. */
  readonly atMs: number;
  /** Null: a cluster without data has accepted it, and waits for another site or server. */
  readonly refusal: string | null;
}
