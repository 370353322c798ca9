import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { renderHaproxyConfig } from "../../../../src/cli/status/haproxy-config.ts";
import { ClientAuthority } from "../../../support/identity/client-authority.ts";
import { HAPROXY } from "../../../support/status/haproxy.ts";
import { applyCommands, PRIMARY, stateOf, statusOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;
beforeEach(async () => {
  member = await startFakeMember();
  directory = mkdtempSync(join(tmpdir(), "guacamole-haproxy-"));
});
afterEach(async () => {
  await member.close();
  rmSync(directory, { recursive: true });
});

test("the file has every member and the CA, and serves its own host alone", async () => {
  const { code, out, err } = await member.guacamole(["haproxy"]);
  expect([code, err]).toEqual([0, expect.stringMatching(/^For a member.*reference\/haproxy\.md\.\n$/)]);
  expect(out).toContain(stateOf().authority.certificatePem.trim());
  expect(out.match(/(?<=^ {2}bind ).*/gm)).toEqual(["127.0.0.1:5000", "127.0.0.1:5001"]);
  expect(out.match(/(?<=^ {2}use-server )m\d/gm)).toEqual(["m1", "m2", "m3"]);
});

test("names are followed unless that is turned off, and keep their addresses as a fallback", async () => {
  expect((await member.guacamole(["haproxy"])).out).toContain("init-addr libc,192.0.2.1 resolvers ");
  const { out } = await member.guacamole(["haproxy", "--no-follow-names"]);
  expect(out).toContain("init-addr libc,192.0.2.1");
  expect(out).not.toContain("resolvers");
});

test("the patient checks follow the heartbeat timeout", async () => {
  applyCommands(member.fake);
  expect(await member.guacamole(["topology", "set", "--patience", "30s"])).toMatchObject({ code: 0 });
  expect((await member.guacamole(["haproxy"])).out).toMatch(
    /\/leader\?hold_ms=9700&.*\n(.*\n){2}.* inter 15000ms /,
  );
});

test("sessions that are half open or half closed do not wait for a dead host", async () => {
  const [defaults] = /^defaults\n(?: .*\n)+/m.exec((await member.guacamole(["haproxy"])).out) ?? [];
  expect(defaults).toContain("  option abortonclose\n");
  expect(defaults).toContain("  timeout server-fin 1s\n");
});

test("the file limits descriptors where HAProxy can, and never sessions", async () => {
  const { out } = await member.guacamole(["haproxy"]);
  expect(out).toContain(".if version_atleast(2.6)\n  fd-hard-limit ");
  expect(out).not.toContain("maxconn");
});

test("a shared HAProxy is told its price", async () => {
  const { out, err } = await member.guacamole(["haproxy", "--bind", "::", "--write-port", "5432"]);
  expect(out).toContain("bind [::]:5432\n");
  expect(err).toContain("single point of failure");
});

test.each([
  ["--bind", "a\nb"],
  ["--write-port", "65536"],
  ["--read-port", "5000"],
  ["--api-ca", "/nowhere"],
])("%s %p is refused", async (option, value) => {
  expect(await member.guacamole(["haproxy", option, value])).toMatchObject({ code: 2, out: "" });
});

test("members with their own API certificate need its CA", async () => {
  const certificates = { memberEndsAtMs: 1, apiEndsAtMs: 2, authorityEndsAtMs: 3, problems: [] };
  member.fake.local = statusOf(member.fake.selfId, PRIMARY, { certificates });
  const refused = await member.guacamole(["haproxy"]);
  expect(refused).toMatchObject({ code: 2, out: "", err: expect.stringContaining("--api-ca") });
  const { pem } = await ClientAuthority.create([{ CN: ["company"] }]);
  writeFileSync(join(directory, "ca.crt"), pem);
  expect((await member.guacamole(["haproxy", "--api-ca", join(directory, "ca.crt")])).out).toContain(
    pem.trim(),
  );
});

const request = (apiAddress: string, postgresAddress: string) => ({
  clusterName: "orders",
  members: [{ name: "m1", apiAddress, postgresAddress }],
  knownNames: new Map(),
  caPem: "",
  heartbeatTimeoutMs: 6_500,
  bind: "127.0.0.1",
  writePort: 1,
  readPort: 2,
  poolerPort: 3,
});

test("checks go to the API's own network", () => {
  const config = renderHaproxyConfig(request("[fd00::1]:8008", "10.0.0.1:5432"));
  expect(config).toMatch(/_leader\n(?: {2}(?!server).*\n)+ {2}server m1 \[fd00::1\]:8008\n/);
  expect(config).toContain("server m1 10.0.0.1:5432 backup track orders_leader/m1\n");
});

test.each([100, 6_500, 119_000, 600_000])(
  "with a heartbeat timeout of %d ms, the probes outlast it, within the limits of Linux",
  (heartbeatTimeoutMs) => {
    const config = renderHaproxyConfig({ ...request("a:1", "a:2"), bind: "::", heartbeatTimeoutMs });
    for (const side of ["srv", "cli"]) {
      const setting = (name: string) => Number(new RegExp(`${side}tcpka-${name} (\\d+)`).exec(config)?.[1]);
      expect(Math.max(setting("idle"), setting("intvl"))).toBeLessThanOrEqual(30);
      expect(setting("cnt")).toBeLessThanOrEqual(127);
      expect((setting("cnt") - 1) * setting("intvl") * 1_000).toBeGreaterThan(2 * heartbeatTimeoutMs);
    }
  },
);

test.each([
  ["a#b:8008", "10.0.0.1:5432"],
  ["10.0.0.1:8008", '"$HOME":5432'],
])("an address that HAProxy would misread is refused: %s %s", (api, postgres) => {
  expect(() => renderHaproxyConfig(request(api, postgres))).toThrow("HAProxy cannot read the address");
});

test.skipIf(HAPROXY === undefined)("HAProxy accepts the file without a warning", async () => {
  const members = ["1", "2"].map((n) => ({
    name: `m${n}`,
    apiAddress: `127.0.0.${n}:8008`,
    postgresAddress: `127.0.0.${n}:5432`,
    poolerAddress: `127.0.0.${n}:6432`,
  }));
  const { pem: caPem } = await ClientAuthority.create([{ CN: ["cluster"] }]);
  const file = join(directory, "haproxy.cfg");
  writeFileSync(file, renderHaproxyConfig({ ...request("", ""), members, caPem }));
  const { exitCode, stderr } = Bun.spawnSync([HAPROXY ?? "", "-c", "-f", file]);
  expect([exitCode, stderr.toString()]).toEqual([0, ""]);
});
