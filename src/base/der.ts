/** Reads those fields of DER-encoded X.509 certificates that `node:crypto` does not expose. */

/**
 * Splits DER into its elements, one level deep. `whole` is an element with its tag and length, and `contents`
 * is the element without them.
 * @throws if an element is truncated.
 */
export function elementsIn(
  der: Buffer,
): readonly { readonly tag: number; readonly whole: Buffer; readonly contents: Buffer }[] {
  const elements = [];
  for (let at = 0; at < der.length; ) {
    const first = der.readUInt8(at + 1);
    const lengthBytes = first < 0x80 ? 0 : first - 0x80;
    const from = at + 2 + lengthBytes;
    const end = from + (lengthBytes === 0 ? first : der.readUIntBE(at + 2, lengthBytes));
    if (end > der.length) throw new Error("its contents are cut off");
    elements.push({
      tag: der.readUInt8(at),
      whole: der.subarray(at, end),
      contents: der.subarray(from, end),
    });
    at = end;
  }
  return elements;
}

const VERSION = 0xa0;

/**
 * Returns the fields of the certificate's signed part (`tbsCertificate`), from the serial number on (RFC
 * 5280, 4.1).
 */
function fieldsOf(certificate: Buffer) {
  const [signed] = inside(elementsIn(certificate)[0]);
  return inside(signed).filter(({ tag }) => tag !== VERSION);
}

function inside(element: { readonly contents: Buffer } | undefined) {
  return element === undefined ? [] : elementsIn(element.contents);
}

/** Returns the length of the certificate's DER-encoded subject, in bytes. */
export function subjectBytesOf(certificate: Buffer): number {
  const [_serial, _algorithm, _issuer, _validity, subject] = fieldsOf(certificate);
  return subject?.whole.length ?? 0;
}

const EXTENSIONS = 0xa3;
const AUTHORITY_KEY_IDENTIFIER = "551d23";
const KEY_IDENTIFIER = 0x80;

/**
 * Returns the certificate's authority key identifier in hexadecimal, which identifies the issuer's key that
 * signed the certificate (RFC 5280, 4.2.1.1). Returns null if the certificate has no such identifier.
 */
export function authorityKeyOf(certificate: Buffer): string | null {
  const [extensions] = inside(fieldsOf(certificate).find(({ tag }) => tag === EXTENSIONS));
  const extension = inside(extensions)
    .map(inside)
    .find(([id]) => id?.contents.toString("hex") === AUTHORITY_KEY_IDENTIFIER);
  const [value] = inside(extension?.at(-1));
  return (
    inside(value)
      .find(({ tag }) => tag === KEY_IDENTIFIER)
      ?.contents.toString("hex") ?? null
  );
}
