/** Certificates in files as tools and people write them. */
import { expect, test } from "bun:test";
import { certificatesIn } from "../../../src/base/pem.ts";
import { wording } from "../../support/wording/wording.ts";

const BODY = "QUJD".repeat(20);
const one = (body: string) => `-----BEGIN CERTIFICATE-----\n${body}\n-----END CERTIFICATE-----\n`;
const PLAIN = one(`${BODY.slice(0, 64)}\n${BODY.slice(64)}`);

test("text around certificates is ignored", () => {
  const bundle = `Bag Attributes\n  friendlyName: Corp\n# Corp Root\n${PLAIN}\nCertificate:\n  Data: x\n${one(BODY)}`;
  expect(certificatesIn(bundle)).toEqual({ ok: true, value: [PLAIN, PLAIN] });
  expect(certificatesIn(PLAIN.replaceAll("\n", "\r\n"))).toEqual({ ok: true, value: [PLAIN] });
});

test.each([
  ["", wording("pem-holds-no-certificate-in-pem", wording("it-is-empty"))],
  ["hello", wording("holds-no-certificate-in-pem")],
  [
    "-----BEGIN PRIVATE KEY-----\nQUJD\n-----END PRIVATE KEY-----\n",
    wording("pem-holds-no-certificate-in-pem", wording("pem-has-other-label", "private key")),
  ],
  [`${PLAIN}${PLAIN.slice(0, 60)}`, wording("holds-certificate-that-is-cut", "2", "2")],
  [one("QUJ?"), wording("holds-certificate-that-is-cut", "1", "1")],
])("%j is refused with the reason", (text, reason) => {
  const read = certificatesIn(text);
  expect(read.ok ? "" : read.error).toBe(reason);
});
