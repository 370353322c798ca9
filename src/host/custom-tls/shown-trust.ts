/** Finds what a pooler needs to verify the owner's certificate. It errs towards "cannot": a pooler that is wrongly told to verify serves nobody. */

import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { parseIpAddress } from "../../base/ip-network.ts";
import type { ShownTrust } from "../../cluster/member.ts";

/** Debian's and Red Hat's. */
const HOST_BUNDLES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const SERVER_USE = "1.3.6.1.5.5.7.3.1";
/** OpenSSL's security level 2, which distributions set. */
const RSA_BITS_MIN = 2_048;

export interface ShownHere {
  /** The server's certificate first. */
  readonly chainPem: string;
  /** Of `client-ca-file`. Empty: there is none. */
  readonly clientsPem: string;
  /** As poolers name the server. */
  readonly host: string;
}

/** The root is looked for after the certificate, among the CAs for clients, and among the host's own. @throws if a file cannot be read. */
export function shownTrustOf(
  { chainPem, clientsPem, host }: ShownHere,
  wallMs: number,
  bundles = HOST_BUNDLES,
): ShownTrust {
  const sent = certificatesOf(chainPem);
  const [own] = sent;
  if (own === undefined) return { roots: null, isNamed: false, untilMs: null };
  const isFit = (each: X509Certificate) => isValid(each, wallMs) && isForServers(each);
  const pathWith = (pem: string) =>
    pathToRoot([own], sent.filter(isFit), certificatesOf(pem).filter(isRoot).filter(isFit));
  const ofHost = () =>
    bundles
      .filter(existsSync)
      .map((file) => readFileSync(file, "utf8"))
      .join("");
  const path = isFit(own) ? (pathWith(`${chainPem}${clientsPem}`) ?? pathWith(ofHost())) : null;
  const name =
    parseIpAddress(host) === null ? own.checkHost(host, { partialWildcards: false }) : own.checkIP(host);
  return {
    roots: path?.slice(-1).map(String) ?? null,
    isNamed: name !== undefined,
    untilMs: Math.min(...(path ?? [own]).map(({ validToDate }) => validToDate.getTime())),
  };
}

/** Null: it leads to none of these roots. OpenSSL trusts no intermediate CA by itself. */
function pathToRoot(
  path: readonly X509Certificate[],
  sent: readonly X509Certificate[],
  roots: readonly X509Certificate[],
): readonly X509Certificate[] | null {
  const top = path.at(-1);
  if (top === undefined || roots.some(({ raw }) => raw.equals(top.raw))) return path;
  const issuer = [...roots, ...sent].find(
    (each) =>
      each.ca &&
      !path.some(({ raw }) => raw.equals(each.raw)) &&
      top.checkIssued(each) &&
      top.verify(each.publicKey),
  );
  return issuer === undefined ? null : pathToRoot([...path, issuer], sent, roots);
}

function certificatesOf(text: string): readonly X509Certificate[] {
  return (text.match(PEM) ?? []).map((pem) => new X509Certificate(pem));
}

function isRoot({ subject, issuer }: X509Certificate): boolean {
  return subject === issuer;
}

function isValid({ validFromDate, validToDate }: X509Certificate, wallMs: number): boolean {
  return validFromDate.getTime() <= wallMs && wallMs < validToDate.getTime();
}

/** `keyUsage` has the extended ones, and is absent where they are not limited. */
function isForServers({ keyUsage, publicKey }: X509Certificate): boolean {
  const bits = publicKey.asymmetricKeyDetails?.modulusLength ?? RSA_BITS_MIN;
  return (keyUsage?.includes(SERVER_USE) ?? true) && bits >= RSA_BITS_MIN;
}
