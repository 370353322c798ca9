/**
 * Reads PEM certificates as other tools write them. A file may have text between the certificates, such as
 * the owner's name above each one, and any kind of line ending.
 */
import { err, ok, type Result } from "./result.ts";

const PEM_BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([^-]*)(-----END \1-----)?/g;
const LINE_LENGTH = 64;

/**
 * Returns all certificates in a text, each without the surrounding text and wrapped into lines (RFC 7468). An
 * error is the end of a sentence, before which the caller puts the name of the input.
 */
export function certificatesIn(text: string): Result<readonly string[], string> {
  const blocks = [...text.matchAll(PEM_BLOCK)].map(([, label = "", body = "", end]) => ({
    label,
    body,
    end,
  }));
  const certificates = blocks.filter(({ label }) => /^(X509 )?CERTIFICATE$/.test(label));
  if (certificates.length === 0)
    return err(`holds no certificate in PEM${describeNonCertificateContents(text, blocks)}`);
  const damagedIndex = certificates.findIndex(({ body, end }) => end === undefined || !isBase64(body));
  if (damagedIndex !== -1)
    return err(
      `holds a certificate that is cut off or damaged: number ${damagedIndex + 1} of ${certificates.length}`,
    );
  return ok(certificates.map(({ body }) => formatCertificate(body.replace(/\s+/g, ""))));
}

function isBase64(body: string): boolean {
  const base64 = body.replace(/\s+/g, "");
  return base64 !== "" && base64.length % 4 === 0 && /^[A-Za-z0-9+/]+={0,2}$/.test(base64);
}

function formatCertificate(base64: string): string {
  const lines = base64.match(new RegExp(`.{1,${LINE_LENGTH}}`, "g")) ?? [];
  return ["-----BEGIN CERTIFICATE-----", ...lines, "-----END CERTIFICATE-----", ""].join("\n");
}

function describeNonCertificateContents(text: string, blocks: readonly { readonly label: string }[]): string {
  if (text.trim() === "") return ": it is empty";
  return blocks.length === 0 ? "" : `, but ${blocks[0]?.label.toLowerCase()}`;
}
