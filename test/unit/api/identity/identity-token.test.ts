/** The checks of a provider's token, with the provider's keys at hand. `identity-routes.test.ts` has them on the API, with a provider that serves its keys. */

import { afterEach, describe, expect, mock, spyOn, test } from "bun:test";
import { createLocalJWKSet, exportJWK, generateKeyPair, type JWTVerifyGetKey, SignJWT } from "jose";
import type { ApiPorts } from "../../../../src/api/http/ports.ts";
import { IdentityAuthenticator } from "../../../../src/api/identity/identity-gate.ts";
import { isSignedToken } from "../../../../src/api/identity/identity-token.ts";
import type { PresentedCertificate } from "../../../../src/api/identity/presented-certificate.ts";
import { err, ok } from "../../../../src/base/result.ts";
import type { IdentityProvider, IdentitySpec } from "../../../../src/cluster/identity/identity.ts";
import { refusalOf } from "../refusal.ts";

const NOW_SECONDS = 1_000_000;
const ISSUER = "https://id.example.org";
const ANN = `${ISSUER}#ann`;
const CORP: IdentityProvider = {
  name: "corp",
  issuer: ISSUER,
  audiences: ["guacamole"],
  algorithms: ["RS256", "ES256"],
  clockToleranceSeconds: 30,
  maxAgeSeconds: 1000,
  nameClaim: "name",
  scopes: [{ claim: "groups", value: "dba", scope: "dba" }],
  blockedSubjects: ["eve"],
};
const SETTINGS: IdentitySpec = {
  providers: [{ ...CORP, name: "other", issuer: "https://other.example.org" }, CORP],
  clientCertificates: { authorities: "", scopes: [] },
};
const CERTIFICATE: PresentedCertificate = {
  subject: "CN=bob",
  issuer: "CN=ca",
  attributes: { cn: [], o: [], ou: [], email: [], dns: [], uri: [], sha256: [] },
  notBeforeMs: 0,
  notAfterMs: 2000 * NOW_SECONDS,
  isForClients: true,
};

const [own, foreign] = [await generateKeyPair("ES256"), await generateKeyPair("ES256")];
const KEY = { ...(await exportJWK(own.publicKey)), kid: "first" };
const KEYS = createLocalJWKSet({ keys: [KEY] });

afterEach(() => mock.restore());

/** @param identity null on a member that has no cluster state yet. */
function gateOf(
  getKey: JWTVerifyGetKey | null = KEYS,
  identity: IdentitySpec | null = SETTINGS,
): IdentityAuthenticator {
  const gate = new IdentityAuthenticator({
    consensus: () => (identity === null ? null : { state: { spec: { identity } } }),
    clock: { wallMs: () => 1000 * NOW_SECONDS },
  } as unknown as ApiPorts);
  spyOn(gate.keys, "verifierFor").mockResolvedValue(getKey === null ? err("it is down") : ok(getKey));
  return gate;
}

/** A valid token of `ann`, as far as nothing else is said. */
function sign(claims: object = {}, header: object = {}, key = own.privateKey): Promise<string> {
  return new SignJWT({
    iss: ISSUER,
    aud: "guacamole",
    sub: "ann",
    groups: ["dba"],
    iat: NOW_SECONDS,
    exp: NOW_SECONDS + 300,
    ...claims,
  })
    .setProtectedHeader({ alg: "ES256", kid: "first", ...header })
    .sign(key, { crit: { demanded: true } });
}

const partOf = (json: string) => Buffer.from(json).toString("base64url");
/** A token that must be refused before its signature is looked at. */
const unsigned = (header: object, claims: string) =>
  `${partOf(JSON.stringify(header))}.${partOf(claims)}.AAAA`;
const callerOf = async (token: string | Promise<string>, gate = gateOf()) =>
  gate.authenticate(`Bearer ${await token}`, null);

describe("a valid token", () => {
  test("gives its subject the scopes of its claims, under the settings that accepted it", async () => {
    const vouched = { settings: SETTINGS, endsAtMs: 1000 * (NOW_SECONDS + 300) };
    expect(await callerOf(sign())).toStrictEqual({ by: ANN, scopes: ["dba"], vouched });
    expect((await callerOf(sign({ name: "Ann" })))?.name).toBe("Ann");
  });

  test("ends at the provider's maximum age, if that comes before its expiry", async () => {
    const caller = await callerOf(sign({ iat: NOW_SECONDS - 900 }));
    expect(caller?.vouched?.endsAtMs).toBe(1000 * (NOW_SECONDS + 100));
  });

  test.each(["JWT", "at+jwt", "application/at+jwt"])("may have the type %s", async (typ) => {
    expect((await callerOf(sign({}, { typ })))?.by).toBe(ANN);
  });

  test("needs no list of blocked subjects", async () => {
    const { blockedSubjects: _, ...open } = CORP;
    expect((await callerOf(sign({ sub: "eve" }), gateOf(KEYS, { providers: [open] })))?.scopes).toEqual([
      "dba",
    ]);
  });

  test("cannot be checked without the provider's keys, which is no fault of the caller", async () => {
    expect(await gateOf(null).check(await sign())).toMatchObject({ error: { kind: "no-keys" } });
    expect(await refusalOf(() => callerOf(sign(), gateOf(null)))).toMatchObject({
      status: 503,
      code: "identity-provider-unavailable",
      headers: { "retry-after": "30" },
    });
  });

  test("is not trusted by a member without a cluster, and neither is a certificate", async () => {
    const gate = gateOf(KEYS, null);
    expect((await refusalOf(() => callerOf(sign(), gate)))?.why).toContain("not trusted");
    expect((await refusalOf(() => gate.authenticate(null, CERTIFICATE)))?.code).toBe("certificate-invalid");
  });
});

describe("a token is invalid", () => {
  const ES256 = { alg: "ES256" };
  const DEEP = `${"[".repeat(100)}${"]".repeat(100)}`;

  test.each<[string, () => string | Promise<string>, string, string | null]>([
    ["that is no JSON", () => "a.b.c", "cannot be read", null],
    [
      "that is nested too deeply",
      () => unsigned(ES256, `{"iss":"${ISSUER}","x":${DEEP}}`),
      "nested deeper",
      null,
    ],
    ["of an unknown issuer", () => sign({ iss: `\n${"x".repeat(200)}` }), `trusted: \\?x{99}$`, null],
    ["whose issuer is no text", () => sign({ iss: 7 }), "trusted: none", null],
    [
      "of another algorithm",
      () => unsigned({ alg: "HS256" }, `{"iss":"${ISSUER}"}`),
      "algorithm is not allowed",
      null,
    ],
    ["of another type", () => sign({}, { typ: "logout+jwt" }), "neither an ID token", null],
    ["whose type is no text", () => sign({}, { typ: 7 }), "neither an ID token", null],
    ["with a wrong signature", () => sign({}, {}, foreign.privateKey), "signature is wrong", null],
    ["of an unknown key", () => sign({}, { kid: "second" }), "not signed with a key", null],
    [
      "that demands an unknown extension",
      () => sign({}, { crit: ["demanded"], demanded: 1 }),
      "it is invalid",
      null,
    ],
    ["for another audience", () => sign({ aud: "other" }), "wrong audience", ANN],
    ["without an audience", () => sign({ aud: undefined }), "aud is missing", ANN],
    ["without an expiry", () => sign({ exp: undefined }), "exp is missing", ANN],
    ["without a subject", () => sign({ sub: undefined }), "sub is missing", null],
    ["whose expiry is no number", () => sign({ exp: "never" }), "exp has an unexpected value", ANN],
    ["that is not valid yet", () => sign({ nbf: NOW_SECONDS + 31 }), "not valid yet", ANN],
    ["that is issued in the future", () => sign({ iat: NOW_SECONDS + 31 }), "not valid yet", ANN],
    ["of a blocked subject", () => sign({ sub: "eve" }), "blocked", `${ISSUER}#eve`],
  ])("%s", async (_what, make, why, by) => {
    expect(await refusalOf(() => callerOf(make()))).toMatchObject({
      status: 401,
      code: "token-invalid",
      why: expect.stringMatching(new RegExp(why)),
      by,
    });
  });

  test.each([7, "", "\nann", "ann\n", "x".repeat(256)])(
    "with the subject %p, which no refusal repeats",
    async (sub) => {
      expect(await refusalOf(() => callerOf(sign({ sub })))).toMatchObject({
        code: "token-invalid",
        by: null,
      });
      expect((await refusalOf(() => callerOf(sign({ sub, aud: "other" }))))?.by).toBeNull();
    },
  );

  test.each<[string, JWTVerifyGetKey]>([
    ["several that fit", createLocalJWKSet({ keys: [KEY, KEY] })],
    ["cannot be verified", () => Promise.reject(new TypeError("the key is not supported"))],
  ])("if its key is unusable: %s", async (why, getKey) => {
    expect((await refusalOf(() => callerOf(sign(), gateOf(getKey))))?.why).toContain(why);
  });
});

test.each([
  [{ exp: NOW_SECONDS - 30 }, "token expired"],
  [{ iat: NOW_SECONDS - 1031 }, "issued more than 1000 s ago"],
])("a token with %j has expired", async (claims, why) => {
  expect(await refusalOf(() => callerOf(sign(claims)))).toMatchObject({
    code: "token-expired",
    why: `${why} (corp)`,
    by: ANN,
  });
});

describe("which credential counts", () => {
  test.each([null, ""])("a certificate, if the header is %p", async (header) => {
    expect(await gateOf().authenticate(header, CERTIFICATE)).toEqual({
      by: "x509:CN=bob<CN=ca",
      scopes: [],
      vouched: { settings: SETTINGS, endsAtMs: CERTIFICATE.notAfterMs },
    });
    expect(gateOf().authenticate(header, null)).toBeNull();
  });

  test("any header rather than the certificate", async () => {
    expect((await gateOf().authenticate(`Bearer ${await sign()}`, CERTIFICATE))?.by).toBe(ANN);
    for (const header of ["Bearer gcm_ann_0123456789abcdef", "Basic a.b.c"])
      expect(gateOf().authenticate(header, CERTIFICATE)).toBeNull();
  });

  test("only three parts of base64url are a provider's token", () => {
    expect(["aa.bb.cc", "aa.bb", "aa.bb.cc.dd", "aa.bb.cc=", "=aa.bb.cc"].filter(isSignedToken)).toEqual([
      "aa.bb.cc",
    ]);
  });
});

test("the keys of other providers are dropped once for each change of the providers", async () => {
  const gate = gateOf();
  const keepOnly = spyOn(gate.keys, "keepOnly");
  await gate.check("a.b.c");
  expect(keepOnly.mock.calls).toEqual([[SETTINGS.providers]]);
  await gate.check("a.b.c");
  expect(keepOnly).toHaveBeenCalledTimes(1);
});

test("a member without a cluster keeps no provider's keys", async () => {
  const gate = gateOf(KEYS, null);
  const keepOnly = spyOn(gate.keys, "keepOnly");
  await gate.check("a.b.c");
  expect(keepOnly.mock.calls).toEqual([[[]]]);
});
