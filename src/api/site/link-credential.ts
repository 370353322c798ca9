/** The token that makes a link, and the credential with which a site then speaks to the other. Neither opens any other route. */
import { createHmac } from "node:crypto";
import { err, ok, type Result } from "../../base/result.ts";
import type { Link } from "../../cluster/site/link.ts";
import { bearerIn, expiredToken, unauthorized } from "../http/access.ts";
import { hashSecret, type JoinTokenParts, secretMatches } from "../http/credential.ts";
import type { ApiPorts } from "../http/ports.ts";
import { outcomeProblem } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

const LINK_TOKEN = /^gcm_link\.([A-Za-z0-9-]{1,64})\.([A-Za-z0-9-]{16,128})\.([0-9a-f]{64})$/;

/** Like a join token, it pins the CA of the cluster that made it. */
export function formatLinkToken({ id, secret, caFingerprint }: JoinTokenParts): string {
  return `gcm_link.${id}.${secret}.${caFingerprint}`;
}

/** The error never contains the text. */
export function parseLinkToken(text: string): Result<JoinTokenParts, string> {
  const match = LINK_TOKEN.exec(text);
  if (match === null)
    return err(
      "this is not a link token (they look like gcm_link.ID.SECRET.FINGERPRINT); 'guacamole site link' on the primary site creates one",
    );
  return ok({ id: match[1] ?? "", secret: match[2] ?? "", caFingerprint: match[3] ?? "" });
}

/** Each direction has its own, so that a site whose address leads back to itself does not take its own word for the other's. */
export function credentialOf({ secret }: Pick<Link, "secret">, isOfFirst: boolean): string {
  return `gcm_site.${createHmac("sha256", secret)
    .update(isOfFirst ? "first site" : "second site")
    .digest("hex")}`;
}

/** @throws {ApiProblem} 401 unless the request is from the linked site. */
export function requireOtherSite(ports: ApiPorts, request: Request): Link {
  const { link, initialization } = readSnapshot(ports).state;
  // The first site knows of the link a moment before the second has stored it. That is no guess.
  if (initialization === null) throw outcomeProblem({ ok: false, code: "not-initialized" });
  if (link?.other != null && hasCredential(request, link)) return link;
  throw unauthorized(
    "token-invalid",
    "This cluster has no such link.",
    "'guacamole site show' on both sites shows their links.",
  );
}

/** @throws {ApiProblem} 401 unless the request has the token of a link that no site has used. */
export function requireInvited(ports: ApiPorts, request: Request): Link {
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
