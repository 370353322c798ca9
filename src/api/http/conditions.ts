/**
 * The conditions that a write may carry (RFC 9110, section 13). Each is honoured or refused, because a
 * condition that is ignored makes the very change that the caller wanted to prevent.
 */
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { ApiProblem, invalidField } from "./problem.ts";
import { requireEpochState } from "./read-snapshot.ts";

/** The role, database or other single item that a request's path names. */
export interface Item {
  /** The item in a sentence, such as "role 'app'". */
  readonly label: string;
  /** Whether the spec has the item, has its drop, or has neither. */
  readonly declared: "present" | "absent" | null;
  /**
   * Looks for an item that is not declared as present on the primary.
   * @throws {ApiProblem} 409 or 503 if the primary cannot tell.
   */
  findOnServer(): Promise<"exists" | "being-dropped" | "missing">;
}

/** The conditions that an endpoint honours. */
export interface HonouredConditions {
  readonly ifMatch: boolean;
  readonly createOnly: boolean;
}

/** @throws {ApiProblem} 422 if a write has a condition that its endpoint does not honour. */
export function refuseUnknownConditions({ ifMatch, createOnly }: HonouredConditions, headers: Headers): void {
  const refusal = (header: string, why: string) => invalidField(header, why, "Nothing was changed.");
  if (headers.has("if-unmodified-since"))
    throw refusal("If-Unmodified-Since", "the API has no modification dates, so use If-Match");
  if (headers.has("if-match") && !ifMatch) throw refusal("If-Match", "this route takes no condition");
  const ifNoneMatch = headers.get("if-none-match");
  if (ifNoneMatch === null) return;
  if (!createOnly) throw refusal("If-None-Match", "only a route that creates the item in its path takes it");
  if (ifNoneMatch !== "*") throw refusal("If-None-Match", "a write takes only the value *");
}

/**
 * Checks `If-Match: *` ("update only") and `If-None-Match: *` ("create only"). The result holds until the
 * commit, because the change is based on the generation of the same snapshot.
 *
 * An item that only PostgreSQL has meets neither condition, so that neither takes over somebody else's.
 *
 * @throws {ApiProblem} 412 if a condition does not hold, and 409 while the name is not free yet.
 */
export async function requireItemConditions(
  { method, headers }: Request,
  snapshot: ClusterSnapshot,
  item: Item,
): Promise<void> {
  // A `DELETE` also applies to the declaration of a drop, which it repeats or removes.
  const isDeclared = item.declared === "present" || (method === "DELETE" && item.declared === "absent");
  if (headers.get("if-match") === "*" && !isDeclared)
    throw new ApiProblem({
      status: 412,
      code: "item-missing",
      detail: `The spec has no ${item.label}, or only its drop, and the request has If-Match: *. Nothing was changed.`,
    });
  if (!headers.has("if-none-match")) return;
  if (isDeclared) throw itemExistsProblem(`The spec already has the ${item.label}`);
  requireEpochState(snapshot, `to check that the ${item.label} does not exist`);
  const found = await item.findOnServer();
  if (found === "exists") throw itemExistsProblem(`PostgreSQL already has the ${item.label}`);
  if (found === "being-dropped")
    throw new ApiProblem({
      status: 409,
      code: "drop-pending",
      detail: `The ${item.label} is still being dropped. Nothing was changed.`,
      hint: "Repeat the request when the drop is done. A GET shows what the drop waits for.",
      headers: { "retry-after": "1" },
    });
}

function itemExistsProblem(finding: string): ApiProblem {
  return new ApiProblem({
    status: 412,
    code: "item-exists",
    detail: `${finding}, and the request has If-None-Match: *. Nothing was changed.`,
    hint: "Choose another name. Without that header, the request changes the existing one.",
  });
}
