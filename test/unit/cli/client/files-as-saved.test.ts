/** Files and values as people, Windows and editors write them: the same result as of the clean one, or the reason why not. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { HbaDocument } from "../../../../src/api/hba/access-documents.ts";
import { ok } from "../../../../src/base/result.ts";
import { resolveConnection } from "../../../../src/cli/client/connection.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import { parseSpecFile } from "../../../../src/cli/spec/read-spec.ts";
import { socketPathIn } from "../../../../src/config/config-file.ts";
import { ClientAuthority } from "../../../support/identity/client-authority.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, NO_FINDINGS } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
  member.fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [] });
  directory = mkdtempSync(join(tmpdir(), "saved-"));
});
afterEach(async () => {
  await member.close();
  rmSync(directory, { recursive: true });
});

const guacamole = (...argv: string[]) => member.guacamole(argv, { newId: () => crypto.randomUUID() });

function save(name: string, contents: string | Uint8Array): string {
  const file = join(directory, name);
  writeFileSync(file, contents);
  return file;
}

const LATIN1 = (text: string) => Buffer.from(text, "latin1");
const UTF16 = (text: string) => Buffer.from(`\ufeff${text}`.replaceAll("\n", "\r\n"), "utf16le");

describe("pg_hba.conf", () => {
  const TEXT = '# who\thow\nhost all "Jürgen" 10.0.0.0/8 scram-sha-256\n';
  const usersAfter = async (contents: string | Uint8Array) => {
    const set = await guacamole("hba", "set", "--no-wait", "-o", "json", "--file", save("hba", contents));
    return set.code === 0 ? (JSON.parse(set.out) as HbaDocument).rules.map(({ users }) => users) : set.err;
  };

  test.each([
    ["clean", TEXT],
    ["of Windows", `\ufeff${TEXT.replaceAll("\n", "\r\n")}`],
    ["of PowerShell", UTF16(TEXT)],
    ["of an old Macintosh", TEXT.replaceAll("\n", "\r")],
  ])("%s", async (_name, contents) => {
    expect(await usersAfter(contents)).toEqual([["Jürgen"]]);
  });

  test("in Latin-1 is refused with the line, and no letter is lost", async () => {
    expect(await usersAfter(LATIN1(TEXT))).toContain(`hba ${wording("is-not-utf-in-line", "2")}`);
  });

  test("with many errors is refused with all of them", async () => {
    const { err } = await guacamole("hba", "set", "--file", save("hba", "host all all\n".repeat(3)));
    const flaw = wording("line-ends-before-address");
    expect(err).toContain(`${directory}/hba:1: ${flaw}${wording("and-more", "2")}`);
    for (const line of [2, 3]) expect(err).toContain(`\n  ${directory}/hba:${line}: ${flaw}`);
  });

  test("that is far too large is refused before it is read completely", async () => {
    expect(await usersAfter(Buffer.alloc(2 ** 21, "# x\n"))).toContain(
      wording("is-larger-than-mib", "hba", "1"),
    );
  });

  test("with addresses that PostgreSQL never compares with a client's is accepted with a warning", async () => {
    const file = save("hba", "host all a ::ffff:10.0.0.7/128 md5\nhost all b db1.example.com. md5\n");
    const { code, out } = await guacamole("hba", "set", "--no-wait", "--file", file);
    expect(code).toBe(0);
    const never = (rule: number, why: string) =>
      wording("hba-rule-number", rule, wording("it-never-matches", why));
    expect(out).toContain(never(1, wording("postgresql-sees-these-clients", "10.0.0.7/32")));
    expect(out).toContain(never(2, wording("postgresql-compares-names-without-final")));
  });
});

describe("a spec", () => {
  const read = (text: string) =>
    parseSpecFile(text, "spec.yaml").content as {
      readonly [section in "access" | "declared" | "postgres"]: object;
    };

  const at = (line: number, column: number) => wording("line-column", line, column);

  test("keeps names as they are written", () => {
    const roles =
      "{004711: {login: true}, 0815: {}, 1e3: {}, 1.10: {}, 12345678901234567890: {}, null: {}, yes: {}}";
    const { declared } = read(`declared: {roles: ${roles}}`);
    expect(Object.keys((declared as { roles: object }).roles).sort()).toEqual(
      ["004711", "0815", "1e3", "1.10", "12345678901234567890", "null", "yes"].sort(),
    );
  });

  test("keeps parameter values as they are written", () => {
    const { postgres, declared } = read(
      "postgres: {parameters: {cluster: {log_file_mode: 0440, app.version: 1.10, work_mem: 4096}}}\ndeclared: {roles: {a: {connectionLimit: 5, settings: {x.y: 007}}}}",
    );
    expect(postgres).toEqual({
      parameters: { cluster: { log_file_mode: "0440", "app.version": "1.10", work_mem: 4096 } },
    });
    expect(declared).toEqual({ roles: { a: { connectionLimit: 5, settings: { "x.y": "007" } } } });
  });

  test("can use its anchors any number of times, also for merging", () => {
    const names = Array.from({ length: 500 }, (_, index) => `r${index}`);
    const roles = names.map((name) => `    ${name}: {settings: *s}`).join("\n");
    const { declared } = read(
      `declared:\n  roles:\n    first: {settings: &s {work_mem: 8MB}}\n${roles}\n    last: {settings: {<<: *s, a.b: 1}}`,
    );
    expect((declared as { roles: object }).roles).toMatchObject({
      r499: { settings: { work_mem: "8MB" } },
      last: { settings: { work_mem: "8MB", "a.b": 1 } },
    });
  });

  test("has its errors reported in words for people", () => {
    expect(() => read("a: !vault x")).toThrow("spec.yaml: ");
    expect(() => read("a: &n 5\nb: {<<: *n}")).toThrow(wording("takes-map-or-list", at(2, 5)));
    expect(() => read("timing:\n  leaseMs: 5\n\u00a0 suspectMs: 2")).toThrow(
      `spec.yaml${wording("stands-there", at(3, 1), `${wording("no-break-space")} (U+00A0)`)}`,
    );
    expect(() => read("timing:\n  leaseMs: 5\u200b")).toThrow(
      wording("stands-there", at(2, 12), `${wording("zero-width-space")} (U+200B)`),
    );
  });

  test.each([
    ["of PowerShell", UTF16],
    ["of Windows", (text: string) => `\ufeff${text.replaceAll("\n", "\r\n")}`],
  ])("%s is applied like the clean one", async (_name, write) => {
    const exported = await guacamole("spec", "export");
    const applied = await guacamole("apply", "-f", save("spec.yaml", write(exported.out)));
    expect(applied).toEqual({ code: 0, out: wording("nothing-to-change-generation", "1"), err: "" });
  });

  test("in Latin-1 is refused with its line", async () => {
    const { code, err } = await guacamole(
      "apply",
      "-f",
      save("s.yaml", LATIN1("declared:\n  roles: {jürgen: {}}\n")),
    );
    expect([code, err.includes(`s.yaml ${wording("is-not-utf-in-line-save", "2")}`)]).toEqual([2, true]);
  });
});

describe("certificates", () => {
  test("are read from a bundle with text around them", async () => {
    const { pem } = await ClientAuthority.create([{ CN: ["Corp CA"] }]);
    const bundle = `\ufeff# Corp Root\r\nBag Attributes\r\n    friendlyName: x\r\n${pem.replaceAll("\n", "\r\n")}`;
    const set = await guacamole(
      "client-certificate",
      "set",
      "--ca-file",
      save("ca.pem", bundle),
      "--map",
      "ou=a:admin",
    );
    expect(set.err).toBe("");
    expect(set.out).toContain(wording("authority-until", "CN=Corp CA"));
  });

  test.each([
    ["", `ca.crt ${wording("pem-holds-no-certificate-in-pem", wording("it-is-empty"))}`],
    ["hello", `ca.crt ${wording("holds-no-certificate-in-pem")}`],
  ])("--ca of %j is refused with the reason", async (contents, reason) => {
    const { code, err } = await guacamole(
      "status",
      "--endpoint",
      "127.0.0.1:1",
      "--ca",
      save("ca.crt", contents),
    );
    expect([code, err.includes(reason)]).toEqual([2, true]);
  });
});

describe("a client command with --config", () => {
  test.each([
    ["that does not exist", "none.toml"],
    ["that is a directory", "."],
  ])("%s ends with one sentence", async (_name, file) => {
    const config = join(directory, file);
    const over = { socketPathOf: async (path: string) => socketPathIn(path, {}) };
    const { code, out, err } = await member.guacamole(["status", "--config", config], over);
    expect([code, out]).toEqual([2, ""]);
    expect(err).toStartWith(`guacamole: ${wording("cannot-be-read", config)}`);
    expect(err.trimEnd().split("\n")).toHaveLength(1);
  });
});

test("a request that the server refuses as too large was not answered by somebody else", async () => {
  const unix = join(directory, "full.sock");
  const server = Bun.serve({ unix, fetch: () => new Response(null, { status: 413 }) });
  try {
    const { err } = await member.guacamole(["switchover", "--yes"], { env: { GUACAMOLE_SOCKET: unix } });
    expect(err).toContain(wording("http-nothing-was-changed"));
  } finally {
    await server.stop(true);
  }
});

describe("values", () => {
  const connection = (over: object, env = {}) =>
    resolveConnection({ env } as unknown as CliPorts, { endpoint: ["m1"], ...over });

  test("a token loses characters that were copied with it, and is refused if others remain", async () => {
    expect((await connection({}, { GUACAMOLE_TOKEN: " gcm_abc\r" })).token).toBe("gcm_abc");
    expect(connection({ token: "gcm_…" })).rejects.toThrow(wording("character-of-token-is", "5", "'…'"));
    expect(connection({ token: "gcm\u200b_x" })).rejects.toThrow(`${wording("zero-width-space")} (U+200B)`);
  });

  test.each([
    ["--calm", "15", wording("is-in-seconds-ms", "15")],
    ["--restart-max", "30", wording("is-in-seconds-ms", "30")],
    ["--disk-stall", "3", wording("is-in-seconds-ms", "3")],
  ])("topology set %s %s is refused with its possible meanings", async (option, value, reason) => {
    const { code, err } = await guacamole("topology", "set", option, value);
    expect([code, err.includes(reason)]).toEqual([2, true]);
    expect(member.fake.commands).toEqual([]);
  });

  test("a plain number of milliseconds is accepted", async () => {
    const { out } = await guacamole("topology", "set", "--calm", "15000", "-o", "json");
    expect(JSON.parse(out).failover.calmMs).toBe(15_000);
  });

  test.each([
    ["12.01.2026", wording("could-be-or", "12", "January", "1", "December", "2026")],
    ["90", wording("duration-has-no-unit", "90")],
    ["2026-02-30", `'2026-02-30' ${wording("is-not-valid-date")}`],
  ])("audit --since %s is refused", async (since, reason) => {
    const { code, err } = await guacamole("audit", "--since", since);
    expect([code, err]).toEqual([2, expect.stringContaining(reason)]);
  });

  test("a role's expiry is refused if it could mean two days", async () => {
    const { code, err } = await guacamole("role", "set", "x", "--valid-until", "01/03/2027 10:00Z");
    expect([code, err]).toEqual([
      3,
      expect.stringContaining(wording("could-be-or", "1", "March", "3", "January", "2027")),
    ]);
  });
});
