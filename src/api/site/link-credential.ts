/**
 * Handles the token that creates a link, and the credential with which a linked site then authenticates to
 * the other. Neither gives access to any route but those of the link.
 */
import { createHmac } from "node:crypto";
import { err, ok, type Result } from "../../base/result.ts";
import type { Link } from "../../cluster/site/link.ts";
import { bearerIn, expiredToken, unauthorized } from "../http/access.ts";
import { hashSecret, type JoinTokenParts, secretMatches } from "../http/credential.ts";
import type { ApiPorts } from "../http/ports.ts";
import { outcomeProblem } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

const LINK_TOKEN = /^gcm_link\.([A-Za-z0-9-]{1,64})\.([A-Za-z0-9-]{16,128})\.([0-9a-f]{64})$/;

/** Formats a link token. Like a join token, it pins the CA of the cluster that created it. */
export function formatLinkToken({ id, secret, caFingerprint }: JoinTokenParts): string {
  return `gcm_link.${id}.${secret}.${caFingerprint}`;
}

/** Parses a link token. The error never contains the text, which may be a secret. */
export function parseLinkToken(text: string): Result<JoinTokenParts, string> {
  const match = LINK_TOKEN.exec(text);
  if (match === null)
    return err(
      "this is not a link token (they look like gcm_link.ID.SECRET.FINGERPRINT); 'guacamole site link' on the primary site creates one",
    );
  return ok({ id: match[1] ?? "", secret: match[2] ?? "", caFingerprint: match[3] ?? "" });
}

/**
 * Derives a site's credential from the link's secret. Each direction has its own credential, so that a site
 * whose requests are routed back to itself does not mistake its own message for the other site's.
 */
export function credentialOf({ secret }: Pick<Link, "secret">, isFirstSite: boolean): string {
  return `gcm_site.${createHmac("sha256", secret)
    .update(isFirstSite ? "first site" : "second site")
    .digest("hex")}`;
}

/** @throws {ApiProblem} 401 unless the request is from the linked site. */
export function requireOtherSite(ports: ApiPorts, request: Request): Link {
  const { link, initialization } = readSnapshot(ports).state;
  // The primary site knows of the link a moment before the new standby cluster has stored it. Its requests in
  // that moment must not be treated as attempts to guess a credential.
  if (initialization === null) throw outcomeProblem({ ok: false, code: "not-initialized" });
  if (link?.other != null && hasCredential(request, link)) return link;
  throw unauthorized(
    "token-invalid",
    "This cluster has no such link.",
    "'guacamole site show' on both sites shows their links.",
  );
}

/** @throws {ApiProblem} 401 unless the request has the token of a link that no site has used. */
export function requireUnusedLinkToken(ports: ApiPorts, request: Request): Link {
  const { link } = readSnapshot(ports).state;
  if (link?.other !== null || !hasCredential(request, link))
    throw unauthorized(
      "token-invalid",
      "The primary site does not know this link token: it is wrong, used, expired or replaced.",
      "'guacamole site link' there creates another one. A site has one link, which 'guacamole site unlink' removes.",
    );
  if (ports.clock.wallMs() >= (link.expiresAtMs ?? 0))
    throw expiredToken(null, "'guacamole site link' on the primary site creates another one.");
  return link;
}

function hasCredential({ headers }: Request, link: Link): boolean {
  return secretMatches(
    bearerIn(headers.get("authorization")) ?? "",
    hashSecret(credentialOf(link, !link.isFirst)),
  );
}
