/** What is a choice of a mode and what is none, by command, request and file; and what each says. */

import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describeUnchosenMode } from "../../../../src/api/pooler/describe-modes.ts";
import type { PoolerDocument } from "../../../../src/api/pooler/pooler-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import { ok } from "../../../../src/base/result.ts";
import { TRANSACTION_POOLING_CAVEATS as BREAKS } from "../../../../src/cluster/pooler/mode-notices.ts";
import {
  isModeChosen,
  modeOf,
  type PoolerSpec,
  poolerOf,
  poolerSpecForSupervisor,
  UNCHOSEN_POOLER,
} from "../../../../src/cluster/pooler/pooler-spec.ts";
import { resetsConnections } from "../../../../src/cluster/pooler/reset-default.ts";
import type { DeclaredSpec } from "../../../../src/cluster/roles/declared.ts";
import { decideFirstMode } from "../../../../src/decision/pooler/first-mode.ts";
import { migratedForRecovery } from "../../../../src/migration/phases.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, read, request, stateOf } from "../../api/fixture.ts";
import { REPORT, setPooler } from "../../api/pooler/pooled.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

/** A pool size that was stored and exported without a choice of the mode. */
const STORED: PoolerSpec = { ...UNCHOSEN_POOLER, poolSize: 30 };
const EXPORTED = "pooler: { mode: transaction, poolSize: 30, maxClients: 1000, pauseTimeout: 2s }";
const CLIENTS_OF_APP = wording("clients-now", wording("clients-of-role", "7", "app"));

let member: FakeMember;
let directory: string;
beforeEach(async () => {
  member = await startFakeMember();
  directory = mkdtempSync(join(tmpdir(), "guacamole-modes-"));
  applyCommands(member.fake);
  begin(STORED);
  setPooler(member.fake, M1);
  member.fake.hosts["describe-pooler"] = () => ok(REPORT);
});
afterEach(async () => {
  rmSync(directory, { recursive: true });
  await member.close();
});

function begin(pooler: PoolerSpec | null): void {
  const { spec, members } = stateOf();
  member.fake.state = stateOf({
    spec: pooler === null ? spec : { ...spec, pooler },
    members: members.map((each) => ({ ...each, hasPooler: true })),
  });
}

const state = () => defined(member.fake.state, "the state");
const stored = () => poolerOf(state().spec);
const isWarned = () => describeUnchosenMode(state()).length > 0;
const run = (line: string) => member.guacamole(line.split(" "));
const set = (words: string) => run(`pooler set --no-wait ${words}`);

function apply(text: string, ...options: readonly string[]) {
  writeFileSync(join(directory, "spec.yaml"), text);
  return member.guacamole(["apply", "-f", join(directory, "spec.yaml"), ...options]);
}

test("status warns with the words of the command, until somebody chooses", async () => {
  const before = await run("status");
  expect(before.out).toContain(BREAKS);
  expect((await run("pooler show")).out).toStartWith(
    `${wording("pooler-modes-pooling", "transaction", wording("not-chosen"))} ·`,
  );
  const { err, out } = await set("--mode transaction");
  expect([err, out.includes(BREAKS)]).toEqual([`${BREAKS}\n`, false]);
  const after = await run("status");
  expect([after.code, after.out.includes(BREAKS)]).toEqual([before.code, false]);
  expect(poolerSpecForSupervisor(state().spec)).toEqual(STORED);
});

test("no warning without poolers, or with a stored session", () => {
  expect(describeUnchosenMode(stateOf())).toEqual([]);
  begin({ ...STORED, mode: "session" });
  expect(isWarned()).toBe(false);
});

test("the reset is on unless an operator turns it off", async () => {
  expect(resetsConnections(state())).toBe(true);
  await set("--reset no");
  expect(resetsConnections(state())).toBe(false);
  expect((await run("pooler show")).out.replace(/\s+/g, " ")).toContain("pooler set --reset yes");
  expect((await set("--reset yes")).err).toContain(wording("set-ends-with-its-transaction"));
  expect(stored()).toEqual(STORED);
});

const SESSION: PoolerSpec = { ...STORED, mode: "session" };
const CHOSEN: PoolerSpec = { ...STORED, isChosen: true };

test.each<[string, PoolerSpec | null, boolean, PoolerSpec]>([
  ["no section, with poolers", null, true, UNCHOSEN_POOLER],
  ["no section, without poolers", null, false, { ...UNCHOSEN_POOLER, mode: "session" }],
  ["sizes, with poolers", STORED, true, STORED],
  ["sizes, without poolers", STORED, false, SESSION],
  ["a choice, without poolers", CHOSEN, false, CHOSEN],
  ["session pooling, with poolers", SESSION, true, SESSION],
])("the migration stores a mode for %s", (_, before, hasPoolers, after) => {
  begin(before);
  member.fake.state = { ...state(), featureLevel: 10, ...(hasPoolers ? {} : { members: stateOf().members }) };
  const { generation } = state();
  expect(stored().mode).toBe(before?.mode ?? "transaction");
  member.fake.state = migratedForRecovery(state(), { id: "migration", atMs: 1 });
  expect(state().spec.pooler).toEqual(after);
  expect<number>(state().generation).toBe(generation + (Bun.deepEquals(before, after) ? 0 : 1));
  expect(isWarned()).toBe(!isModeChosen(after));
});

test.each(["pooler: null", "pooler: {}", "pooler: { poolSize: 20 }", "pooler: { roles: { web: {} } }"])(
  "'%s' keeps all modes, and restores the sizes",
  async (text) => {
    const roles = { app: { mode: "session" }, web: { mode: "transaction" } } as const;
    for (const before of [SESSION, CHOSEN, STORED]) {
      begin({ ...before, roles });
      await apply(text);
      expect(state().spec.pooler).toEqual({ ...before, roles, poolSize: 20 });
    }
  },
);

test("an export of 0.8.0 ends session pooling only with isModeChosen", async () => {
  begin(SESSION);
  for (const options of [["--dry-run"], []]) {
    const { code, err } = await apply(EXPORTED, ...options);
    expect([code === 0, err]).toEqual([false, expect.stringContaining("isModeChosen: true")]);
  }
  const sentBack = { mode: "transaction", isModeChosen: false, poolSize: 30 };
  expect((await request(member.fake, "PATCH", "/v1/pooler", sentBack)).status).toBe(422);
  expect(stored()).toEqual(SESSION);
  expect((await apply(EXPORTED.replace("{", "{ isModeChosen: true,"))).out).toContain(BREAKS);
  expect(stored()).toEqual(CHOSEN);
  begin(SESSION);
  await set("--mode transaction --pool-size 30 --max-clients 1000 --pause-timeout 2s");
  expect(stored()).toEqual(CHOSEN);
});

test("a rollback returns to transaction pooling only if somebody had chosen it", async () => {
  const rollBack = async (generation: number) => {
    const answer = await request(member.fake, "POST", `/v1/spec/history/${generation}/rollback`);
    return (await read<{ notices: string[] }>(answer)).notices.join();
  };
  begin(null);
  await run("topology set --patience 30s");
  const withoutSection = state().generation;
  await set("--pool-size 30");
  await set("--mode transaction");
  await set("--mode session --pool-size 5");
  expect(await rollBack(withoutSection)).toContain("pooler set --mode transaction");
  expect(stored()).toEqual({ ...SESSION, poolSize: 20 });
  await rollBack(withoutSection + 1);
  expect(stored()).toEqual(SESSION);
  await rollBack(withoutSection + 2);
  expect(stored()).toEqual(CHOSEN);
});

test("keeping prepared statements names its price once", async () => {
  const price = "'guacamole pooler reconnect' after each migration";
  expect((await run("spec export")).out).not.toContain("keepPrepared");
  const { out, err } = await set("--keep-prepared yes");
  expect((out + err).replace(/\s+/g, " ").split(price)).toHaveLength(2);
  expect(out).toContain("prepared statements kept");
  expect((await run("spec export")).out).toContain("keepPrepared: true");
  const jdbc = await run("dsn --pooler --format jdbc");
  expect([jdbc.out, jdbc.err]).toEqual([
    expect.stringContaining("prepareThreshold=0"),
    expect.stringContaining("leave out prepareThreshold=0"),
  ]);
  expect((await run("dsn --pooler --format pdo")).err).toContain("Keep the settings");
  expect((await set("--mode session")).out).toContain("are not kept");
  expect((await run("dsn --pooler --format jdbc")).err).not.toContain("keep prepared");
  await set("--keep-prepared no");
  expect(stored()).toEqual({ ...STORED, mode: "session" });
  expect((await apply("pooler: { keepPrepared: true }")).out.replace(/\s+/g, " ")).toContain(price);
});

test("sizes, exports and answers that are sent back choose nothing", async () => {
  const exported = (await run("spec export")).out;
  for (const text of [exported, EXPORTED]) expect((await apply(text, "--dry-run")).code).toBe(0);
  await apply(exported.replace("poolSize: 30", "poolSize: 31"));
  await apply(EXPORTED);
  await set("--pool-size 32");
  const { settings } = await read<PoolerDocument>(await request(member.fake, "GET", "/v1/pooler"));
  for (const body of [settings, { ...settings, isModeChosen: undefined }])
    await request(member.fake, "PATCH", "/v1/pooler", { ...body, poolSize: 33 });
  expect(stored()).toEqual({ ...STORED, poolSize: 33 });
});

test("a file, a request and a command that name transaction choose it, and the choice lasts", async () => {
  expect((await apply("pooler: { mode: transaction, poolSize: 30 }")).out).toContain(BREAKS);
  for (const text of [(await run("spec export")).out, EXPORTED])
    expect((await apply(text, "--dry-run")).code).toBe(0);
  await set("--pool-size 5");
  expect(isModeChosen(stored())).toBe(true);
  begin(null);
  const answer = await request(member.fake, "PATCH", "/v1/pooler", { mode: "transaction" });
  expect([(await read<PoolerDocument>(answer)).notices.includes(BREAKS), isWarned()]).toEqual([true, false]);
  begin(STORED);
  await set("--mode transaction --pool-size 5 --max-clients 9 --pause-timeout 3s");
  expect(isWarned()).toBe(false);
});

test("a role gets a mode and gives it back, and the command says first whose clients it moves", async () => {
  const { err, out } = await set("--role app --mode session");
  expect(err).toMatch(regex`^${wording("this-moves-to-pooling", "app", "session")}.* ${CLIENTS_OF_APP}\n$`);
  expect(out).toContain(`\n${wording("pooling-for", "session", "app")}\n`);
  expect([isModeChosen(stored(), "app"), isModeChosen(stored(), "constructor"), isWarned()]).toEqual([
    true,
    false,
    true,
  ]);
  expect((await set("--role app --mode session")).err).toBe("");
  expect((await set("--mode session")).err).toMatch(
    regex`${wording("all-roles-without-mode")}.* ${wording("no-pooler-reports")}`,
  );
  await set("--mode transaction");
  expect((await set("--role app --mode default")).err).toMatch(
    regex`^${wording("this-moves-to-pooling", "app", "transaction")}.*\n.*PDO`,
  );
  expect(stored().roles).toBeUndefined();
});

test.each([
  ["app@shop", wording("letters-digits")],
  ["pgbouncer", wording("pgbouncer-console")],
  ["guacamole_pooler", wording("guacamole-own")],
])("the role %s gets no mode", async (role, why) => {
  expect((await set(`--role ${role} --mode session`)).err).toContain(why);
  expect(stored()).toEqual(STORED);
});

test("a file that chooses no mode takes no choice back, and one that chooses says whom it moves", async () => {
  await set("--role app --mode session");
  await apply(EXPORTED);
  expect(modeOf(stored(), "app")).toBe("session");
  await set("--mode session");
  await apply("pooler: { poolSize: 9 }");
  expect(stored()).toMatchObject({ mode: "session", poolSize: 9, roles: { app: { mode: "session" } } });
  const { out } = await apply(
    "pooler: { mode: session, roles: { app: { mode: transaction } } }",
    "--dry-run",
  );
  expect(out).toMatch(
    regex`${wording("this-moves-to-pooling", "app", "transaction")}.* ${CLIENTS_OF_APP}\n.*PDO`,
  );
});

test("the logins of a rotated password have their role's mode", () => {
  const logins = { newest: "a", previous: { login: "self", until: "" } } as const;
  const declared: DeclaredSpec = { revision: 1, roles: { app: { since: 1, logins } } };
  const roles = { app: { mode: "session" }, web: { mode: "session" } } as const;
  const pooling = poolerSpecForSupervisor({ declared, pooler: { ...STORED, roles } });
  expect(["app_a", "app_b", "web_a"].map((name) => modeOf(pooling, name))).toEqual([
    "session",
    "session",
    "transaction",
  ]);
});

test("a host's first mode changes neither poolers that run, nor a choice", () => {
  const fresh = stateOf();
  expect(decideFirstMode(fresh)).toMatchObject({ change: { spec: { pooler: { mode: "session" } } } });
  expect(decideFirstMode(fresh, "transaction")).toMatchObject({
    change: { spec: { pooler: { isChosen: true } } },
  });
  expect(decideFirstMode(state(), "session").reason).toBe("poolers-run");
  const inherited = { ...fresh, spec: { ...fresh.spec, pooler: STORED } };
  expect(decideFirstMode(inherited).reason).toBe("stored");
  const chosen = { ...fresh.spec, pooler: { ...STORED, isChosen: true } } as const;
  expect(decideFirstMode({ ...fresh, spec: chosen }, "session").reason).toBe("chosen");
});
