/** The messages that hosts with the same secret exchange during bootstrap, and their parsers. */
import { parseJsonObject } from "../base/nesting.ts";
import { isRecord } from "../base/records.ts";
import { err, ok, type Result } from "../base/result.ts";

/** What a host reports about itself during bootstrap. */
export interface HostSelfReport {
  /**
   * The random id of the host's process, which is new after each start. It shows when two addresses lead to
   * the same host.
   */
  readonly instance: string;
  readonly name: string;
  /** The name of the host's cluster, or of the cluster that the host is configured to join. */
  readonly clusterName: string;
  /** Whether the host is empty, is entering a cluster, or is a member of one. */
  readonly standing: HostState;
  /** The public key of the host's `TokenKey`. Absent if its release is too old to be admitted. */
  readonly tokenKey?: string;
  /** Absent if the host has no spec file, or is not a member of a cluster that has yet to be initialized. */
  readonly file?: SpecFileStatus;
}

/** What a member of a cluster without data reports about its spec file. */
export interface SpecFileStatus {
  /** The hash of the member's `ResolvedSiteSpec`, or null if the spec file is invalid. */
  readonly mark: string | null;
  /** The error in the spec file, or else what the member is waiting for. */
  readonly says: string;
  /** The standby sites that have reported to this member that they have no data. */
  readonly emptySites: readonly string[];
}

/**
 * A request for a link token. A cluster without data sends it, encrypted with the secret of its `follow`
 * section. `from` and `fromId` identify that cluster, and `to` is the name of the site to follow.
 */
export interface LinkTokenRequest {
  readonly kind: "link";
  readonly from: string;
  readonly fromId: string;
  readonly to: string;
  /**
   * The cluster id from the other site's last answer, or null. It proves that the request is not a replay of
   * one that was sent to an earlier cluster.
   */
  readonly toId: string | null;
}

export type HostState =
  /**
   * The host has never belonged to a cluster. `appoints` is the `instance` of the host that it nominates to
   * form one, or null if it nominates none yet. `objection` says why it nominates nobody, if the cluster may
   * have existed before.
   */
  | { readonly kind: "empty"; readonly appoints: string | null; readonly objection?: string }
  /**
   * The host is forming or joining a cluster, or it has just started and does not know its cluster's state
   * yet.
   */
  | { readonly kind: "entering" }
  /**
   * The host is a member of a cluster. `isInitialized` is true once the creation of PostgreSQL's data has
   * started.
   */
  | { readonly kind: "member"; readonly clusterId: string; readonly isInitialized: boolean };

export type BootstrapRequest =
  | LinkTokenRequest
  | { readonly kind: "presence" }
  /** An empty host asks a member for a join token. `address` is the address of the empty host's API. */
  | {
      readonly kind: "join-token";
      readonly instance: string;
      readonly name: string;
      readonly address: string;
    };

export type Answer =
  | { readonly kind: "presence"; readonly presence: HostSelfReport }
  /** The token is encrypted with the `tokenKey` of the host that is admitted. */
  | { readonly kind: "encrypted-join-token"; readonly token: string }
  | { readonly kind: "link-token"; readonly token: string }
  /**
   * The site has no primary yet, so the request for a link token should be repeated. `clusterId` is null if
   * the answering host belongs to no cluster.
   */
  | { readonly kind: "link-later"; readonly why: string; readonly clusterId: string | null }
  | { readonly kind: "refused"; readonly why: string };

/**
 * Parses a decrypted bootstrap request. It is validated because the sender knows the secret, but may run
 * another release.
 */
export function parseBootstrapRequest(text: string): Result<BootstrapRequest, string> {
  const message = parseJsonObject<JsonObject>(text);
  if (message?.["kind"] === "presence") return ok({ kind: "presence" });
  const { kind, instance, name, address } = message ?? {};
  if (kind === "join-token" && isText(instance) && isText(name) && isText(address))
    return ok({ kind, instance, name, address });
  const { from, fromId, to, toId } = message ?? {};
  if (kind === "link" && isText(from) && isText(fromId) && isText(to) && (toId === null || isText(toId)))
    return ok({ kind, from, fromId, to, toId });
  return err("the request comes from an incompatible release");
}

export function parseAnswer(text: string): Result<Answer, string> {
  const message = parseJsonObject<JsonObject>(text);
  const { kind, token, why, clusterId } = message ?? {};
  const hasToken = kind === "encrypted-join-token" || kind === "link-token";
  if (hasToken && isText(token)) return ok({ kind, token });
  if (kind === "link-later" && isText(why) && (clusterId === null || isText(clusterId)))
    return ok({ kind, why, clusterId });
  if (kind === "refused" && isText(why)) return ok({ kind, why });
  const presence = kind === "presence" ? parseSelfReport(message?.["presence"]) : null;
  return presence === null ? err("its release is incompatible") : ok({ kind: "presence", presence });
}

function parseSelfReport(value: unknown): HostSelfReport | null {
  if (!isRecord(value)) return null;
  const { instance, name, clusterName, tokenKey } = value;
  const standing = parseHostState(value["standing"]);
  if (!isText(instance) || !isText(name) || !isText(clusterName) || standing === null) return null;
  const report = { instance, name, clusterName, standing, ...(isText(tokenKey) ? { tokenKey } : {}) };
  if (value["file"] === undefined) return report;
  const file = parseSpecFileStatus(value["file"]);
  return file === null ? null : { ...report, file };
}

function parseSpecFileStatus(value: unknown): SpecFileStatus | null {
  if (!isRecord(value)) return null;
  const { mark, says, emptySites } = value;
  const isValid = (mark === null || isText(mark)) && isText(says) && Array.isArray(emptySites);
  return isValid ? { mark, says, emptySites: emptySites.filter(isText) } : null;
}

function parseHostState(value: unknown): HostState | null {
  if (!isRecord(value)) return null;
  const { kind, appoints, objection, clusterId, isInitialized } = value;
  if (kind === "entering") return { kind };
  if (kind === "empty" && (appoints === null || isText(appoints)))
    return { kind, appoints, ...(isText(objection) ? { objection } : {}) };
  if (kind === "member" && isText(clusterId) && typeof isInitialized === "boolean")
    return { kind, clusterId, isInitialized };
  return null;
}

type JsonObject = Readonly<Record<string, unknown>>;

function isText(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}
