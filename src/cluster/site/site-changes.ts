import type { Epoch, Generation, MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { EpochPosition } from "../failover/timelines.ts";
import type { AccessSpec } from "../hba/hba-rule.ts";
import type { DeclaredChanges, PowerfulRoles } from "../roles/declared.ts";
import type { Renewal, Source, SourceHistory } from "./following.ts";
import type { OtherSite, SiteReport } from "./link.ts";

/** Who may connect. */
export interface MirroredAccess {
  readonly access: Omit<AccessSpec, "revision"> | null;
  readonly requiresTls: boolean;
  readonly powerfulRoles: PowerfulRoles;
}

/** A part of the way to the other site's `Mirror`, which fits into one command. */
export type MirrorStep = { readonly rules: MirroredAccess } | { readonly declares: DeclaredChanges };

/** The changes of a cluster that follows a primary elsewhere, or has a link to another site. */
export type SiteChange =
  /** Initializes the cluster as a copy of the source, which the head has seen just now. */
  | {
      readonly kind: "follow";
      readonly operationId: string;
      readonly headId: MemberId;
      readonly systemIdentifier: string;
      readonly address: string;
      readonly history: SourceHistory;
      /** What works less well with this source, for the operation's log. */
      readonly notices?: readonly string[];
      /** See `shared-secret.ts`. */
      readonly spentHashes?: readonly string[];
      readonly from:
        | { readonly source: Source }
        | {
            readonly link: {
              readonly id: string;
              readonly secret: string;
              readonly other: OtherSite;
              readonly theirs: SiteReport;
            };
          };
    }
  /** Other hosts or another login; null for a link. With `isAnew` the source is followed whatever its history, and every member is cloned. */
  | { readonly kind: "change-source"; readonly source: Source | null; readonly isAnew?: true }
  /** The source's primary is at this address, with this history. */
  | {
      readonly kind: "record-source";
      readonly epoch: Epoch;
      readonly address: string;
      readonly history: SourceHistory;
    }
  | { readonly kind: "halt-following"; readonly epoch: Epoch; readonly why: string }
  /** The head is to copy the linked site's data, which is of another major. */
  | { readonly kind: "begin-renewal"; readonly epoch: Epoch; readonly renewal: Renewal }
  /** This member has that copy, so it becomes the cluster's data. */
  | { readonly kind: "renew-site"; readonly epoch: Epoch; readonly memberId: MemberId }
  | { readonly kind: "move-head"; readonly epoch: Epoch; readonly memberId: MemberId }
  /** An operator ends the following. Without `loss`, the source was seen to have ended at `position`. */
  | {
      readonly kind: "begin-promotion";
      readonly operationId: string;
      readonly epoch: Epoch;
      readonly position: EpochPosition;
      readonly loss: string | null;
    }
  | { readonly kind: "abort-promotion"; readonly operationId: string; readonly reason: string }
  | {
      readonly kind: "add-link";
      readonly linkId: string;
      readonly secret: string;
      readonly expiresAtMs?: number;
      readonly sharedHash?: string;
    }
  /** New addresses and CAs of the other site. With `secret`, which replaces the token's: the first site to use the link. */
  | {
      readonly kind: "update-link";
      readonly linkId: string;
      readonly other: OtherSite;
      readonly secret?: string;
    }
  /** `isUnused`: only if no site has used it. `spentHashes`: see `shared-secret.ts`. */
  | {
      readonly kind: "remove-link";
      readonly linkId: string;
      readonly isUnused?: true;
      readonly spentHashes?: readonly string[];
    }
  | {
      readonly kind: "mirror-site";
      readonly linkId: string;
      readonly generation: Generation;
      readonly step: MirrorStep;
      /** As in `change-spec`. */
      readonly fromFiles?: readonly string[];
    }
  | { readonly kind: "hear-site"; readonly linkId: string; readonly report: SiteReport }
  /** The primary stops, for the other site. `mark`: of its timeline. */
  | {
      readonly kind: "begin-handover";
      readonly operationId: string;
      readonly epoch: Epoch;
      readonly mark: string | null;
      /** Of the spec whose roles and rules the other site was seen to have. */
      readonly generation?: Generation;
      /** As in `Offer`. */
      readonly slots?: readonly string[];
      readonly interrupts?: true;
    }
  /** The primary has stopped cleanly, and its last record begins before `lsn`. From here on nobody is appointed. */
  | { readonly kind: "cede"; readonly epoch: Epoch; readonly lsn: Lsn }
  /** Of these two only the first counts. */
  | { readonly kind: "take-offer"; readonly term: number; readonly epoch: Epoch }
  | { readonly kind: "refuse-offer"; readonly term: number; readonly why: string }
  /** An operator ends the wait for an answer to the offer, although the other site may have taken it. */
  | {
      readonly kind: "reclaim";
      readonly operationId: string;
      readonly term: number;
      readonly loss: string | null;
    };

/** Those of feature level 6. */
export const SITE_CHANGES = [
  ...(["follow", "change-source", "record-source", "halt-following", "move-head"] as const),
  ...(["begin-promotion", "abort-promotion", "add-link", "update-link", "remove-link", "hear-site"] as const),
  ...(["begin-handover", "cede", "take-offer", "refuse-offer", "reclaim", "mirror-site"] as const),
] satisfies readonly SiteChange["kind"][];
