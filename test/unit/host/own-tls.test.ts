import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  customTlsProblems,
  revocationListProblems,
} from "../../../src/agent/identity/custom-tls-problems.ts";
import {
  whyDeferClientCas,
  whyDeferServerCertificate,
} from "../../../src/agent/identity/custom-tls-validity.ts";
import { describeDifferentRoots } from "../../../src/api/identity/describe-own-tls.ts";
import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import type { Log } from "../../../src/base/log.ts";
import type { Result } from "../../../src/base/result.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import { type CustomTls, NO_CUSTOM_TLS } from "../../../src/cluster/identity/custom-tls.ts";
import { parseMemberConfig } from "../../../src/config/config.ts";
import { readClientCas, readServerCertificate } from "../../../src/host/custom-tls/files.ts";
import { renderConninfo } from "../../../src/postgres/conninfo.ts";
import { memberPasswordOf } from "../../../src/postgres/member-password.ts";
import { memberFilesOf, TlsFiles } from "../../../src/supervisor/identity/tls-files.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { CompanyCa } from "../../support/identity/company-ca.ts";
import { wording } from "../../support/wording/wording.ts";

const directory = mkdtempSync(join(tmpdir(), "own-tls-"));
afterAll(() => rmSync(directory, { recursive: true }));
const ca = new CompanyCa(join(directory, "ca"));
const errorOf = (result: Result<unknown, unknown>) => (result.ok ? "" : String(result.error));
const read = (file: string) => readFileSync(file, "utf8");

function fileWith(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

describe("the owner's certificate for PostgreSQL", () => {
  test("is shown with its intermediate CA, whatever its own key is", () => {
    const issued = ca.issue("db", { key: ["ed25519"] });
    expect(readServerCertificate(issued)).toMatchObject({
      value: { certificatePem: read(issued.certificateFile) },
    });
  });

  test("is refused if PostgreSQL would not start with it, or members could not connect", () => {
    expect(errorOf(readServerCertificate(ca.issue("db", { key: ["rsa:1024"] })))).toContain("1024 bits");
    expect(errorOf(readServerCertificate(ca.issue("db", { signature: ["-sha1"] })))).toContain("SHA-1");
    const edwards = new CompanyCa(join(directory, "edwards"), ["ed25519"]);
    expect(errorOf(readServerCertificate(edwards.issue("db")))).toContain(
      wording("cannot-bind-members-password"),
    );
  });

  test("is refused if PostgreSQL would load it, and no handshake would succeed", () => {
    const onCurve = (curve: string) =>
      ca.issue("db", { key: ["ec", "-pkeyopt", `ec_paramgen_curve:${curve}`] });
    expect(errorOf(readServerCertificate(onCurve("P-224")))).toContain(wording("kind-of-key"));
    for (const curve of ["P-384", "P-521"]) expect(errorOf(readServerCertificate(onCurve(curve)))).toBe("");
    const parameters = fileWith("dsa", Bun.spawnSync(["openssl", "dsaparam", "2048"]).stdout.toString());
    expect(errorOf(readServerCertificate(ca.issue("db", { key: [`dsa:${parameters}`] })))).toContain(
      wording("kind-of-key"),
    );
    const issued = ca.issue("db");
    const certificateFile = fileWith(
      "bundle.crt",
      read(issued.certificateFile) + read(ca.rootFile).repeat(200),
    );
    expect(errorOf(readServerCertificate({ ...issued, certificateFile }))).toContain(
      wording("too-much-for-handshake"),
    );
  });

  test("is refused with a key that has a passphrase", () => {
    const issued = ca.issue("db");
    const locked = Bun.spawnSync([
      "openssl",
      "pkey",
      "-in",
      issued.keyFile,
      "-aes256",
      "-passout",
      "pass:word",
    ]);
    const keyFile = fileWith("locked.key", locked.stdout.toString());
    expect(errorOf(readServerCertificate({ ...issued, keyFile }))).toContain(
      "passphrase ([postgres] certificate-file",
    );
  });
});

describe("the owner's CAs for clients", () => {
  test("need a root, and whole lists", () => {
    expect(errorOf(readClientCas({ caFile: ca.issue("db").certificateFile, crlFile: null }))).toContain(
      wording("no-root"),
    );
    const crlFile = fileWith("cut.crl", ca.lists().slice(0, -60));
    expect(errorOf(readClientCas({ caFile: ca.rootFile, crlFile }))).toContain(wording("cut-off"));
  });

  test("are refused if a handshake cannot name them all", () => {
    const caFile = fileWith(
      "many.crt",
      read(ca.rootFile) + read(ca.issue(`a${`/OU=${"b".repeat(60)}`.repeat(20)}`).certificateFile).repeat(50),
    );
    expect(errorOf(readClientCas({ caFile, crlFile: null }))).toContain(
      wording("more-cas-than-handshake-can"),
    );
  });

  test("are reported without a list, or with one that has expired", () => {
    const clients = readClientCas({
      caFile: ca.rootFile,
      crlFile: fileWith("half.crl", ca.lists(["issuing"])),
    });
    if (!clients.ok) throw new Error(clients.error);
    expect(revocationListProblems(clients.value, 0)).toEqual([
      expect.stringContaining(wording("no-list-of", "CN=Company Root")),
    ]);
    expect(revocationListProblems(clients.value, Number.MAX_SAFE_INTEGER)[1]).toContain(
      wording("list-in-client-crl-file"),
    );
  });

  test("may have revoked thousands", () => {
    const large = new CompanyCa(join(directory, "large"));
    const rows = Array.from(
      { length: 10_000 },
      (_, at) =>
        `R\t400101000000Z\t250101000000Z\t${(0x100000 + at).toString(16).toUpperCase()}\tunknown\t/CN=${at}\n`,
    );
    writeFileSync(join(directory, "large", "issuing.index"), rows.join(""));
    expect(
      errorOf(readClientCas({ caFile: large.rootFile, crlFile: fileWith("large.crl", large.lists()) })),
    ).toBe("");
  });
});

function valueIn<T>(result: Result<T, string>): T {
  if (!result.ok) throw new Error(result.error);
  return result.value;
}

describe("dates", () => {
  const DAY_MS = 86_400_000;
  const shownFor = (days: number) => valueIn(readServerCertificate(ca.issue("db", { days })));
  const using = (days: number) => ({ ...NO_CUSTOM_TLS, shown: { issuer: "", ...shownFor(days) } });

  test("keep a certificate waiting until it is valid, and an expired one while the old one is valid", () => {
    const next = shownFor(1);
    const { startsAtMs } = next.path;
    expect(whyDeferServerCertificate(next, using(9), startsAtMs - 1)).toContain(wording("valid-only-from"));
    expect(whyDeferServerCertificate(next, using(9), startsAtMs)).toBeNull();
    expect(whyDeferServerCertificate(next, using(9), startsAtMs + 5 * DAY_MS)).toContain(
      wording("expired-at-replace-it"),
    );
    expect(whyDeferServerCertificate(next, using(2), startsAtMs + 5 * DAY_MS)).toBeNull();
  });

  test("do the same with revocation lists", () => {
    const next = valueIn(readClientCas({ caFile: ca.rootFile, crlFile: fileWith("dated.crl", ca.lists()) }));
    const endsAtMs = next.listsEndAtMs ?? 0;
    const until = (listsEndAtMs: number) => ({ ...NO_CUSTOM_TLS, hasClientRevocations: true, listsEndAtMs });
    expect(whyDeferClientCas(next, until(endsAtMs), endsAtMs - 31 * DAY_MS)).toContain(
      wording("valid-only-from"),
    );
    expect(whyDeferClientCas(next, until(endsAtMs), endsAtMs - 1)).toBeNull();
    expect(whyDeferClientCas(next, until(endsAtMs + 1), endsAtMs)).toContain(
      wording("own-tls-validity-expired-at-replace-it"),
    );
    expect(whyDeferClientCas(next, until(endsAtMs), endsAtMs)).toBeNull();
  });

  test("of an intermediate CA are warned of", () => {
    const inUse = using(300);
    const { startsAtMs } = inUse.shown.path;
    expect(customTlsProblems({}, inUse, startsAtMs)).toEqual([]);
    expect(customTlsProblems({}, inUse, startsAtMs + 80 * DAY_MS)).toEqual([
      expect.stringContaining(wording("intermediate-ca")),
    ]);
  });
});

describe.each([
  ["P-256", undefined],
  ["RSA", ["rsa:2048"]],
])("a CA that is renewed under its name with a new key of %s", (name, key) => {
  const old = new CompanyCa(join(directory, `old-${name}`), key);
  const renewed = new CompanyCa(join(directory, `renewed-${name}`), key);

  test("needs a list of its own", () => {
    const caFile = fileWith("both.crt", read(old.rootFile) + read(renewed.rootFile));
    const problemsWith = (lists: string) =>
      revocationListProblems(valueIn(readClientCas({ caFile, crlFile: fileWith("both.crl", lists) })), 0);
    expect(problemsWith(old.lists())).toEqual([expect.stringContaining(wording("another-key"))]);
    expect(problemsWith(old.lists() + renewed.lists())).toEqual([]);
  });

  test("is another root to clients", () => {
    const host = (by: CompanyCa) => ({
      name: "m",
      shown: { issuer: "", ...valueIn(readServerCertificate(by.issue("db"))) },
    });
    expect(describeDifferentRoots([host(old), host(old)])).toEqual([]);
    expect(describeDifferentRoots([host(old), host(renewed)])[0]?.text).toContain(
      `CN=Company Root${wording("with-key")}`,
    );
  });
});

test.each([
  ['certificate-file = "/etc/db.crt"', "'postgres.key-file'"],
  ['client-crl-file = "/etc/db.crl"', "'postgres.client-ca-file'"],
  ['client-ca-file = "/data/root.crt"', wording("outside-postgresqls-data-directory")],
])("%s is refused", (line, said) => {
  const host = { hostName: "db1", firstAddress: "10.0.0.1" };
  expect(errorOf(parseMemberConfig(`[postgres]\ndata-dir = "/data"\n${line}\n`, {}, host))).toContain(said);
});

describe("PostgreSQL's files", () => {
  const log: Log = { debug() {}, info() {}, warn() {}, error() {} };
  const root = read(ca.rootFile);
  const shown = { certificatePem: read(ca.issue("db").certificateFile), privateKeyPem: "their key" };
  const member = { caPem: "our CA\n", certificatePem: "our certificate", privateKeyPem: "our key" };

  function installed(name: string, own: CustomTls, revocationsPem: string | null = null) {
    const paths = statePaths(join(directory, name));
    mkdirSync(paths.stateDirectory, { recursive: true });
    const files = new TlsFiles(paths, log);
    files.install({ kind: "install-certificates", ...member, revocationsPem, own });
    const arranged = (asksPassword: boolean) => {
      files.applyCustomTls(asksPassword);
      const lists = existsSync(paths.revocationsFile) ? read(paths.revocationsFile) : null;
      return { key: read(paths.keyFile), trusted: read(paths.caFile), lists };
    };
    return { files, arranged };
  }

  test("have the owner's only while members are asked for their password", () => {
    const { files, arranged } = installed("asked", { shown, clients: { caPem: root, revocationsPem: null } });
    expect(arranged(false)).toEqual({ key: "our key", trusted: "our CA\n", lists: null });
    expect(arranged(true)).toEqual({ key: "their key", trusted: `our CA\n${root}`, lists: null });
    expect([files.memberFiles.caFile, files.memberFiles.keyFile].map(read)).toEqual(["our CA\n", "our key"]);
    expect(installed("asked", {}).arranged(true).key).toBe("their key");
    expect(installed("asked", { shown: null, clients: null }).arranged(true).key).toBe("our key");
  });

  test("have revocation lists of all CAs, or of none", () => {
    const clients = (revocationsPem: string | null) => ({ clients: { caPem: root, revocationsPem } });
    expect(installed("both", clients("theirs"), "ours ").arranged(true).lists).toBe("ours theirs");
    expect(installed("ours", clients(null), "ours ").arranged(true).lists).toBeNull();
    expect(installed("theirs", clients("theirs")).arranged(true)).toMatchObject({
      trusted: "our CA\n",
      lists: null,
    });
  });

  test("get the revocation lists back if their file has vanished", () => {
    const { files, arranged } = installed("vanished", {}, "ours ");
    rmSync(statePaths(join(directory, "vanished")).revocationsFile);
    expect([arranged(false).lists, files.refusesRevoked]).toEqual(["ours ", true]);
    files.install({ kind: "install-certificates", ...member, revocationsPem: null });
    expect(arranged(false).lists).toBeNull();
  });

  test("keep the owner's CAs while lists come and go", () => {
    const clients = (revocationsPem: string | null) => ({ clients: { caPem: root, revocationsPem } });
    const { files, arranged } = installed("changing", clients(null));
    const listsAfter = (own: CustomTls, revocationsPem: string | null) => {
      files.install({ kind: "install-certificates", ...member, revocationsPem, own });
      const { trusted, lists } = arranged(true);
      expect(trusted).toContain(root);
      return lists;
    };
    expect(listsAfter({}, null)).toBeNull();
    expect(listsAfter(clients("theirs"), null)).toBeNull();
    expect(listsAfter({}, "ours ")).toBe("ours theirs");
    expect(listsAfter({}, null)).toBe("ours theirs");
    expect(listsAfter(clients(null), null)).toBeNull();
  });
});

test("a server that asks for the password has to prove that it knows it", () => {
  const files = memberFilesOf(statePaths("/data"), true);
  const connection = { host: "db", port: 1, applicationName: "m1", database: null, ...files };
  expect(renderConninfo({ ...connection, asksPassword: true })).toContain("channel_binding='require'");
  expect(renderConninfo(connection)).toContain(`sslmode='verify-ca' sslrootcert='${files.caFile}'`);
});

test("the members' password is another one with a new CA, after a removal and after a recovery", () => {
  const state = {
    authority: { certificatePem: "", privateKeyPem: "key" },
    clusterId: "a" as ClusterId,
    featureLevel: FEATURE_LEVEL,
  };
  const states = [
    state,
    { ...state, authority: { certificatePem: "", privateKeyPem: "other" } },
    { ...state, removed: [{ id: "m" as MemberId, name: "m", atMs: 0 }] },
    { ...state, clusterId: "b" as ClusterId },
  ];
  expect(new Set(states.map((state) => memberPasswordOf(state))).size).toBe(states.length);
});
