/**
 * Follows the Secret with the spec's passwords, if the chart's value `followSpecSecret` asks for that.
 *
 * The Secret is read through Kubernetes' API, because its mounted files lag, and could bring an old password
 * back. A password is set only when its key changes, so one that a person has set in an emergency stays until
 * then. The digests of the keys as they were last seen are data of the chart's own Secret: there they outlast
 * the leader, and are as protected as the spec.
 */
import { parseJsonObject } from "../../base/nesting.ts";
import { ownProperty } from "../../base/records.ts";
import { ok, type Result } from "../../base/result.ts";
import { roleSpecOf } from "../../cluster/roles/declared.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { CHART_SECRETS_DIRECTORY, secretValueOf } from "./chart-secret.ts";
import type { KubernetesObject } from "./kubernetes-port.ts";

/** The contents of a Secret's keys. */
export type SecretFiles = ReadonlyMap<string, Uint8Array>;

export interface PasswordFromFile {
  /** The password's place in the spec, such as `declared`, `roles`, NAME, `password`. */
  readonly path: readonly string[];
  readonly file: string;
  readonly value: string;
}

export type Refusal = { readonly status: number; readonly why: string };

/** Sends a request to this member's own API, with all rights. */
export type AsOwner = (
  method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE",
  path: string,
  body?: object,
  reason?: string,
  ifGeneration?: number,
) => Promise<Result<unknown, Refusal>>;

type Digests = Readonly<Record<string, string>>;

const DIGESTS_KEY = "seen-keys";
const AUDIT_REASON = "its key has changed in the chart's specSecret";

export function filesOf({ data = {} }: KubernetesObject): SecretFiles {
  return new Map(Object.entries(data).map(([key, encoded = ""]) => [key, Buffer.from(encoded, "base64")]));
}

function recordedDigestsIn(chartSecret: KubernetesObject): Digests | null {
  return parseJsonObject<Digests>(secretValueOf(chartSecret, DIGESTS_KEY) ?? "");
}

/** The chart's Secret's uid is the salt, so that no prepared table of digests helps. */
function digestOf({ metadata }: KubernetesObject, contents: Uint8Array): string {
  return Bun.CryptoHasher.hash("sha256", Buffer.concat([Buffer.from(metadata.uid ?? ""), contents]), "hex");
}

/** Returns the keys that have changed since they were recorded. Null if none were recorded yet. */
export function changedKeysOf(chartSecret: KubernetesObject, files: SecretFiles): readonly string[] | null {
  const recorded = recordedDigestsIn(chartSecret);
  if (recorded === null) return null;
  return [...files].flatMap(([key, contents]) =>
    ownProperty(recorded, key) === digestOf(chartSecret, contents) ? [] : key,
  );
}

/**
 * Returns the chart's Secret with a record of these files, except for the keys in `pendingKeys`. The record of
 * a key that is missing stays, so that its password is not set again when the key returns unchanged.
 */
export function withSeenKeys(
  chartSecret: KubernetesObject,
  files: SecretFiles,
  pendingKeys: readonly string[] = [],
): KubernetesObject {
  const seen = [...files].filter(([key]) => !pendingKeys.includes(key));
  const digests = {
    ...recordedDigestsIn(chartSecret),
    ...Object.fromEntries(seen.map(([key, contents]) => [key, digestOf(chartSecret, contents)])),
  };
  return { ...chartSecret, data: { ...chartSecret.data, [DIGESTS_KEY]: btoa(JSON.stringify(digests)) } };
}

/** Sets the passwords that come from these keys. Returns the refusal for each key that has one. */
export async function setPasswordsOf(
  keys: readonly string[],
  passwords: readonly PasswordFromFile[],
  asOwner: AsOwner,
  currentState: () => ClusterState,
): Promise<ReadonlyMap<string, Refusal>> {
  const refusals = new Map<string, Refusal>();
  for (const password of passwords) {
    const key = keys.find((each) => password.file === `${CHART_SECRETS_DIRECTORY}/${each}`);
    if (key === undefined) continue;
    const answer = await setPassword(password, asOwner, currentState());
    if (!answer.ok) refusals.set(key, answer.error);
  }
  return refusals;
}

/** Sets one password. A role or a subscription that a person has dropped or forgotten is not declared again. */
async function setPassword(
  { path, value: password }: PasswordFromFile,
  asOwner: AsOwner,
  { spec: { declared }, generation }: ClusterState,
): Promise<Result<unknown, Refusal>> {
  const [, kind, name = "", part, subscription = ""] = path;
  if (kind === "roles" && part === "password") {
    const role = roleSpecOf(declared, name);
    if (role === null || role.isAbsent === true) return ok(null);
    return asOwner(
      "PATCH",
      `/v1/access/roles/${encodeURIComponent(name)}`,
      { password },
      AUDIT_REASON,
      generation,
    );
  }
  if (part !== "subscriptions") return ok(null);
  const all = await asOwner("GET", "/v1/replication/subscriptions");
  if (!all.ok) return all;
  const listed = all.value as readonly { database: string; name: string; wish: object | null }[];
  const wish = listed.find((each) => each.database === name && each.name === subscription)?.wish;
  if (wish == null) return ok(null);
  const url = `/v1/replication/subscriptions/${[name, subscription].map(encodeURIComponent).join("/")}`;
  return asOwner("PUT", url, { ...wish, password }, AUDIT_REASON, generation);
}
