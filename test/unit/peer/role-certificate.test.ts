/** Certificates of roles: for their role and as a client, and for nothing else that the cluster's authority vouches for. */
import type { CertificateAuthority } from "../../../src/cluster/identity/authority-change.ts";
import "reflect-metadata";
import { beforeAll, describe, expect, test } from "bun:test";
import { createPublicKey, X509Certificate } from "node:crypto";
import { Pkcs10CertificateRequestGenerator } from "@peculiar/x509";
import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import { commonNameOf } from "../../../src/cluster/identity/common-name.ts";
import {
  createAuthority,
  createKeyAndRequest,
  createRequestForKey,
  signMemberRequest,
} from "../../../src/peer/certificates.ts";
import { memberIdOfSocket } from "../../../src/peer/dial-member.ts";
import { signRoleCertificate } from "../../../src/peer/role-certificate.ts";
import type { SecureSocket } from "../../../src/peer/secure-socket.ts";
import { wording } from "../../support/wording/wording.ts";

const CLUSTER = "00000000-0000-4000-8000-0000000000aa" as ClusterId;
const MEMBER = "00000000-0000-4000-8000-000000000001" as MemberId;
const DAY = 86_400_000;
const now = Date.now();

let authority: CertificateAuthority;
beforeAll(async () => {
  authority = await createAuthority(CLUSTER, now);
});

async function signed(role: string, csrPem?: string, untilMs = now + DAY): Promise<X509Certificate> {
  const request = csrPem ?? (await createKeyAndRequest(role)).csrPem;
  const made = await signRoleCertificate(authority, request, role, untilMs);
  if (!made.ok) throw new Error(made.error);
  expect(
    Math.abs(Date.parse(new X509Certificate(made.value.certificatePem).validTo) - made.value.expiresAtMs),
  ).toBeLessThan(1_000);
  return new X509Certificate(made.value.certificatePem);
}

interface KeyKind {
  readonly name: string;
  readonly namedCurve?: string;
  readonly modulusLength?: number;
  readonly publicExponent?: Uint8Array;
  readonly hash?: string;
}

async function requestBy(kind: KeyKind): Promise<string> {
  const keys: unknown = await crypto.subtle.generateKey(kind as never, true, ["sign", "verify"]);
  const made = await Pkcs10CertificateRequestGenerator.create({
    name: "CN=anything",
    keys: keys as CryptoKeyPair,
    signingAlgorithm: { ...kind, hash: "SHA-256" },
  });
  return made.toString("pem");
}

const rsa = (modulusLength: number): KeyKind => ({
  name: "RSASSA-PKCS1-v1_5",
  modulusLength,
  publicExponent: new Uint8Array([1, 0, 1]),
  hash: "SHA-256",
});

/** As the peer transport sees whoever shows a certificate that the authority signed. */
function asPeer(certificate: X509Certificate) {
  const fields = Object.fromEntries(certificate.subject.split("\n").map((line) => line.split("=")));
  return memberIdOfSocket({ certificate: { subject: fields } } as unknown as SecureSocket, CLUSTER);
}

describe("a role's certificate", () => {
  test("is for a client, with the role's name, whatever the request contains", async () => {
    const certificate = await signed("app", (await createKeyAndRequest("postgres")).csrPem);
    expect(certificate.subject).toStartWith("CN=app\n");
    expect(certificate.verify(new X509Certificate(authority.certificatePem).publicKey)).toBe(true);
    expect(certificate.ca).toBe(false);
    // Not serverAuth: nobody is a member's API, or PostgreSQL, by it.
    expect(certificate.keyUsage).toEqual(["1.3.6.1.5.5.7.3.2"]);
    expect(certificate.subjectAltName).toBeUndefined();
  });

  test.each(["müller", "a".repeat(63), 'x"y, O=other', "CN=postgres"])(
    "has the name of the role %s",
    async (role) => {
      const certificate = await signed(role);
      expect(certificate.toLegacyObject().subject.CN).toBe(role);
      expect(certificate.toLegacyObject().subject.O).toBe("guacamole-roles");
    },
  );

  test("is not a member's, even if the role has the name of a member", async () => {
    expect(asPeer(await signed(commonNameOf(MEMBER)))).toMatchObject({ ok: false });
    const { csrPem } = await createKeyAndRequest("m1");
    const member = await signMemberRequest(
      authority,
      csrPem,
      { memberId: MEMBER, name: "m1", hosts: [] },
      now,
    );
    if (!member.ok) throw new Error(member.error);
    expect(asPeer(new X509Certificate(member.value))).toEqual({ ok: true, value: MEMBER });
  });

  test("expires at its time, and with its CA at the latest", async () => {
    expect(Date.parse((await signed("app")).validTo)).toBeCloseTo(now + DAY, -4);
    const end = new X509Certificate(authority.certificatePem).validTo;
    expect((await signed("app", undefined, now + 50 * 365 * DAY)).validTo).toBe(end);
  });

  test("needs a strong key, and proof that the client has it", async () => {
    await signed("app", await requestBy(rsa(2048)));
    await signed("app", await requestBy({ name: "ECDSA", namedCurve: "P-384" }));
    expect(await signRoleCertificate(authority, await requestBy(rsa(1024)), "app", now + DAY)).toMatchObject({
      ok: false,
      error: wording("rsa-key-has-bits", "2048"),
    });
    const lines = (await createKeyAndRequest("app")).csrPem.split("\n");
    const altered = lines.with(1, (lines[1] ?? "").replace(/.{4}$/, "AAAA")).join("\n");
    for (const bad of ["", "PEM", authority.certificatePem, altered])
      expect((await signRoleCertificate(authority, bad, "app", now + DAY)).ok).toBe(false);
  });

  test("is renewed for the existing key", async () => {
    const { privateKeyPem } = await createKeyAndRequest("app");
    const spki = (key: ReturnType<typeof createPublicKey>) => key.export({ type: "spki", format: "pem" });
    const renewed = await signed("app", await createRequestForKey("app", privateKeyPem));
    expect(spki(renewed.publicKey)).toBe(spki(createPublicKey(privateKeyPem)));
  });
});
