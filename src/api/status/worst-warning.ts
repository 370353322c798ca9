/** Picks the most severe problem, which `guacamole status` and the console show first. */
import type { ClusterDocument } from "./cluster-documents.ts";

export interface WorstProblem {
  readonly severity: "critical" | "warning";
  readonly text: string;
}

/**
 * Returns the first sentence of the most severe warning, which the API lists first. Null if there are no
 * warnings, or only those of severity `info`, which may be intended.
 */
export function worstWarning({ warnings: [worst] }: ClusterDocument): WorstProblem | null {
  if (worst === undefined || worst.severity === "info") return null;
  return { severity: worst.severity ?? "warning", text: worst.text.split(/(?<=\.) /, 1).join("") };
}
