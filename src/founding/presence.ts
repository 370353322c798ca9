/** The messages between hosts with the same secret that look for their cluster. */
import { parseJson } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";

/** What a host reports about itself. */
export interface Presence {
  /** The id of its process, new after each start. It shows that two addresses belong to the same host. */
  readonly instance: string;
  readonly name: string;
  /** The name of its cluster, or of the cluster that it looks for. */
  readonly clusterName: string;
  readonly standing: Standing;
}

export type Standing =
  /** It has never belonged to a cluster. `appoints`: the host that it would let form one; null: none yet. */
  | { readonly kind: "empty"; readonly appoints: string | null }
  /** It is forming or joining, or it has just started and does not know its cluster's state yet. */
  | { readonly kind: "entering" }
  /** `isInitialized`: the creation of PostgreSQL's data has begun. */
  | { readonly kind: "member"; readonly clusterId: string; readonly isInitialized: boolean };

export type Question =
  | { readonly kind: "presence" }
  /** An empty host asks a member for a join token. `address`: its own API. */
  | {
      readonly kind: "join-token";
      readonly instance: string;
      readonly name: string;
      readonly address: string;
    };

export type Answer =
  | { readonly kind: "presence"; readonly presence: Presence }
  | { readonly kind: "join-token"; readonly token: string }
  | { readonly kind: "refused"; readonly why: string };

/** The sender knows the secret, but may run another release. */
export function parseQuestion(text: string): Result<Question, string> {
  const said = parseObject(text);
  if (said?.["kind"] === "presence") return ok({ kind: "presence" });
  const { kind, instance, name, address } = said ?? {};
  if (kind === "join-token" && isText(instance) && isText(name) && isText(address))
    return ok({ kind, instance, name, address });
  return err("the question is of another release");
}

export function parseAnswer(text: string): Result<Answer, string> {
  const said = parseObject(text);
  const { kind, token, why } = said ?? {};
  if (kind === "join-token" && isText(token)) return ok({ kind, token });
  if (kind === "refused" && isText(why)) return ok({ kind, why });
  const presence = kind === "presence" ? parsePresence(said?.["presence"]) : null;
  return presence === null ? err("its answer is of another release") : ok({ kind: "presence", presence });
}

function parsePresence(value: unknown): Presence | null {
  if (!isObject(value)) return null;
  const { instance, name, clusterName } = value;
  const standing = parseStanding(value["standing"]);
  if (!isText(instance) || !isText(name) || !isText(clusterName) || standing === null) return null;
  return { instance, name, clusterName, standing };
}

function parseStanding(value: unknown): Standing | null {
  if (!isObject(value)) return null;
  const { kind, appoints, clusterId, isInitialized } = value;
  if (kind === "entering") return { kind };
  if (kind === "empty" && (appoints === null || isText(appoints))) return { kind, appoints };
  if (kind === "member" && isText(clusterId) && typeof isInitialized === "boolean")
    return { kind, clusterId, isInitialized };
  return null;
}

type Unknowns = Readonly<Record<string, unknown>>;

function parseObject(text: string): Unknowns | null {
  try {
    const value = parseJson(text);
    return isObject(value) ? value : null;
  } catch {
    return null;
  }
}

function isObject(value: unknown): value is Unknowns {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}
