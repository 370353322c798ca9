import type { PoolerDocument } from "../../api/pooler/pooler-documents.ts";
import { wholeNumber } from "../client/typed-values.ts";

/** The value of `--reserve`. @throws {InvalidArgumentError} */
export function reserveOption(text: string): number | "default" {
  return text === "default" ? text : wholeNumber(text);
}

/** The line of `pooler show`. None without a pooler. */
export function budgetLines({ budget, hosts }: PoolerDocument): readonly string[] {
  // A member of release 0.4.0 has no such field.
  if (budget == null)
    return hosts.length === 0 ? [] : ["connection budget: no pooler has counted the primary's connections"];
  const { used, connections, available, maxConnections, privileged, reserve, own } = budget;
  const taken = available < connections ? `, ${connections - available} taken by direct clients` : "";
  const sum = `max_connections ${maxConnections} - privileged ${privileged} - reserve ${reserve} - poolers' own ${own}`;
  return [`connection budget: ${used} of ${connections} connections in use${taken} (${sum})`];
}
