/** What `status` and the console begin with. */
import type { ClusterDocument } from "./cluster-documents.ts";

export interface Worst {
  readonly severity: "critical" | "warning";
  readonly text: string;
}

/** The first sentence of the worst warning, which the API lists first. Null: there is none, or each may be intended. */
export function worstWarning({ warnings: [worst] }: ClusterDocument): Worst | null {
  if (worst === undefined || worst.severity === "info") return null;
  return { severity: worst.severity ?? "warning", text: worst.text.split(/(?<=\.) /, 1).join("") };
}
