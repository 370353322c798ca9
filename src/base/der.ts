/** Fields of certificates that `node:crypto` does not give. */

/** One level of DER. @throws if it is cut off. */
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

/** What the issuer has signed, from the serial number on (RFC 5280, 4.1). */
function fieldsOf(certificate: Buffer) {
  const [signed] = inside(elementsIn(certificate)[0]);
  return inside(signed).filter(({ tag }) => tag !== VERSION);
}

function inside(element: { readonly contents: Buffer } | undefined) {
  return element === undefined ? [] : elementsIn(element.contents);
}

export function subjectBytesOf(certificate: Buffer): number {
  const [_serial, _algorithm, _issuer, _validity, subject] = fieldsOf(certificate);
  return subject?.whole.length ?? 0;
}
