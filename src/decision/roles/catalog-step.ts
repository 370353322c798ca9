import type {
  CatalogStatement,
  DeclaredItem,
  DeclaredProblem,
  LogicalStatement,
} from "../../cluster/roles/catalog.ts";

/** One statement or action towards a declaration. */
export interface CatalogStep {
  readonly item: DeclaredItem;
  readonly statement: CatalogStatement;
  /** What differs: only names, never a secret. */
  readonly what: string;
  /** It is due since this time (`ObservedCatalog.now`). Before that everything was as declared, so nobody has changed it by hand. */
  readonly dueAt?: string;
  /** It follows from something else than a change by hand, so it is no drift. */
  readonly isUpkeep?: true;
}

export interface CatalogPlan {
  /** In the order of execution. */
  readonly steps: readonly CatalogStep[];
  /** Impossible declarations. Nothing of them is done, except that possible privileges are granted. */
  readonly impossible: readonly DeclaredProblem[];
}

/** The part of a plan for publications, subscriptions or logical slots. */
export interface LogicalPlan {
  readonly steps: readonly {
    readonly statement: LogicalStatement;
    readonly what: string;
    readonly isUpkeep?: true;
  }[];
  /** Why something cannot be done, each in a sentence. `pending`: it only has to wait. */
  readonly unmet: readonly { readonly what: string; readonly reason: string; readonly state?: "pending" }[];
}
