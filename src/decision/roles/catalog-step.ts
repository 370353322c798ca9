/** The types of a plan that brings the primary's roles and databases in line with their declarations. */
import type {
  CatalogStatement,
  DeclaredItem,
  DeclaredProblem,
  LogicalStatement,
} from "../../cluster/roles/catalog.ts";

/** One statement or action that brings a role or a database closer to its declaration. */
export interface CatalogStep {
  readonly item: DeclaredItem;
  readonly statement: CatalogStatement;
  /** The part that differs from the declaration. It contains only names, never a secret. */
  readonly what: string;
  /**
   * The time, by the clock of `ObservedCatalog.now`, at which the step became necessary without any command,
   * as when an old password expires. Until then the server matched the declaration, so the step does not
   * indicate a manual change.
   */
  readonly dueAt?: string;
  /**
   * Set if the step is routine maintenance. Its cause is not a manual change, so it is not treated as drift.
   */
  readonly isUpkeep?: true;
  /** Set if the step locks a role that is to be dropped, so that it is left out whenever the drop is. */
  readonly precedesDrop?: true;
}

export interface CatalogPlan {
  /** The steps, in the order in which they must be executed. */
  readonly steps: readonly CatalogStep[];
  /**
   * The declarations, or parts of them, that cannot be carried out. The plan has no steps for an impossible
   * declaration. If only single parts such as privileges or memberships are impossible, it has the steps for the other
   * parts.
   */
  readonly impossible: readonly DeclaredProblem[];
}

/** The part of a plan for publications, subscriptions or logical slots. */
export interface LogicalPlan {
  readonly steps: readonly {
    readonly statement: LogicalStatement;
    readonly what: string;
    readonly isUpkeep?: true;
  }[];
  /**
   * The parts that cannot be carried out, each with a sentence that gives the reason. With the state
   * `pending`, the part only has to wait.
   */
  readonly unmet: readonly {
    readonly what: string;
    readonly reason: string;
    readonly state?: "pending";
    readonly missingSlot?: string;
  }[];
}
