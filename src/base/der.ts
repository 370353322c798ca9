/** Reads those fields of DER-encoded X.509 certificates that `node:crypto` does not expose. */

/**
 * Splits DER into its elements, one level deep. `whole` is an element with its tag and length, and `contents`
 * is the element without them.
 * @throws if an element is truncated.
 */
export function parseDerElements(
  der: Buffer,
): readonly { readonly tag: number; readonly whole: Buffer; readonly contents: Buffer }[] {
  const elements = [];
  for (let at = 0; at < der.length;) {
    const firstLengthByte = der.readUInt8(at + 1);
    const lengthBytes = firstLengthByte < 0x80 ? 0 : firstLengthByte - 0x80;
    const contentsStart = at + 2 + lengthBytes;
    const end = contentsStart + (lengthBytes === 0 ? firstLengthByte : der.readUIntBE(at + 2, lengthBytes));
    if (end > der.length) throw new Error("its contents are cut off");
    elements.push({
      tag: der.readUInt8(at),
      whole: der.subarray(at, end),
      contents: der.subarray(contentsStart, end),
    });
    at = end;
  }
  return elements;
}

const VERSION_TAG = 0xa0;

/**
 * Returns the fields of the certificate's signed part (`tbsCertificate`), from the serial number on (RFC
 * 5280, 4.1).
 */
function signedFieldsOf(certificate: Buffer) {
  const [signedPart] = childrenOf(parseDerElements(certificate)[0]);
  return childrenOf(signedPart).filter(({ tag }) => tag !== VERSION_TAG);
}

function childrenOf(element: { readonly contents: Buffer } | undefined) {
  return element === undefined ? [] : parseDerElements(element.contents);
}

/** Returns the length of the certificate's DER-encoded subject, in bytes. */
export function subjectLengthBytesOf(certificate: Buffer): number {
  const [_serial, _algorithm, _issuer, _validity, subject] = signedFieldsOf(certificate);
  return subject?.whole.length ?? 0;
}

const EXTENSIONS_TAG = 0xa3;
const AUTHORITY_KEY_IDENTIFIER_OID = "551d23";
const KEY_IDENTIFIER_TAG = 0x80;

/**
 * Returns the certificate's authority key identifier in hexadecimal, which identifies the issuer's key that
 * signed the certificate (RFC 5280, 4.2.1.1). Returns null if the certificate has no such identifier.
 */
export function authorityKeyIdOf(certificate: Buffer): string | null {
  const [extensions] = childrenOf(signedFieldsOf(certificate).find(({ tag }) => tag === EXTENSIONS_TAG));
  const extension = childrenOf(extensions)
    .map(childrenOf)
    .find(([id]) => id?.contents.toString("hex") === AUTHORITY_KEY_IDENTIFIER_OID);
  const [value] = childrenOf(extension?.at(-1));
  return (
    childrenOf(value)
      .find(({ tag }) => tag === KEY_IDENTIFIER_TAG)
      ?.contents.toString("hex") ?? null
  );
}
