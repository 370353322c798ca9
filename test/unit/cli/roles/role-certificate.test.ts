import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { wording } from "../../../support/wording/wording.ts";
import { AUTHORITY, applyCommands, stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;
/** What the API was sent, which must never be a key. */
const sent: string[] = [];

beforeAll(async () => {
  member = await startFakeMember();
  const { ports } = member.fake;
  Object.assign(ports, {
    signRole: async (...[, { csrPem, role, expiresAtMs }]: Parameters<typeof ports.signRole>) => {
      sent.push(csrPem);
      return {
        ok: true,
        value: { certificatePem: `CERT ${role}\n`, serial: "4d", authority: AUTHORITY, expiresAtMs },
      };
    },
  });
  applyCommands(member.fake);
  directory = mkdtempSync(join(tmpdir(), "role-certificate-"));
});

afterAll(async () => {
  await member.close();
  rmSync(directory, { recursive: true });
});

const certificate = (...argv: string[]) =>
  member.guacamole(["role", "certificate", ...argv], { newId: () => crypto.randomUUID() });
const text = (name: string) => readFileSync(join(directory, "tls", name), "utf8");

test("the private key is created on this host and stays there; a renewed certificate has the same key", async () => {
  const out = join(directory, "tls");
  const made = await certificate("app", "--for", "90d", "--out", out);
  expect(made.err).toBe("");
  expect(made.out).toContain("sslmode=verify-full");
  expect(readdirSync(out).toSorted()).toEqual(["app.crt", "app.key", "ca.crt"]);
  expect(statSync(join(out, "app.key")).mode & 0o777).toBe(0o600);
  const key = text("app.key");
  expect(key).toStartWith("-----BEGIN PRIVATE KEY-----");
  expect([text("app.crt"), text("ca.crt").includes("BEGIN CERTIFICATE")]).toEqual(["CERT app\n", true]);
  expect((await certificate("app", "--out", out)).code).toBe(0);
  expect(text("app.key")).toBe(key);
  expect(sent).toHaveLength(2);
  for (const each of sent) {
    expect(each).toStartWith("-----BEGIN CERTIFICATE REQUEST-----");
    expect(each).not.toContain("PRIVATE");
  }
  const listed = await certificate("list", "app");
  expect(listed.out).toMatch(/^app +4d /m);
  expect(sent).toHaveLength(2);
});

test("a certificate is revoked by its serial number or a unique beginning of it; otherwise the candidates are listed", async () => {
  const [ann, bob] = ["4d2f7c0b", "4d2f7c0c"];
  member.fake.state = stateOf({
    members: [],
    roleCertificates: [ann, bob].map((serial) => ({
      serial,
      role: "app",
      authority: AUTHORITY,
      by: "ann",
      atMs: 1,
      expiresAtMs: Date.parse("2999-01-01"),
    })),
  });
  const refused = async (...argv: string[]) => {
    const { code, err } = await certificate("revoke", "app", ...argv);
    return `${code} ${err}`;
  };
  expect(await refused()).toContain(wording("name-serial-number-or-use"));
  expect(await refused(ann, "--all")).toContain(wording("name-serial-number-or-use"));
  expect(await refused("4d2f")).toContain(wording("certificates-of-have-serial-numbers", "2", "app"));
  expect(await refused("4e")).toContain(wording("no-valid-certificate", "app", "4e"));
  const revokedNow = () =>
    (member.fake.state?.roleCertificates ?? []).filter(({ revoked }) => revoked !== undefined).length;
  expect(revokedNow()).toBe(0);
  const { spec } = member.fake.state as ClusterState;
  const declared = { revision: 1, roles: { app: { since: 1, login: true } } };
  member.fake.state = { ...(member.fake.state as ClusterState), spec: { ...spec, declared } };
  const forgotten = await member.guacamole(["role", "forget", "app"]);
  expect([forgotten.code, forgotten.err]).toEqual([
    0,
    expect.stringContaining(wording("that-still-work", "2")),
  ]);
  expect(revokedNow()).toBe(0);
  // As OpenSSL writes it.
  const revoked = await certificate("revoke", "app", "4D:2F:7C:0B");
  expect([revoked.code, revokedNow()]).toEqual([0, 1]);
  expect(revoked.out).toMatch(/4d2f7c0b .* by local$/m);
  expect((await certificate("revoke", "app", "--all")).code).toBe(0);
  expect(revokedNow()).toBe(2);
});

test("a role's name cannot lead to another directory, and a file that is not a key is not overwritten", async () => {
  const out = join(directory, "tls");
  expect((await certificate("../../app", "--out", out)).code).toBe(0);
  expect(readdirSync(out)).toContain("______app.key");
  expect(readdirSync(directory)).toEqual(["tls"]);
  writeFileSync(join(out, "bad.key"), "no key\n");
  const refused = await certificate("bad", "--out", out);
  expect([refused.code, refused.err.includes(wording("cannot-be-created-or-used", "bad.key"))]).toEqual([
    2,
    true,
  ]);
  expect(text("bad.key")).toBe("no key\n");
});

test("an existing certificate request is signed, and the certificate printed", async () => {
  const file = join(directory, "own.csr");
  writeFileSync(file, "-----BEGIN CERTIFICATE REQUEST-----\nAA==\n-----END CERTIFICATE REQUEST-----\n");
  const made = await certificate("app", "--csr", file);
  expect(made.out).toBe("CERT app\n");
  expect(made.err).toContain("hba add");
  expect((await certificate("app", "--for", "soon")).err).toContain(wording("duration-looks-like-m-h-m-h"));
});
