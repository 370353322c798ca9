/**
 * Reads the client certificate that a caller of the API has presented, and that an external CA has signed.
 */
import "reflect-metadata";
import { createHash } from "node:crypto";
import {
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  SubjectAlternativeNameExtension,
  X509Certificate,
} from "@peculiar/x509";
import { formatDistinguishedName } from "./distinguished-name.ts";

const ALTERNATIVE_NAMES_MAX = 100;

/**
 * Returns the contents of a certificate, without deciding whether to trust it. Times are in milliseconds
 * since 1970. The SHA-256 is that of the DER form, in hexadecimal. Distinguished names are formatted as in
 * RFC 4514, so that different names never look equal.
 *
 * @param der a certificate that TLS has verified.
 * @throws if `der` is not a certificate.
 */
export function readClientCertificate(der: Uint8Array) {
  const bytes = new Uint8Array(der);
  const certificate = new X509Certificate(bytes);
  const { subjectName } = certificate;
  const alternativeNames = certificate.getExtension(SubjectAlternativeNameExtension)?.names.items ?? [];
  const namesOfType = (type: string) =>
    alternativeNames
      .filter((each) => each.type === type)
      .map(({ value }) => value)
      .slice(0, ALTERNATIVE_NAMES_MAX);
  const usage = certificate.getExtension(ExtendedKeyUsageExtension);
  return {
    subject: formatDistinguishedName(subjectName),
    issuer: formatDistinguishedName(certificate.issuerName),
    attributes: {
      cn: subjectName.getField("CN"),
      o: subjectName.getField("O"),
      ou: subjectName.getField("OU"),
      email: namesOfType("email"),
      dns: namesOfType("dns"),
      uri: namesOfType("url"),
      sha256: [createHash("sha256").update(bytes).digest("hex")],
    },
    notBeforeMs: certificate.notBefore.getTime(),
    notAfterMs: certificate.notAfter.getTime(),
    isForClients: usage === null || usage.usages.includes(ExtendedKeyUsage.clientAuth),
  };
}
