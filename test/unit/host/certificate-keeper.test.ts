import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { err, ok, type Result } from "../../../src/base/result.ts";
import type { RoleCertificate } from "../../../src/cluster/roles/role-certificate.ts";
import {
  type CertificateConsumer,
  CertificateManager,
} from "../../../src/host/identity/certificate-manager.ts";
import { CustomCertificateFiles } from "../../../src/host/identity/custom-certificate.ts";
import {
  certificatesIn,
  createAuthority,
  createSelfSignedCertificate,
  fingerprint,
  isSignedBy,
  readCertificate,
} from "../../../src/peer/certificates.ts";
import { revocationListsIn, serialsRevokedBy } from "../../../src/peer/revocation-list.ts";
import { type MemberTls, readMemberTls, writeMemberTls } from "../../../src/store/member-files.ts";
import { wording } from "../../support/wording/wording.ts";
import { identityFor } from "../peer/identities.ts";
import { CLUSTER, M1 } from "../store/sample.ts";

const NOW = Date.now();
const DAY = 86_400_000;
const log = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };
const authority = await createAuthority(CLUSTER, NOW);
const next = await createAuthority(CLUSTER, NOW, authority.certificatePem);

type Agreed = ReturnType<ConstructorParameters<typeof CertificateManager>[0]["cluster"]>;

let directory: string;
let nowMs: number;
let agreed: Agreed;
let isUpToDate: boolean;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "guacamole-keeper-"));
  nowMs = NOW;
  agreed = { clusterId: CLUSTER, authority };
  isUpToDate = true;
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function taker(name: string, showsOwn: boolean, refusals = 0) {
  const taken: string[] = [];
  let left = refusals;
  const take: CertificateConsumer["take"] = async (tls, own): Promise<Result<void, string>> => {
    left -= 1;
    if (left >= 0) return err("not now");
    taken.push(own?.cert ?? tls.certificatePem);
    return ok(undefined);
  };
  return { name, showsOwn, take, taken };
}

async function keeper(
  takers: readonly CertificateConsumer[],
  own: CustomCertificateFiles | null = null,
  installed: (() => MemberTls | null) | null = null,
) {
  const { certificatePem, privateKeyPem } = await identityFor(authority, CLUSTER, M1);
  const caPem = authority.certificatePem;
  writeMemberTls(directory, { caPem, certificatePem, privateKeyPem, revocationsPem: null });
  return keeperAgain(takers, own, installed);
}

/** Of a member whose files are there. */
function keeperAgain(
  takers: readonly CertificateConsumer[],
  own: CustomCertificateFiles | null = null,
  installed: (() => MemberTls | null) | null = null,
) {
  return new CertificateManager({
    dataDirectory: directory,
    subject: { memberId: M1, name: "m", hosts: ["127.0.0.1"] },
    cluster: () => agreed,
    isUpToDate: async () => isUpToDate,
    own,
    takers,
    postgresCertificates: installed,
    renewalJitter: 0,
    clock: { nowMs: () => nowMs, wallMs: () => nowMs, sleep: () => Promise.resolve() },
    log,
  });
}

describe("a member's own certificate", () => {
  test("is not renewed before it is due", async () => {
    const postgres = taker("PostgreSQL", false);
    const kept = await keeper([postgres]);
    const before = readMemberTls(directory);
    await kept.check();
    expect(readMemberTls(directory)).toEqual(before);
    expect(postgres.taken).toEqual([]);
    expect(kept.status?.problems).toEqual([]);
  });

  test("is renewed once when it is due, and everything on the host uses the new one", async () => {
    const all = [taker("peers", false), taker("API", true), taker("PostgreSQL", false)];
    const kept = await keeper(all);
    const before = readMemberTls(directory);
    nowMs = NOW + 300 * DAY;
    await kept.check();
    await kept.check();
    const after = readMemberTls(directory);
    expect(after.privateKeyPem).toBe(before.privateKeyPem);
    expect(readCertificate(after.certificatePem).notAfterMs).toBeGreaterThan(NOW + 660 * DAY);
    for (const { taken } of all) expect(taken).toEqual([after.certificatePem]);
    expect(kept.status?.memberEndsAtMs).toBe(readCertificate(after.certificatePem).notAfterMs);
    const tls = join(directory, "tls");
    expect(readdirSync(tls).toSorted()).toEqual(["ca.crt", "member.crt", "member.key"]);
    expect(statSync(join(tls, "member.crt")).mode & 0o777).toBe(0o600);
  });

  test("is also renewed long after it has expired", async () => {
    const kept = await keeper([]);
    nowMs = NOW + 1_000 * DAY;
    await kept.check();
    expect(readCertificate(readMemberTls(directory).certificatePem).notAfterMs).toBeGreaterThan(nowMs);
  });

  test("is offered again to a part that did not take it, and that part is reported meanwhile", async () => {
    const postgres = taker("PostgreSQL", false, 1);
    const kept = await keeper([postgres]);
    nowMs = NOW + 300 * DAY;
    await kept.check();
    expect(kept.status?.problems).toEqual([wording("has-not-taken-new-certificate", "PostgreSQL")]);
    await kept.check();
    expect(postgres.taken).toHaveLength(1);
    expect(kept.status?.problems).toEqual([]);
  });

  test("stays if the new one cannot be written, and that is reported", async () => {
    const kept = await keeper([taker("API", true)]);
    const before = readMemberTls(directory);
    rmSync(join(directory, "tls"), { recursive: true });
    writeFileSync(join(directory, "tls"), "in the way");
    nowMs = NOW + 300 * DAY;
    await kept.check();
    expect(kept.status?.problems.join()).toContain(wording("its-certificate-was-not-renewed"));
    rmSync(join(directory, "tls"));
    await kept.check();
    expect(kept.status?.problems).toEqual([]);
    expect(readMemberTls(directory).privateKeyPem).toBe(before.privateKeyPem);
  });
});

describe("the trusted CAs", () => {
  const both = () => `${authority.certificatePem}${next.certificatePem}`;
  const change = {
    operationId: "op",
    other: next,
    fingerprint: fingerprint(authority.certificatePem),
    otherFingerprint: fingerprint(next.certificatePem),
  };
  const trusting: Agreed = { clusterId: CLUSTER, authority, authorityChange: { ...change, step: "trust" } };
  const signing: Agreed = {
    clusterId: CLUSTER,
    authority: next,
    authorityChange: {
      ...change,
      step: "sign",
      other: authority,
      fingerprint: change.otherFingerprint,
      otherFingerprint: change.fingerprint,
    },
  };
  const replaced: Agreed = {
    clusterId: CLUSTER,
    authority: next,
    authorityChange: null,
    formerAuthorities: [authority.certificatePem],
  };
  const issuerOf = (pem: string) => (isSignedBy(pem, next.certificatePem) ? "next" : "present");

  test("follow the cluster state, and the member gets a new certificate when the next CA signs", async () => {
    const peers = taker("peers", false);
    const kept = await keeper([peers]);
    await kept.check();
    const { fingerprint: present, otherFingerprint } = change;
    expect(kept.status).toMatchObject({ trusted: [present], issuer: present });

    agreed = trusting;
    const before = readMemberTls(directory);
    await kept.check();
    expect(readMemberTls(directory)).toEqual({ ...before, caPem: both() });
    expect(kept.status).toMatchObject({ trusted: [present, otherFingerprint], issuer: present });
    expect(peers.taken).toHaveLength(1);

    agreed = signing;
    await kept.check();
    await kept.check();
    const after = readMemberTls(directory);
    expect(issuerOf(after.certificatePem)).toBe("next");
    expect(after.privateKeyPem).toBe(before.privateKeyPem);
    expect(kept.status).toMatchObject({ trusted: [otherFingerprint, present], issuer: otherFingerprint });
    expect(kept.status?.problems).toEqual([]);

    agreed = replaced;
    await kept.check();
    expect(readMemberTls(directory).caPem).toBe(next.certificatePem);
    expect(kept.status).toMatchObject({ trusted: [otherFingerprint], issuer: otherFingerprint });
  });

  test("are not reported as trusted before everything on this host has taken them", async () => {
    const postgres = taker("PostgreSQL", false, 1);
    let installed: MemberTls | null = null;
    const kept = await keeper([postgres], null, () => installed);
    await kept.check();
    expect(kept.status?.trusted).toBeUndefined();
    installed = readMemberTls(directory);
    await kept.check();
    expect(kept.status?.trusted).toHaveLength(1);

    agreed = trusting;
    await kept.check();
    expect(readMemberTls(directory).caPem).toBe(both());
    expect(kept.status?.trusted).toHaveLength(1);
    await kept.check();
    expect(kept.status?.trusted).toHaveLength(1);
    installed = readMemberTls(directory);
    await kept.check();
    expect(kept.status?.trusted).toHaveLength(2);
  });

  test("are never dropped by a member that has an older state than its own disk", async () => {
    const kept = await keeper([]);
    agreed = trusting;
    await kept.check();
    agreed = signing;
    await kept.check();
    const before = readMemberTls(directory);
    // A host that lost its power, and begins with what was agreed a moment earlier.
    agreed = trusting;
    await kept.check();
    expect(readMemberTls(directory).certificatePem).toBe(before.certificatePem);
    agreed = { clusterId: CLUSTER, authority };
    await kept.check();
    expect(readMemberTls(directory).certificatePem).toBe(before.certificatePem);
    expect(certificatesIn(readMemberTls(directory).caPem)).toHaveLength(2);
    agreed = replaced;
    await kept.check();
    expect(readMemberTls(directory)).toEqual({ ...before, caPem: next.certificatePem });
  });

  test("that change places twice do not lock out a member that only knows the first time", async () => {
    const kept = await keeper([]);
    const goingBack: Agreed = {
      ...trusting,
      authorityChange: { ...change, step: "sign", cancelledBy: "ann" },
    };
    for (const each of [trusting, signing, goingBack]) {
      agreed = each;
      await kept.check();
    }
    expect(kept.status).toMatchObject({ issuer: change.fingerprint, step: "back" });
    // Its host loses power, and the others forget the next one, on its word.
    agreed = signing;
    isUpToDate = false;
    await kept.check();
    expect(issuerOf(readMemberTls(directory).certificatePem)).toBe("present");
    // What ends is renewed all the same, or nobody would let it in to hear the rest.
    nowMs = NOW + 400 * DAY;
    await kept.check();
    const { certificatePem } = readMemberTls(directory);
    expect(readCertificate(certificatePem).notAfterMs).toBeGreaterThan(nowMs);
    expect(issuerOf(certificatePem)).toBe("present");
    isUpToDate = true;
    await kept.check();
    expect(issuerOf(readMemberTls(directory).certificatePem)).toBe("next");
  });

  test("are the old ones after a cancelled change, whenever it was cancelled", async () => {
    const kept = await keeper([]);
    const before = readMemberTls(directory);
    const ended: Agreed = { clusterId: CLUSTER, authority, formerAuthorities: [next.certificatePem] };
    agreed = trusting;
    await kept.check();
    agreed = ended;
    await kept.check();
    expect(readMemberTls(directory)).toEqual(before);

    for (const each of [trusting, signing]) {
      agreed = each;
      await kept.check();
    }
    expect(issuerOf(readMemberTls(directory).certificatePem)).toBe("next");
    agreed = { ...trusting, authorityChange: { ...change, step: "sign", cancelledBy: "ann" } };
    await kept.check();
    expect(issuerOf(readMemberTls(directory).certificatePem)).toBe("present");
    expect(certificatesIn(readMemberTls(directory).caPem)).toHaveLength(2);
    agreed = ended;
    await kept.check();
    expect(readMemberTls(directory).caPem).toBe(before.caPem);
  });
});

describe("revoked certificates of roles", () => {
  const present = fingerprint(authority.certificatePem);
  const known = (
    serial: string,
    signer: string,
    isRevoked: boolean,
    expiresAtMs = NOW + DAY,
  ): RoleCertificate => ({
    serial,
    role: "app",
    authority: signer,
    by: "ann",
    atMs: NOW,
    expiresAtMs,
    ...(isRevoked ? { revoked: { number: 1, by: "ann", atMs: NOW } } : {}),
  });
  const both = (step: "trust" | "sign", other = next) => ({
    operationId: "op",
    step,
    other,
    fingerprint: present,
    otherFingerprint: fingerprint(next.certificatePem),
  });
  /** What PostgreSQL is told to refuse, by authority; null: nothing. */
  const refused = async () => {
    const { revocationsPem, caPem } = readMemberTls(directory);
    if (revocationsPem === null) return null;
    const lists = revocationListsIn(revocationsPem);
    expect(lists).toHaveLength(certificatesIn(caPem).length);
    return Promise.all(certificatesIn(caPem).map((pem, at) => serialsRevokedBy(lists[at] ?? "", pem)));
  };
  const revoke = (...roleCertificates: readonly RoleCertificate[]) => {
    agreed = { ...agreed, roleCertificates, revocationCount: (agreed.revocationCount ?? 0) + 1 };
  };

  test("start a check at once, as the start of a CA rotation does, while a new certificate does not", async () => {
    const kept = await keeper([]);
    const keys = [kept.wakeKey()];
    agreed = { ...agreed, roleCertificates: [known("41", present, false)] };
    expect([kept.wakeKey()]).toEqual(keys);
    revoke(known("41", present, true));
    keys.push(kept.wakeKey());
    agreed = { ...agreed, authorityChange: both("trust") };
    expect(new Set([...keys, kept.wakeKey()]).size).toBe(3);
  });

  test("are given to PostgreSQL only, once, until they expire", async () => {
    const [peers, postgres] = [taker("peers", false), taker("PostgreSQL", false)];
    const kept = await keeper([peers, { ...postgres, refusesRevoked: true }]);
    agreed = { ...agreed, roleCertificates: [known("41", present, false)] };
    await kept.check();
    expect([await refused(), kept.status?.revocations]).toEqual([null, undefined]);
    revoke(known("41", present, true), known("42", present, false));
    await kept.check();
    const { revocationsPem } = readMemberTls(directory);
    await kept.check();
    expect([await refused(), kept.status?.revocations]).toEqual([[["41"]], 1]);
    expect(readMemberTls(directory).revocationsPem).toBe(revocationsPem);
    expect([peers.taken.length, postgres.taken.length]).toEqual([0, 1]);
    nowMs = NOW + DAY;
    await kept.check();
    expect([await refused(), postgres.taken.length]).toEqual([null, 2]);
  });

  test("are not signed again after a restart of the member", async () => {
    revoke(known("41", present, true));
    await (await keeper([])).check();
    const { revocationsPem } = readMemberTls(directory);
    const postgres = taker("PostgreSQL", false);
    const again = keeperAgain([{ ...postgres, refusesRevoked: true }]);
    await again.check();
    expect([readMemberTls(directory).revocationsPem === revocationsPem, postgres.taken]).toEqual([true, []]);
    expect(again.status?.revocations).toBe(1);
  });

  test("are reported as refused once PostgreSQL has the list", async () => {
    let installed: MemberTls | null = null;
    const kept = await keeper([], null, () => installed);
    installed = readMemberTls(directory);
    revoke(known("41", present, true));
    await kept.check();
    // The supervisor still has the certificates from before the revocation.
    expect([kept.status?.trusted?.length, kept.status?.revocations]).toEqual([1, undefined]);
    installed = readMemberTls(directory);
    await kept.check();
    expect(kept.status?.revocations).toBe(1);
  });

  test("are in a list for each trusted CA, or there is no list", async () => {
    revoke(known("41", present, true));
    const kept = await keeper([]);
    await kept.check();
    agreed = { ...agreed, authorityChange: both("trust") };
    await kept.check();
    expect(await refused()).toEqual([["41"], []]);
    // A host that lost its power knows less than its disk: the next authority's list stays, whose key it has not.
    agreed = { ...agreed, authorityChange: null };
    await kept.check();
    expect(await refused()).toEqual([["41"], []]);
    const { certificatePem, privateKeyPem, caPem } = readMemberTls(directory);
    writeMemberTls(directory, { certificatePem, privateKeyPem, caPem, revocationsPem: null });
    const again = keeperAgain([]);
    await again.check();
    expect([await refused(), again.status?.revocations]).toEqual([null, undefined]);
    agreed = { ...agreed, authorityChange: both("trust") };
    await again.check();
    expect([await refused(), again.status?.revocations]).toEqual([[["41"], []], 1]);
  });
});

describe("the owner's certificate for the API", () => {
  const place = () => ({ certificateFile: join(directory, "own.crt"), keyFile: join(directory, "own.key") });

  async function put(): Promise<string> {
    const { certificatePem, privateKeyPem } = await createSelfSignedCertificate("db.example.com", [], NOW);
    writeFileSync(place().certificateFile, certificatePem);
    writeFileSync(place().keyFile, privateKeyPem);
    return certificatePem;
  }

  function read(): CustomCertificateFiles {
    const own = CustomCertificateFiles.read(place());
    if (!own.ok) throw new Error(own.error);
    return own.value;
  }

  const whyNot = () => {
    const own = CustomCertificateFiles.read(place());
    return own.ok ? "" : own.error;
  };

  test("is refused at start with the file's name, whatever is wrong with it", async () => {
    expect(whyNot()).toContain(wording("read-text-cannot-be-read", "own.crt"));
    await put();
    expect(whyNot()).toBe("");
    writeFileSync(place().keyFile, (await createSelfSignedCertificate("other", [], NOW)).privateKeyPem);
    expect(whyNot()).toContain(wording("does-not-belong-to-certificate"));
    writeFileSync(place().keyFile, "no key");
    expect(whyNot()).toContain(wording("has-no-private-key", "own.key"));
    writeFileSync(place().certificateFile, "no certificate");
    expect(whyNot()).toContain(`own.crt ${wording("holds-no-certificate")}`);
    expect(whyNot()).toContain("[api] certificate-file");
  });

  test("is found among its CA's certificates, and with text around it", async () => {
    const own = await put();
    const other = (await createSelfSignedCertificate("intermediate", [], NOW)).certificatePem;
    writeFileSync(place().certificateFile, `\ufeff# chain\r\n${other}\n${own}`);
    const { cert } = read().present;
    expect(certificatesIn(cert).map(fingerprint)).toEqual([own, other].map(fingerprint));
    writeFileSync(place().certificateFile, `${own}\n${other.slice(0, 200)}`);
    expect(whyNot()).toContain(`own.crt ${wording("holds-certificate-that-is-cut", "2", "2")}`);
  });

  test("is read again when its files change, and only the API uses it", async () => {
    await put();
    const [peers, api] = [taker("peers", false), taker("API", true)];
    const kept = await keeper([peers, api], read());
    await kept.check();
    expect(api.taken).toEqual([]);
    const next = await put();
    await kept.check();
    await kept.check();
    expect(api.taken).toEqual([next]);
    expect(peers.taken).toEqual([]);
    expect(kept.status?.apiEndsAtMs).toBe(readCertificate(next).notAfterMs);
  });

  test("stays the old one while the new files do not fit, and that is reported", async () => {
    await put();
    const api = taker("API", true);
    const kept = await keeper([api], read());
    writeFileSync(place().keyFile, "half a ke");
    await kept.check();
    expect(api.taken).toEqual([]);
    expect(kept.status?.problems.join()).toContain(wording("has-no-private-key", "own.key"));
    const next = await put();
    await kept.check();
    expect(api.taken).toEqual([next]);
    expect(kept.status?.problems).toEqual([]);
  });
});
