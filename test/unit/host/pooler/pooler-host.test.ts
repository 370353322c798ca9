/** `[pooler]` of the host's file, and what `doctor` and a support bundle make of it. */
import { afterAll, expect, test } from "bun:test";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defined } from "../../../../src/base/assert.ts";
import { parseMemberConfig } from "../../../../src/config/config.ts";
import { examinePooler, judgeOpenFiles } from "../../../../src/doctor/pooler.ts";
import { readHostFiles } from "../../../../src/host/monitoring/host-sources.ts";
import { systemClock } from "../../../../src/system/system-clock.ts";
import { wording } from "../../../support/wording/wording.ts";

const directory = mkdtempSync(join(tmpdir(), "pooler-host-"));
chmodSync(directory, 0o755);
afterAll(() => rmSync(directory, { recursive: true }));

const BASE = `[postgres]\ndata-dir = "${directory}/data"\n`;
const parse = (text: string, environment = {}) =>
  parseMemberConfig(BASE + text, environment, { hostName: "m1", firstAddress: "10.0.0.1" });

function accept(text: string, environment = {}) {
  const config = parse(text, environment);
  if (!config.ok) throw new Error(config.error.join("\n"));
  return config.value;
}

test.each([
  ["", {}, undefined],
  ["[pooler]", {}, "10.0.0.1:6432"],
  ["[pooler]\nenabled = false\nlisten = '0.0.0.0:7000'", {}, undefined],
  ["[pooler]", { GUACAMOLE_POOLER_ENABLED: "false" }, undefined],
  ["", { GUACAMOLE_POOLER_ENABLED: "true" }, "10.0.0.1:6432"],
  ["", { GUACAMOLE_POOLER_LISTEN: "0.0.0.0:7000" }, "10.0.0.1:7000"],
  ["advertise = 'db1:5432'\n[pooler]", {}, "db1:6432"],
  ["[pooler]\nlisten = '127.0.0.1:7000'", {}, "127.0.0.1:7000"],
  ["[pooler]\nlisten = '[::]:7000'", {}, "10.0.0.1:7000"],
  ["[pooler]\nadvertise = 'pool:1'", {}, "pool:1"],
])("%j with %j advertises %p", (text, environment, address) => {
  expect<string | undefined>(accept(text, environment).pooler?.advertise).toBe(address);
});

test.each([
  ["[pooler]\n[tags]\nwitness = true", wording("not-for-witness")],
  ["[pooler]\nlisten = '0.0.0.0:5432'", "pooler.listen"],
  ["listen = '0.0.0.0:6432'\n[pooler]", "pooler.listen"],
  ["[pooler]\nlisten = '6432'", "pooler.listen"],
  ["[pooler]\nfirst-mode = 'statement'", wording("must-be-session-or-transaction")],
  ["[pooler]\npool-size = 5", "pool-size"],
])("%j is refused", (text, why) => {
  const config = parse(text);
  expect(config.ok ? "" : config.error.join()).toContain(why);
});

async function examine(program: string, port: number) {
  const { pooler, postgres } = accept(`[pooler]\nlisten = "127.0.0.1:${port}"\nprogram = "${program}"`);
  return examinePooler(defined(pooler, "it is named"), defined(postgres, "it is named"), "");
}

test.each([
  ["1.18.0", "wrong", wording("too-old")],
  ["1.24.1", "doubtful", wording("may-have-patched")],
  ["1.26.0", "doubtful", wording("may-have-patched")],
  ["1.26.1", "good", "1.26.1 in"],
  ["1.100.0", "good", "1.100.0 in"],
])("doctor calls PgBouncer %s %s", async (version, state, words) => {
  const program = join(directory, version);
  writeFileSync(program, `#!/bin/sh\necho PgBouncer ${version}\n`, { mode: 0o755 });
  const [found] = await examine(program, 16_432);
  expect<string | undefined>(found?.state).toBe(state);
  expect(`${found?.detail} ${found?.hint}`).toContain(words);
});

test("doctor names a missing program, a port that is taken, and too few open files", async () => {
  using other = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const [program, port] = await examine(join(directory, "none"), other.port);
  expect(program).toMatchObject({
    state: "wrong",
    detail: expect.stringContaining(wording("pgbouncer-there-is-no-program")),
  });
  expect(port).toMatchObject({
    state: "wrong",
    detail: expect.stringContaining(wording("used-by-another-program")),
  });
  expect([1_024, 4_096].map((limit) => judgeOpenFiles(limit, 1_000, true).state)).toEqual([
    "doubtful",
    "good",
  ]);
});

test("a support bundle has PgBouncer's settings and log, and no other file of it", async () => {
  const state = join(directory, "data.guacamole");
  mkdirSync(join(state, "pooler"), { recursive: true });
  writeFileSync(
    join(state, "pooler.log"),
    "2026-01-01 00:00:00.000 UTC [7] LOG process up: PgBouncer 1.26.1\n",
  );
  writeFileSync(join(state, "pooler/pgbouncer.ini"), "pool_mode = session\na = password=never-shown\n");
  writeFileSync(join(state, "pooler/users.txt"), '"guacamole_pooler" "never-shown"\n');
  // The tests' host has no address that could be guessed.
  const addresses = 'advertise = "m1:5432"\n[api]\nadvertise = "m1:8008"\n[peer]\nadvertise = "m1:8009"\n';
  writeFileSync(join(directory, "guacamole.toml"), `${BASE}${addresses}[pooler]\nlisten = "0.0.0.0:7000"\n`);
  const all = JSON.stringify(await readHostFiles(join(directory, "guacamole.toml"), {}, systemClock));
  for (const kept of ["LOG process up", "pool_mode = session", "0.0.0.0:7000"]) expect(all).toContain(kept);
  expect(all).not.toContain("never-shown");
});
