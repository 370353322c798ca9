/**
 * Derives from a server's certificate chain what a client needs in order to verify the server: the root CA,
 * the host names, and the period of validity.
 */
import { X509Certificate } from "node:crypto";
import { authorityKeyIdOf } from "../base/der.ts";
import type { CertificatePath } from "../cluster/identity/custom-tls.ts";

/**
 * Follows the chain from the server's certificate towards its root CA. Clients use their own copy of the root
 * and ignore certificates that do not lead to it, so this function skips self-signed and unrelated
 * certificates too.
 *
 * @param chain the certificates in PEM, with the server's first.
 * @throws if a certificate cannot be parsed.
 */
export function certificatePathOf([first = "", ...others]: readonly string[]): CertificatePath {
  const expiryMsOf = ({ validToDate }: X509Certificate) => validToDate.getTime();
  const candidates = others
    .map((pem) => new X509Certificate(pem))
    .filter(({ subject, issuer }) => subject !== issuer)
    .sort((a, b) => expiryMsOf(b) - expiryMsOf(a));
  let top = new X509Certificate(first);
  const path = [top];
  for (;;) {
    const next = candidates.find((each) => !path.includes(each) && top.checkIssued(each));
    if (next === undefined) break;
    path.push(next);
    top = next;
  }
  const { issuer = "", raw } = top;
  return {
    root: { name: issuer.replaceAll("\n", ", "), keyId: authorityKeyIdOf(raw) },
    names: namesIn(path[0]?.subjectAltName ?? ""),
    startsAtMs: Math.max(...path.map(({ validFromDate }) => validFromDate.getTime())),
    intermediatesEndAtMs: path.length === 1 ? null : Math.min(...path.slice(1).map(expiryMsOf)),
  };
}

/**
 * The most host names that are reported for a certificate. They are limited because each member's status
 * contains them.
 */
const HOST_NAMES_REPORTED_MAX = 50;

function namesIn(subjectAltName: string): readonly string[] {
  const found = subjectAltName.matchAll(/(?:^|, )(?:DNS|IP Address):([\w*.:-]{1,253})(?=,|$)/g);
  return [...found].map(([, name = ""]) => name.toLowerCase()).slice(0, HOST_NAMES_REPORTED_MAX);
}
