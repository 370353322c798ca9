import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterId } from "../../../src/base/ids.ts";
import type { HostFinding } from "../../../src/cli/members/host-finding.ts";
import { judgeDisk } from "../../../src/doctor/disk.ts";
import { examineHost } from "../../../src/doctor/examine-host.ts";
import { examineSupervisor } from "../../../src/doctor/network.ts";
import { createSelfSignedCertificate } from "../../../src/peer/certificates.ts";
import { markDataDirectory } from "../../../src/postgres/data-directory.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { recorded } from "../../support/wording/outputs.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const PROGRAMS = ["initdb", "pg_basebackup", "pg_rewind", "pg_controldata"];

let root: string;
let servers: Server[];
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "guacamole-doctor-"));
  chmodSync(root, 0o777);
  servers = [];
  mkdirSync(join(root, "bin"));
  writeFileSync(join(root, "bin/postgres"), "#!/bin/sh\necho 'postgres (PostgreSQL) 17.2'\n", {
    mode: 0o755,
  });
  for (const program of PROGRAMS)
    writeFileSync(join(root, "bin", program), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
});
afterEach(() => {
  for (const server of servers) server.close();
  rmSync(root, { recursive: true, force: true });
});

/** A port or a path that somebody has; a port of 0 is any. */
async function taken(place: number | string): Promise<number> {
  const server = createServer();
  servers.push(server);
  const { promise, resolve } = Promise.withResolvers<void>();
  if (typeof place === "string") server.listen(place, resolve);
  else server.listen(place, "127.0.0.1", resolve);
  await promise;
  const address = server.address();
  return typeof address === "object" ? (address?.port ?? 0) : 0;
}

async function examine(over: Readonly<Record<string, string>> = {}): Promise<readonly HostFinding[]> {
  const listen = () => `127.0.0.1:${freePort()}`;
  return examineHost(null, {
    GUACAMOLE_NAME: "m1",
    GUACAMOLE_DATA_DIR: join(root, "member"),
    GUACAMOLE_API_LISTEN: listen(),
    GUACAMOLE_PEER_LISTEN: listen(),
    GUACAMOLE_POSTGRES_LISTEN: listen(),
    GUACAMOLE_POSTGRES_BIN_DIR: join(root, "bin"),
    GUACAMOLE_POSTGRES_DATA_DIR: join(root, "pg/data"),
    ...over,
  });
}

function told(findings: readonly HostFinding[], subject: string): string {
  return findings
    .filter((each) => each.subject === subject)
    .map(({ state, detail }) => `${state}: ${detail}`)
    .join("\n");
}

const DATA = wording("postgresqls-data");
const CERTIFICATE = wording("apis-certificate");

describe("doctor on a host", () => {
  test("reports that it is suitable, and changes nothing", async () => {
    const before = readdirSync(root, { recursive: true });
    const findings = await examine();
    expect(findings.filter(({ state }) => state === "wrong")).toEqual([]);
    expect(told(findings, "PostgreSQL")).toBe(`good: 17.2 in ${root}/bin`);
    expect(told(findings, wording("postgresqls-disk"))).toContain(`${root}/pg/data: `);
    expect(readdirSync(root, { recursive: true })).toEqual(before);
  });

  test("names the plain copy of WAL with its way out, and a key without showing it", async () => {
    mkdirSync(join(root, "pg/data.guacamole"), { recursive: true });
    const parameters = {
      archive_mode: "on",
      archive_command: "test ! -f /backup/wal/%f && cp %p /backup/wal/%f",
      restore_command: "KEY=hush fetch %f %p",
    };
    writeFileSync(
      join(root, "pg/data.guacamole/settings.json"),
      JSON.stringify({ settings: { parameters } }),
    );
    const findings = (await examine()).filter(({ subject }) => subject === "archive");
    expect(findings).toMatchObject([
      { state: "doubtful", hint: expect.stringContaining("backup set --archive-dir /backup/wal") },
      { state: "doubtful", detail: expect.stringContaining(wording("seems-to-hold-key", "restore_command")) },
    ]);
    expect(JSON.stringify(findings)).not.toContain("hush");
  });

  test("has doubts about a major version that was never tested", async () => {
    writeFileSync(join(root, "bin/postgres"), "#!/bin/sh\necho 'postgres (PostgreSQL) 99.1'\n");
    expect(told(await examine(), "PostgreSQL")).toMatch(
      regex`^doubtful: 99\.1 in .*${wording("this-release-of-guacamole", "99")}$`,
    );
  });

  test("reports a port that another program uses", async () => {
    const port = await taken(0);
    const findings = await examine({ GUACAMOLE_PEER_LISTEN: `127.0.0.1:${port}` });
    expect(told(findings, "ports")).toBe(
      `wrong: 127.0.0.1:${port} (peer.listen) ${wording("is-used-by-another-program-stop")}`,
    );
  });

  test("accepts ports that its own member uses", async () => {
    mkdirSync(join(root, "member"));
    await taken(join(root, "member/api.sock"));
    const port = await taken(0);
    const findings = await examine({ GUACAMOLE_API_LISTEN: `127.0.0.1:${port}` });
    expect(told(findings, "ports")).toMatch(
      regex`^good: ${wordingLike("network-guacamole-uses", /[\d, ]+/)}; ${wording("free-ports")}`,
    );
  });

  test("reports other files in PostgreSQL's data directory", async () => {
    mkdirSync(join(root, "pg/data/photos"), { recursive: true });
    chmodSync(join(root, "pg"), 0o777);
    const findings = await examine();
    expect(told(findings, DATA)).toBe(
      `wrong: ${wording("has-files-but-no-postgresql-data", `${root}/pg/data`, "photos")}`,
    );
    const { hint } = findings.find(({ subject }) => subject === DATA) ?? {};
    expect(hint).toStartWith(wording("it-is-left", wording("set-postgres-data-dir")));
    expect(hint).not.toMatch(/empty|remove|delete/i);
  });

  test("names the PostgreSQL that is missing for a cluster's data, and no way to be rid of that", async () => {
    const data = join(root, "pg/data");
    mkdirSync(data, { recursive: true });
    chmodSync(join(root, "pg"), 0o777);
    writeFileSync(join(data, "PG_VERSION"), "98\n");
    markDataDirectory(data, "11111111-2222-4333-8444-555555555555" as ClusterId);
    const found = (await examine()).filter(({ subject }) => subject === DATA);
    expect(found).toMatchObject([
      {
        state: "wrong",
        detail: expect.stringContaining(wording("install-postgresql-as-well", "98")),
        hint: null,
      },
    ]);
  });

  test("reports a directory that PostgreSQL's user cannot write to", async () => {
    mkdirSync(join(root, "pg"), { mode: 0o555 });
    const findings = await examine();
    expect(told(findings, DATA)).toStartWith(`wrong: ${wording("is-not-writable-by", `${root}/pg`)}`);
  });

  test("reports an unknown address, and a missing watchdog device", async () => {
    mkdirSync(join(root, "pg"), { mode: 0o777 });
    const findings = await examine({
      GUACAMOLE_API_ADVERTISE: "nowhere.invalid:8008",
      GUACAMOLE_WATCHDOG_MODE: "required",
      GUACAMOLE_WATCHDOG_DEVICE: join(root, "watchdog"),
    });
    expect(told(findings, "addresses")).toStartWith(
      `wrong: ${wording("cannot-be-resolved", "nowhere.invalid")}`,
    );
    expect(told(findings, "watchdog")).toBe(`wrong: ${wording("no-such-device", `${root}/watchdog`)}`);
  });

  test("reports an IPv6 address on which nothing listens", async () => {
    const findings = await examine({
      GUACAMOLE_PEER_ADVERTISE: "[fd00::1]:8009",
      GUACAMOLE_PEER_LISTEN: "0.0.0.0:8009",
    });
    expect(told(findings, "addresses")).toMatch(/^doubtful: .*fd00::1.*peer\.listen$/);
  });

  test("reports certificates, hooks and CA files that would not work later", async () => {
    mkdirSync(join(root, "pg"), { mode: 0o777 });
    const [certificate, key] = [join(root, "api.crt"), join(root, "api.key")];
    const own = await createSelfSignedCertificate("db.example.com", [], Date.now());
    writeFileSync(certificate, own.certificatePem);
    writeFileSync(key, (await createSelfSignedCertificate("other", [], Date.now())).privateKeyPem);
    writeFileSync(join(root, "hook"), "#!/bin/sh\n", { mode: 0o644 });
    writeFileSync(join(root, "ca.pem"), "");
    const named = {
      GUACAMOLE_API_CERTIFICATE_FILE: certificate,
      GUACAMOLE_API_KEY_FILE: key,
      GUACAMOLE_HOOKS_ON_ROLE_CHANGE: join(root, "hook"),
      GUACAMOLE_HOOKS_AFTER_FAILOVER: join(root, "nothing"),
      GUACAMOLE_AUDIT_SYSLOG: "tls://127.0.0.1",
      GUACAMOLE_AUDIT_SYSLOG_CA_FILE: join(root, "ca.pem"),
    };
    const findings = await examine(named);
    expect(told(findings, CERTIFICATE)).toStartWith(`wrong: ${wording("key-in-does-not-belong", key)}`);
    expect(told(findings, "hook")).toBe(
      [
        `doubtful: ${wording("is-not-program-that-can", `${root}/hook`, "postgres")}`,
        `doubtful: ${wording("files-there-is-no", `${root}/nothing`)}`,
      ].join("\n"),
    );
    expect(told(findings, wording("syslog-authority"))).toBe(
      `doubtful: ${root}/ca.pem ${wording("pem-holds-no-certificate-in-pem", wording("it-is-empty"))}`,
    );
    writeFileSync(key, own.privateKeyPem);
    chmodSync(join(root, "hook"), 0o755);
    const fit = await examine(named);
    expect(told(fit, CERTIFICATE)).toStartWith(`good: ${certificate}, until `);
    expect(told(fit, "hook")).toContain(`good: ${root}/hook`);
  });

  test("reports damaged files of the member", async () => {
    mkdirSync(join(root, "member"));
    writeFileSync(join(root, "member/member.json"), "{");
    expect(told(await examine(), wording("member-files"))).toStartWith(
      `wrong: ${wording("is-damaged-restore-it-or-remove-data", `${root}/member/member.json`)}`,
    );
  });

  test("reports a missing system user", async () => {
    if (process.getuid?.() !== 0) return;
    const findings = await examine({ GUACAMOLE_POSTGRES_USER: "nobody-at-all" });
    expect(told(findings, DATA)).toStartWith(`wrong: ${wording("there-is-no-system-user", "nobody-at-all")}`);
  });

  test("asks only for a supervisor where PostgreSQL is in another container", async () => {
    const socket = join(root, "supervisor.sock");
    expect(await examineSupervisor(socket)).toMatchObject({ state: "wrong" });
    await taken(socket);
    expect(await examineSupervisor(socket)).toMatchObject({ state: "good" });
  });

  test("checks as much as it can without a configuration", async () => {
    const findings = await examineHost(join(root, "none.toml"), { PATH: join(root, "bin") });
    expect(told(findings, "configuration")).toStartWith(
      `wrong: ${wording("read-text-cannot-be-read", `${root}/none.toml`)}`,
    );
    expect(findings.map(({ subject }) => subject)).toEqual(["configuration", "PostgreSQL", "clock"]);
  });
});

describe("doctor on a disk", () => {
  const fine = { type: 0xef53, freeBytes: 50 * 1024 ** 3, syncsMs: [1, 9, 2] };
  const states = (over: Partial<typeof fine>) => judgeDisk("/data", { ...fine, ...over });

  test("uses the median duration of a sync, not the longest", () => {
    expect(states({})).toEqual({
      state: "good",
      detail: recorded("data-gb-free-sync-takes"),
      hint: null,
    });
    expect(states({ syncsMs: [1, 30, 30] }).state).toBe("doubtful");
  });

  test("warns if there is none, or if it is full", () => {
    expect(states({ type: 0x01021994 }).hint).toContain("tmpfs");
    expect(states({ freeBytes: 1_000_000 }).hint).toContain(wording("little-space"));
    expect(states({ syncsMs: [] }).detail).toEqual(recorded("disk-without-syncs"));
  });
});

test.skipIf(process.getuid?.() !== 0)(
  "root is told of a spec's secret that the member cannot read (needs root)",
  async () => {
    const [spec, secret] = [join(root, "spec.yaml"), join(root, "app")];
    writeFileSync(spec, "declared: {roles: {app: {password: {file: app}}}}", { mode: 0o644 });
    writeFileSync(secret, "a password", { mode: 0o600 });
    const finding = async () =>
      (
        await examine({
          GUACAMOLE_INIT: "auto",
          GUACAMOLE_CLUSTER_MEMBERS: "127.0.0.1",
          GUACAMOLE_CLUSTER_SIZE: "1",
          GUACAMOLE_CLUSTER_SECRET: "only-for-the-members-of-this-cluster",
          GUACAMOLE_CLUSTER_SPEC_FILE: spec,
        })
      ).find(({ subject }) => subject === wording("spec-file"));
    expect(await finding()).toMatchObject({
      state: "wrong",
      detail: expect.stringContaining(wording("system-user-cannot-read", secret)),
    });
    chmodSync(secret, 0o644);
    expect(await finding()).toMatchObject({ state: "good" });
  },
);
