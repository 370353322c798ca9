import { expect, test } from "bun:test";
import { planCertificates } from "../../../../src/cluster/adopt/certificates.ts";
import type { AdoptionHost, AdoptionInput } from "../../../../src/cluster/adopt/host.ts";
import type { FormerTls } from "../../../../src/cluster/adopt/tls-facts.ts";
import type { CustomTlsInUse } from "../../../../src/cluster/identity/custom-tls.ts";
import { NO_TLS, setting } from "../../../support/adopt/host-facts.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { wording } from "../../../support/wording/wording.ts";

const FORMER: FormerTls = {
  certificateFile: "/etc/ssl/db.crt",
  keyFile: "/etc/ssl/db.key",
  caFile: "/etc/ssl/root.crt",
  crlFile: null,
  crlDirectory: null,
  issuer: "CN=Company",
  authorities: ["aa"],
};
const OFFERED: CustomTlsInUse = {
  shown: { issuer: "CN=Company", endsAtMs: 1 },
  clientAuthorities: [{ sha256: "aa", endsAtMs: 1 }],
  hasClientRevocations: false,
};
const BY_CERTIFICATE = "hostssl all app all cert\n";
const BY_PASSWORD = "host all all all scram-sha-256\n";

/** m1 has the server, and the others are empty. */
function takeoverWith(
  former: Partial<FormerTls>,
  hba: string,
  offered?: Partial<CustomTlsInUse>,
): AdoptionInput {
  const tls = offered === undefined ? NO_TLS : { ...NO_TLS, offered: { ...OFFERED, ...offered } };
  const facts = [{ tls: { ...tls, former: { ...FORMER, ...former } } }, { tls }, { tls }];
  const takeover = takeoverOf({ hba, settings: [setting("ssl", "on")] }, [null, null], facts);
  const asking = (host: AdoptionHost): AdoptionHost =>
    offered === undefined ? host : { ...host, member: { ...host.member, asksPassword: true } };
  return { ...takeover, primary: asking(takeover.primary), others: takeover.others.map(asking) };
}

const warningsOf = (takeover: AdoptionInput) => planCertificates(takeover).warnings?.join("\n");

test("a server without TLS gets it, and nobody is warned", () => {
  const { changes = [], warnings, obstacles } = planCertificates(takeoverOf());
  expect(changes.map(({ member, subject }) => `${member} ${subject}`)).toEqual([
    "m1 ssl",
    "m1 ssl_cert_file",
    "m1 ssl_key_file",
    "m1 ssl_ca_file",
  ]);
  expect({ warnings, obstacles }).toEqual({ warnings: [], obstacles: [] });
});

test.each([BY_CERTIFICATE, "hostssl all all all scram-sha-256 clientcert=verify-ca\n"])(
  "without client-ca-file each host is in the way of %j",
  (hba) => {
    const { obstacles = [] } = planCertificates(takeoverWith({}, hba));
    expect(obstacles).toHaveLength(3);
    for (const obstacle of obstacles) expect(obstacle).toContain('client-ca-file = "/etc/ssl/root.crt"');
  },
);

test("where no rule asks for certificates it is a warning, with the lines", () => {
  const takeover = takeoverWith({}, BY_PASSWORD);
  expect(planCertificates(takeover).obstacles).toEqual([]);
  expect(warningsOf(takeover)).toContain(
    'certificate-file = "/etc/ssl/db.crt"\n    key-file = "/etc/ssl/db.key"',
  );
});

test("the rules for members of a server that was released are not in the way", () => {
  const takeover = takeoverWith({}, "hostssl replication guacamole_replicator all cert\n");
  expect(planCertificates(takeover).obstacles).toEqual([]);
});

test("Debian's snakeoil certificate is one warning", () => {
  const certificateFile = "/etc/ssl/certs/ssl-cert-snakeoil.pem";
  const plan = planCertificates(
    takeoverWith({ certificateFile, caFile: null, authorities: [] }, BY_PASSWORD),
  );
  expect(plan).toMatchObject({ obstacles: [], warnings: [expect.stringContaining("snakeoil")] });
});

test("a server that has ignored client certificates begins to refuse those of other CAs", () => {
  const whyOf = (takeover: AdoptionInput) =>
    planCertificates(takeover).changes?.find(({ subject }) => subject === "ssl_ca_file")?.why;
  const refusal = wording("certificate-from-another-ca");
  expect(whyOf(takeoverWith({ caFile: null, authorities: [] }, BY_PASSWORD))).toContain(refusal);
  expect(whyOf(takeoverWith({}, BY_PASSWORD, {}))).not.toContain(refusal);
  expect(whyOf(takeoverOf())).not.toContain(refusal);
});

test("files in the data directory get another place", () => {
  const said = warningsOf(takeoverWith({ keyFile: "/data/server.key" }, BY_PASSWORD));
  expect(said).toContain(wording("copy-out-of-data-directory", "/data/server.key"));
  expect(said).toContain('key-file = "/etc/guacamole/server.key"');
});

test("with the files the plan says what the company's CA can do", () => {
  expect(planCertificates(takeoverWith({}, BY_CERTIFICATE, {}))).toMatchObject({
    obstacles: [],
    warnings: [
      expect.stringContaining(wording("need-your-ca")),
      expect.stringContaining(wording("can-sign-for-every-role")),
    ],
  });
});

test("files that the cluster has not agreed to use do not count", () => {
  const takeover = takeoverWith({}, BY_CERTIFICATE, {});
  const { asksPassword: _asked, ...member } = takeover.primary.member;
  expect(planCertificates({ ...takeover, primary: { ...takeover.primary, member } }).obstacles).toHaveLength(
    1,
  );
});

test("another issuer, a missing CA and missing revocations are named", () => {
  const said = warningsOf(
    takeoverWith(
      { issuer: "CN=Old", authorities: ["aa", "bb"], crlDirectory: "/etc/crl" },
      BY_CERTIFICATE,
      {},
    ),
  );
  expect(said).toContain(wording("former-certificate", "by CN=Old"));
  expect(said).toContain(wording("client-ca-file-of-cas", "lacks", "/etc/ssl/root.crt"));
  expect(said).toContain(wording("has-revoked-would-be-accepted"));
});
