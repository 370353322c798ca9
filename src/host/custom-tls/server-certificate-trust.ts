/**
 * Finds what a pooler needs to verify a custom server certificate: the root CA, and whether the certificate
 * names the host. In doubt the result is that it cannot be verified, because a pooler whose verification
 * fails serves no client.
 */

import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { parseIpAddress } from "../../base/ip-network.ts";
import type { ServerCertificateTrust } from "../../cluster/member.ts";

/** The system's CA bundles on Debian and on Red Hat. */
const SYSTEM_CA_BUNDLES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const SERVER_AUTH_OID = "1.3.6.1.5.5.7.3.1";
/** The smallest RSA key that OpenSSL accepts at security level 2, which distributions set. */
const RSA_BITS_MIN = 2_048;

export interface ServerCertificateFacts {
  /** The server's certificate, followed by its chain. */
  readonly chainPem: string;
  /** The contents of `client-ca-file`. Empty if that file is not configured. */
  readonly clientsPem: string;
  /** The host name or address by which poolers connect to the server. */
  readonly host: string;
}

/**
 * Determines how a pooler can verify the server's certificate. The root CA is searched for in the
 * certificate's own file and among the CAs for clients, and then in the host's CA bundles.
 * @throws if a file cannot be read.
 */
export function serverCertificateTrustOf(
  { chainPem, clientsPem, host }: ServerCertificateFacts,
  wallMs: number,
  bundles = SYSTEM_CA_BUNDLES,
): ServerCertificateTrust {
  const presentedChain = certificatesOf(chainPem);
  const [leaf] = presentedChain;
  if (leaf === undefined) return { roots: null, isNamed: false, untilMs: null };
  const isUsable = (each: X509Certificate) => isValid(each, wallMs) && canAuthenticateServer(each);
  const chainToRootIn = (pem: string) =>
    extendToRoot(
      [leaf],
      presentedChain.filter(isUsable),
      certificatesOf(pem).filter(isRoot).filter(isUsable),
    );
  const readSystemCas = () =>
    bundles
      .filter(existsSync)
      .map((file) => readFileSync(file, "utf8"))
      .join("");
  const chain = isUsable(leaf)
    ? (chainToRootIn(`${chainPem}${clientsPem}`) ?? chainToRootIn(readSystemCas()))
    : null;
  const matchedName =
    parseIpAddress(host) === null ? leaf.checkHost(host, { partialWildcards: false }) : leaf.checkIP(host);
  return {
    roots: chain?.slice(-1).map(String) ?? null,
    isNamed: matchedName !== undefined,
    untilMs: Math.min(...(chain ?? [leaf]).map(({ validToDate }) => validToDate.getTime())),
  };
}

/**
 * Extends a certificate chain until it ends at one of `roots`. Returns null if the chain leads to none of
 * them. A root is required, because OpenSSL does not trust an intermediate CA by itself.
 */
function extendToRoot(
  chain: readonly X509Certificate[],
  intermediates: readonly X509Certificate[],
  roots: readonly X509Certificate[],
): readonly X509Certificate[] | null {
  const top = chain.at(-1);
  if (top === undefined || roots.some(({ raw }) => raw.equals(top.raw))) return chain;
  const issuer = [...roots, ...intermediates].find(
    (each) =>
      each.ca &&
      !chain.some(({ raw }) => raw.equals(each.raw)) &&
      top.checkIssued(each) &&
      top.verify(each.publicKey),
  );
  return issuer === undefined ? null : extendToRoot([...chain, issuer], intermediates, roots);
}

function certificatesOf(text: string): readonly X509Certificate[] {
  return (text.match(PEM_CERTIFICATE) ?? []).map((pem) => new X509Certificate(pem));
}

function isRoot({ subject, issuer }: X509Certificate): boolean {
  return subject === issuer;
}

function isValid({ validFromDate, validToDate }: X509Certificate, wallMs: number): boolean {
  return validFromDate.getTime() <= wallMs && wallMs < validToDate.getTime();
}

/**
 * Checks whether the certificate may authenticate a server, and has no RSA key that is too short. `keyUsage`
 * lists the extended key usages, and is absent if they are not restricted.
 */
function canAuthenticateServer({ keyUsage, publicKey }: X509Certificate): boolean {
  const bits = publicKey.asymmetricKeyDetails?.modulusLength ?? RSA_BITS_MIN;
  return (keyUsage?.includes(SERVER_AUTH_OID) ?? true) && bits >= RSA_BITS_MIN;
}
