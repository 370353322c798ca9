import type { Lsn } from "../../base/lsn.ts";
import type { UpgradedData, UpgradePlan } from "./major-upgrade.ts";

/** The next phase of an upgrade. `commit` makes the data of the other major the cluster's. */
export type UpgradeAdvance =
  | { readonly to: "rehearsing" | "stopping" | "commit" | "completing" }
  | { readonly to: "upgrading"; readonly endLsn: Lsn }
  | { readonly to: "relinking"; readonly made: UpgradedData }
  | { readonly to: "undoing"; readonly why: string };

export type UpgradeChange =
  | {
      readonly kind: "begin-upgrade";
      readonly operationId: string;
      readonly plan: UpgradePlan;
      /** For the operation's log. */
      readonly notes: readonly string[];
    }
  | {
      readonly kind: "advance-upgrade";
      readonly operationId: string;
      readonly advance: UpgradeAdvance;
      readonly notes: readonly string[];
    }
  /** An operator gives up all commits since the upgrade. */
  | { readonly kind: "begin-rollback"; readonly operationId: string }
  /** The standby that was kept changes to the new major, and so does the linked site, unless the end `isOfMember`. */
  | { readonly kind: "end-way-back"; readonly why: string; readonly isOfMember?: true };

/** All of them are of feature level 6. */
export const UPGRADE_CHANGES = [
  "begin-upgrade",
  "advance-upgrade",
  "begin-rollback",
  "end-way-back",
] as const satisfies readonly UpgradeChange["kind"][];
