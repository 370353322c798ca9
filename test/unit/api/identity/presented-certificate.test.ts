import { describe, expect, test } from "bun:test";
import {
  callerByCertificate,
  type PresentedCertificate,
} from "../../../../src/api/identity/presented-certificate.ts";
import type { CertificateAttribute, ClientCertificates } from "../../../../src/cluster/identity/identity.ts";
import { refusalOf } from "../refusal.ts";

const ATTRIBUTES = { cn: ["ann"], o: [], ou: ["dba", "ops"], email: [], dns: [], uri: [], sha256: ["aa"] };
const ANN: PresentedCertificate = {
  subject: "CN=ann",
  issuer: "CN=ca",
  attributes: ATTRIBUTES,
  notBeforeMs: 1000,
  notAfterMs: 2000,
  isForClients: true,
};
const RULES: ClientCertificates = {
  authorities: "",
  scopes: [
    { attribute: "ou", value: "ops", scope: "operator" },
    { attribute: "cn", value: "ann", scope: "operator" },
    { attribute: "o", value: "dba", scope: "admin" },
    { attribute: "of a later release" as CertificateAttribute, value: "ann", scope: "admin" },
  ],
};

const callerOf = (
  over: Partial<PresentedCertificate>,
  wallMs = 1500,
  rules: Partial<ClientCertificates> = {},
) =>
  callerByCertificate(
    { ...ANN, ...over },
    { providers: [], clientCertificates: { ...RULES, ...rules } },
    wallMs,
  );

describe("a client certificate", () => {
  test.each([1000, 2000])("gets the scopes of its rules, from its first moment to its last: %d", (wallMs) => {
    expect(callerOf({}, wallMs)).toEqual({ by: "x509:CN=ann<CN=ca", scopes: ["operator"], name: "ann" });
  });

  test.each<[string, () => unknown]>([
    ["not valid yet", () => callerOf({}, 999)],
    ["expired", () => callerOf({}, 2001)],
    [
      "blocked",
      () => callerOf({ attributes: { ...ATTRIBUTES, sha256: ["bb", "aa"] } }, 1500, { blocked: ["aa"] }),
    ],
    ["not for clients", () => callerOf({ isForClients: false })],
    ["too long", () => callerOf({ subject: "s".repeat(501), issuer: "i".repeat(500) })],
    ["no longer accepted", () => callerByCertificate(ANN, { providers: [] }, 1500)],
    ["no longer accepted", () => callerByCertificate(ANN, undefined, 1500)],
  ])("is refused, and only the audit trail learns why: %s", async (why, check) => {
    expect(await refusalOf(check)).toMatchObject({
      status: 401,
      code: "certificate-invalid",
      why: expect.stringContaining(why),
    });
  });

  test("is accepted with the longest names, and beside a blocked one", () => {
    const longest = { subject: "s".repeat(500), issuer: "i".repeat(500) };
    expect(callerOf(longest, 1500, { blocked: ["bb"] }).scopes).toEqual(["operator"]);
  });

  test("names its owner only by a short and printable name", () => {
    const nameOf = (...cn: string[]) => callerOf({ attributes: { ...ATTRIBUTES, cn } }).name;
    expect(nameOf("x".repeat(100))).toHaveLength(100);
    for (const cn of [[], [""], ["x".repeat(101)], ["a\nb"], ["a\u202eb"]])
      expect(nameOf(...cn)).toBeUndefined();
  });
});
