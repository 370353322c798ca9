/** Tells a request with `If-None-Match: *` whether a name is free on the primary. */
import { OBJECT_NAMES } from "../../cluster/roles/calls.ts";
import type { DeclaredReport, ObjectNames } from "../../cluster/roles/catalog.ts";
import { askPrimary } from "../http/ask-primary.ts";
import type { Item } from "../http/conditions.ts";
import type { ClusterCall } from "../http/endpoint.ts";
import { ApiProblem } from "../http/problem.ts";
import { askDeclaredReport, type DeclarationState } from "./declared-state.ts";

type PrimaryCall = Pick<ClusterCall, "ports" | "snapshot">;

interface NamedObject {
  readonly kind: keyof ObjectNames;
  readonly name: string;
  /** The database that contains the object. Absent if its name is unique in the whole server. */
  readonly database?: string;
}

/**
 * Returns the item for an object that the primary's catalog loop creates and drops.
 * @param dropStateIn returns the state of the object's declared drop.
 */
export function declaredItem(
  call: PrimaryCall,
  object: NamedObject,
  declared: Item["declared"],
  dropStateIn: (report: { readonly ok: true; readonly value: DeclaredReport }) => DeclarationState,
): Item {
  return {
    label: `${object.kind} '${object.name.slice(0, 80)}'`,
    declared,
    async findOnServer() {
      // The catalogs do not show that a drop is done, because the object's creation may still be under way.
      if (declared === "absent") {
        const report = await askDeclaredReport(call.ports, call.snapshot);
        if (!report.ok) throw primarySilentProblem(report.error);
        const { state } = dropStateIn(report);
        if (state === "pending" || state === "impossible") return "being-dropped";
      }
      return findOnPrimary(call, object);
    },
  };
}

/** @throws {ApiProblem} 503 if the primary does not answer. */
export async function findOnPrimary(
  { ports, snapshot }: PrimaryCall,
  { kind, name, database }: NamedObject,
): Promise<"exists" | "missing"> {
  const answer = await askPrimary(ports, snapshot, OBJECT_NAMES, { database: database ?? null });
  if (!answer.ok) throw primarySilentProblem(answer.error);
  // The names inside a database are absent if that database does not exist.
  return answer.value[kind]?.includes(name) === true ? "exists" : "missing";
}

function primarySilentProblem(why: string): ApiProblem {
  return new ApiProblem({
    status: 503,
    code: "member-unreachable",
    detail: `It is unknown whether the name is free, because ${why}. Nothing was changed.`,
    headers: { "retry-after": "1" },
  });
}
