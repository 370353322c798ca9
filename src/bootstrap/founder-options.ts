/** What the founder and its parts work with. */
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { Result } from "../base/result.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { MemberStatus } from "../cluster/observation.ts";
import type { Route } from "../system/http.ts";

/** The section `[cluster]` of the host's file. */
export interface FoundingConfig {
  readonly clusterName: string;
  /** The configured hosts. A name may stand for several. */
  readonly members: readonly { readonly host: string; readonly port: number }[];
  /** The minimum number of members of a new cluster. */
  readonly size: number;
  readonly secret: string;
  /** Where the cluster has a backup that guacamole cannot see, for messages. Null: none is configured. */
  readonly backup: string | null;
  /** Absent: none is configured. */
  readonly specFile?: string;
}

/** What a founder is given. */
export interface FounderOptions {
  readonly config: FoundingConfig;
  readonly name: string;
  /** host:port of this member's API, for other hosts. */
  readonly address: string;
  /** The id of this process. */
  readonly instance: string;
  readonly clock: Clock;
  readonly log: Log;
  /** This member's present state. `entering`: it is forming, joining or starting. */
  readonly member: () => null | "entering" | FoundMember;
  /** Looks outside the hosts for a sign that this cluster has existed before. */
  readonly formerCluster: (plan: SitePlan | null) => Promise<Hold | null>;
  /** Tells whoever waits for it what has become of the spec file. `refusal` null: it is accepted, and the data is to come later. */
  readonly noteVerdict: (plan: Result<SitePlan | null, string>, refusal: string | null) => Promise<void>;
  /** Sends a request to this member's own API, with all rights. */
  readonly asOwner: (
    method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE",
    path: string,
    body?: object,
    /** For the audit trail, in place of the usual one. */
    reason?: string,
    ifGeneration?: number,
  ) => Promise<Result<Readonly<Record<string, unknown>>, OwnRefusal>>;
  /** Reads what the spec file says of this cluster. Null: there is none. The error has the line and the way out. */
  readonly readPlan: (part: PlanPart) => Promise<Result<SitePlan | null, string>>;
  /** How this host reaches the API of another site. */
  readonly siteRoute: Route;
}

/** `links`: only each `follow` is read and checked. That costs the same for any spec, and a flaw in the settings holds up no link. */
export type PlanPart = "all" | "links";

/** Why nothing is done now. `ask`: it needs a person to change something. */
export interface Hold {
  readonly kind: "wait" | "ask";
  readonly why: string;
  /** Absent: it says nothing of the spec file. */
  readonly spec?: "refused" | "accepted";
}

/** An error answer of the member's own API. */
export interface OwnRefusal {
  readonly status: number;
  readonly code: string;
  /** With the way out. */
  readonly why: string;
  readonly errors?: readonly { readonly field: string; readonly message: string }[];
}

/** What a spec file says of one cluster, with its secrets read. */
export interface SitePlan {
  /** Equal on two hosts if their plans are. */
  readonly mark: string;
  /** The bodies of `PUT /v1/spec` and `POST /v1/cluster/initialize`. */
  readonly sections: object;
  readonly initialize: object;
  /** The sections have passwords out of files. */
  readonly hasPasswords: boolean;
  /** The query `fromFiles` of `PUT /v1/spec`. Absent: no setting needs it. */
  readonly fromFiles?: string | undefined;
  /** `source`: as in `POST /v1/site/source`. Null: the cluster makes data of its own. */
  readonly follow: FollowedSite | { readonly source: object } | null;
  /** The sites whose `follow` names this one. */
  readonly followers: readonly SharingSite[];
  /** The paths of the files with those secrets. */
  readonly files: readonly string[];
  /** Words a refusal of one of its parts, with the place in the file. */
  readonly explain: (part: "sections" | "initialize" | "follow", refusal: OwnRefusal) => string;
}

/** Another site, and the secret that links the two. */
export interface SharingSite {
  readonly site: string;
  readonly secret: string;
}

/** The site that a cluster is to follow. */
export interface FollowedSite extends SharingSite {
  /** host:port of its APIs. */
  readonly hosts: readonly string[];
}

/** A member whose control plane runs. */
export interface FoundMember {
  readonly consensus: Consensus;
  readonly selfId: MemberStatus["memberId"];
  /** Null before its first status. */
  readonly status: MemberStatus | null;
}
