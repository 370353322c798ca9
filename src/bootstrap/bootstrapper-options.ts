/** The types and dependencies that the `Bootstrapper` and the classes that it uses share. */
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { Result } from "../base/result.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { MemberStatus } from "../cluster/observation.ts";
import type { Route } from "../system/http.ts";

/** The section `[cluster]` of the host's configuration file. */
export interface BootstrapConfig {
  readonly clusterName: string;
  /** The configured hosts. One DNS name may resolve to several hosts. */
  readonly members: readonly { readonly host: string; readonly port: number }[];
  /** The minimum number of members of a new cluster. */
  readonly size: number;
  readonly secret: string;
  /**
   * The user's description of a backup that guacamole cannot see, or null if none is configured. If it is
   * set, empty hosts form no cluster, and the message quotes it.
   */
  readonly backup: string | null;
  /** The path of the spec file, if one is configured. */
  readonly specFile?: string;
}

/** The dependencies of a `Bootstrapper`. */
export interface BootstrapperOptions {
  readonly config: BootstrapConfig;
  /**
   * Reads `[cluster] members` as it is now, so that listing or unlisting a host needs no restart. Returns null if
   * the configuration is no longer valid.
   */
  readonly readListedHosts: () => BootstrapConfig["members"] | null;
  readonly name: string;
  /** The host:port at which other hosts reach this member's API. */
  readonly address: string;
  /** The random id of this process, which is new after each start. */
  readonly instance: string;
  readonly clock: Clock;
  readonly log: Log;
  /**
   * Returns this member's current state: null if it belongs to no cluster, and `entering` while it is
   * forming, joining or starting.
   */
  readonly member: () => null | "entering" | RunningMember;
  /**
   * Checks the backup storage and the Kubernetes Service for evidence that this cluster has existed before.
   */
  readonly formerCluster: (plan: ResolvedSiteSpec | null) => Promise<BootstrapHold | null>;
  /**
   * Reports the verdict on the spec file to whoever waits for it, which is Helm's hook. A null `refusal`
   * means that the spec is accepted, and that the data will be created later.
   */
  readonly reportVerdict: (
    plan: Result<ResolvedSiteSpec | null, string>,
    refusal: string | null,
  ) => Promise<void>;
  /** Sends a request to this member's own API, with all rights. */
  readonly asOwner: (
    method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE",
    path: string,
    body?: object,
    /** The reason for the audit trail, in place of the default reason. */
    reason?: string,
    ifGeneration?: number,
  ) => Promise<Result<Readonly<Record<string, unknown>>, LocalApiRefusal>>;
  /**
   * Reads the part of the spec file that applies to this cluster. The value is null if there is no spec file.
   * The error includes the line number and the remedy.
   */
  readonly readPlan: (part: SpecReadScope) => Promise<Result<ResolvedSiteSpec | null, string>>;
  /** How this host reaches the API of another site. */
  readonly siteRoute: Route;
}

/**
 * How much of the spec file is read. With `links`, only the `follow` sections, which link a standby cluster
 * to its primary site, are read and checked. That costs the same for a spec of any size, and an error in the
 * other settings cannot block a link.
 */
export type SpecReadScope = "all" | "links";

/**
 * The reason why the bootstrap does not continue now. The kind `ask` means that a person has to change
 * something.
 */
export interface BootstrapHold {
  readonly kind: "wait" | "ask";
  readonly why: string;
  /**
   * Whether this reason for waiting means that the spec file is refused or accepted. Absent if it means
   * neither.
   */
  readonly spec?: "refused" | "accepted";
}

/** An error answer of the member's own API. */
export interface LocalApiRefusal {
  readonly status: number;
  readonly code: string;
  /** The error's text, including its remedy. */
  readonly why: string;
  readonly errors?: readonly { readonly field: string; readonly message: string }[];
}

/** The part of a spec file that applies to one cluster, with the secrets that it refers to already read. */
export interface ResolvedSiteSpec {
  /** A hash of this resolved spec, which is equal on two hosts if their resolved specs are equal. */
  readonly mark: string;
  /**
   * `sections` is the body of `PUT /v1/spec`, and `initialize` is the body of `POST /v1/cluster/initialize`.
   */
  readonly sections: object;
  readonly initialize: object;
  /** Whether `sections` contains passwords that were read from files. */
  readonly hasPasswords: boolean;
  /**
   * The query parameter `fromFiles` of `PUT /v1/spec`, which names the settings whose values are secrets read
   * from files. Absent if there are none.
   */
  readonly fromFiles?: string | undefined;
  /**
   * What this cluster replicates from: another site, or a server (`source`, as in `POST /v1/site/source`).
   * Null if the cluster creates its own data.
   */
  readonly follow: FollowedSite | { readonly source: object } | null;
  /** The sites whose `follow` section names this cluster. */
  readonly followers: readonly SiteSecret[];
  /** The paths of the files from which the spec's secrets are read. */
  readonly files: readonly string[];
  /**
   * Formats the API's refusal of one part of this resolved spec, with that part's location in the spec file.
   */
  readonly explainRefusal: (part: "sections" | "initialize" | "follow", refusal: LocalApiRefusal) => string;
}

/** The name of another site, and the shared secret with which the two sites are linked. */
export interface SiteSecret {
  readonly site: string;
  readonly secret: string;
}

/** The site of which this cluster is to become a standby cluster. */
export interface FollowedSite extends SiteSecret {
  /** The host:port of each of that site's APIs. */
  readonly hosts: readonly string[];
}

/** A member that belongs to a cluster and whose control plane is running. */
export interface RunningMember {
  readonly consensus: Consensus;
  readonly selfId: MemberStatus["memberId"];
  /** The member's own latest status, or null before the first one. */
  readonly status: MemberStatus | null;
}
