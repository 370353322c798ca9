/** Keeps a database from being reported as in force while a cancelled drop can still remove it, or an object in it. */
import type { CatalogStatement, DeclaredProblem } from "../../cluster/roles/catalog.ts";
import type { CatalogStep } from "./catalog-step.ts";

/** Returns a problem for each database with a drop that is running, although no step asks for it any more. */
export function cancelledDropProblems(
  running: readonly CatalogStatement[],
  steps: readonly CatalogStep[],
): readonly DeclaredProblem[] {
  return running.flatMap((statement) => {
    const name = databaseOf(statement);
    const isPlanned = steps.some((step) => step.statement.kind === statement.kind && step.item.name === name);
    if (name === null || !statement.kind.startsWith("drop-") || isPlanned) return [];
    const reason = `A statement from before the drop was cancelled is still running (${statement.kind}). If it succeeds, the object is created anew.`;
    return { kind: "database", name, state: "pending", reason };
  });
}

function databaseOf(statement: CatalogStatement): string | null {
  if ("inside" in statement) return statement.inside;
  return statement.kind === "drop-database" ? statement.database : null;
}
