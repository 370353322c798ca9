/**
 * Follows the Secret with the spec's passwords, if the chart's value `followSpecSecret` asks for that.
 *
 * The Secret is read through Kubernetes' API, because its mounted files lag, and could bring an old password
 * back. A password is set only when its key changes, so one that a person has set in an emergency stays until
 * then. The digests of the keys as they were last seen are data of the chart's own Secret: there they outlast
 * the leader, and are as protected as the spec.
 */
import { parseJsonObject } from "../../base/nesting.ts";
import { isRecord, ownProperty } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { databaseSpecOf, roleSpecOf } from "../../cluster/roles/declared.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { CHART_SECRETS_DIRECTORY, secretValueOf } from "./chart-secret.ts";
import type { KubernetesObject } from "./kubernetes-port.ts";

/** Returns the contents of a Secret's key, or undefined if it has no such key. */
export type SecretReader = (key: string) => Uint8Array | undefined;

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

/** The keys of the followed Secret, compared with the record in the chart's Secret. */
export class FollowedKeys {
  readonly #chartSecret: KubernetesObject;
  readonly #data: NonNullable<KubernetesObject["data"]>;
  readonly #recorded: Digests | null;
  readonly #digests: readonly (readonly [key: string, digest: string])[];

  /** @param clusterId the salt, so that no prepared table of digests helps. */
  constructor(chartSecret: KubernetesObject, data: KubernetesObject["data"], clusterId: string) {
    this.#chartSecret = chartSecret;
    this.#data = data ?? {};
    this.#recorded = parseJsonObject<Digests>(secretValueOf(chartSecret, DIGESTS_KEY) ?? "");
    this.#digests = Object.entries(this.#data).map(([key, encoded]) => [
      key,
      Bun.CryptoHasher.hash("sha256", `${clusterId}\n${encoded}`, "hex"),
    ]);
  }

  readonly read: SecretReader = (key) => {
    const encoded = ownProperty(this.#data, key);
    return encoded === undefined ? undefined : Buffer.from(encoded, "base64");
  };

  /** The keys that have changed since they were recorded. Null if none were recorded yet. */
  get changed(): readonly string[] | null {
    const recorded = this.#recorded;
    return (
      recorded && this.#digests.flatMap(([key, digest]) => (ownProperty(recorded, key) === digest ? [] : key))
    );
  }

  /**
   * Returns the chart's Secret with a record of the keys. The `pendingKeys` count as changed until they are
   * recorded again, even if they return to their former values, because some of their passwords may be set. The
   * record of a key that is missing stays, so that its password is not set again when the key returns unchanged.
   */
  recordedExcept(pendingKeys: readonly string[] = []): KubernetesObject {
    const seen = Object.fromEntries([...this.#digests, ...pendingKeys.map((key) => [key, "pending"])]);
    return withRecord(this.#chartSecret, btoa(JSON.stringify({ ...this.#recorded, ...seen })));
  }
}

/** Returns the chart's Secret without a record, so that the next reading is a first one. Null if it has none. */
export function withoutRecord(chartSecret: KubernetesObject): KubernetesObject | null {
  return chartSecret.data?.[DIGESTS_KEY] === undefined ? null : withRecord(chartSecret, undefined);
}

function withRecord(chartSecret: KubernetesObject, record: string | undefined): KubernetesObject {
  return { ...chartSecret, data: { ...chartSecret.data, [DIGESTS_KEY]: record } };
}

/** Sets the passwords that come from this key, and returns the first refusal. */
export async function setPasswordsOf(
  key: string,
  passwords: readonly PasswordFromFile[],
  asOwner: AsOwner,
  currentState: () => ClusterState,
): Promise<Refusal | null> {
  let refusal: Refusal | null = null;
  for (const password of passwords.filter(({ file }) => file === `${CHART_SECRETS_DIRECTORY}/${key}`)) {
    const answer = await setPassword(password, asOwner, currentState());
    if (!answer.ok) refusal ??= answer.error;
  }
  return refusal;
}

/** Sets one password. A role or a subscription that a person has dropped or forgotten is not declared again. */
async function setPassword(
  { path, value: password }: PasswordFromFile,
  asOwner: AsOwner,
  { spec: { declared }, generation }: ClusterState,
): Promise<Result<unknown, Refusal>> {
  const [, kind, name = "", part, subscription = ""] = path;
  const owner = (kind === "roles" ? roleSpecOf : databaseSpecOf)(declared, name);
  if (owner === null || owner.isAbsent === true) return ok(null);
  // A change with all rights would approve whatever a caller with fewer rights has added to the declaration.
  if (owner.isTrusted !== true)
    return err({
      status: 403,
      why: `${name} was last changed without the scope 'admin'. Check its declaration, and set its password once as an admin.`,
    });
  const ownerUrl = `/v1/access/${kind}/${encodeURIComponent(name)}`;
  // A changed declaration is enforced whole. That would undo what the drift policy keeps, such as a NOLOGIN.
  const found = declared?.drift === "report" ? await asOwner("GET", ownerUrl) : ok(null);
  if (!found.ok) return found;
  const state = isRecord(found.value) ? found.value["state"] : null;
  if (state === "unknown" || state === "pending")
    return err({ status: 503, why: `the primary has not yet compared ${name} with its declaration.` });
  if (state === "drift")
    return err({
      status: 409,
      why: `it would undo a change that SQL made to ${name}. Declare or revert that change.`,
    });
  if (kind === "roles" && part === "password")
    return asOwner("PATCH", ownerUrl, { password }, AUDIT_REASON, generation);
  if (part !== "subscriptions") return ok(null);
  const all = await asOwner("GET", "/v1/replication/subscriptions");
  if (!all.ok) return all;
  const listed = all.value as readonly { database: string; name: string; wish: object | null }[];
  const wish = listed.find((each) => each.database === name && each.name === subscription)?.wish;
  if (wish == null) return ok(null);
  const url = `/v1/replication/subscriptions/${[name, subscription].map(encodeURIComponent).join("/")}`;
  return asOwner("PUT", url, { ...wish, password }, AUDIT_REASON, generation);
}
