import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Epoch } from "../../../src/base/ids.ts";
import type { Log } from "../../../src/base/log.ts";
import type { HookResult } from "../../../src/cluster/failover/hooks-status.ts";
import type { HooksConfig } from "../../../src/config/config.ts";
import type { PrimaryChange } from "../../../src/decision/failover/primary-changes.ts";
import { Hooks } from "../../../src/host/failover/hooks.ts";
import { TEST_MS_MAX, WAIT_MS_MAX } from "../../support/limits.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until, untilTrue } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

let directory: string;
/** Of the last `hooksWith`: hooks of a test before may still end. */
let logged: string[] = [];

function newLog(): Log {
  const events: string[] = [];
  logged = events;
  const note = (event: string) => void events.push(event);
  return { error: note, warn: note, info: note, debug: note };
}

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "guacamole-hooks-"));
  // Hooks run as PostgreSQL's user, whoever starts the tests.
  chmodSync(directory, 0o777);
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function script(name: string, body: string): string {
  const path = join(directory, name);
  writeFileSync(path, `#!/bin/sh\n${body}\n`);
  chmodSync(path, 0o755);
  return path;
}

const NONE: HooksConfig = {
  onRoleChange: null,
  beforeSwitchover: null,
  afterSwitchover: null,
  afterFailover: null,
  timeoutMs: WAIT_MS_MAX,
  attempts: 1,
};
/** Of the last `hooksWith`, too. */
let results: HookResult[] = [];
/** How long was waited between attempts. */
const slept: number[] = [];
const hastyClock = {
  ...realClock,
  sleep: async (durationMs: number) => {
    slept.push(durationMs);
  },
};

function hooksWith(over: Partial<HooksConfig>, place = "this boot"): Hooks {
  const own: HookResult[] = [];
  results = own;
  slept.length = 0;
  return new Hooks({
    config: { ...NONE, ...over },
    user: "postgres",
    member: "m1",
    cluster: () => "orders",
    notifiedRoleFile: join(directory, "told-role"),
    place,
    notifiedChangesFile: join(directory, "told-changes"),
    onResult: (result) => own.push(result),
    clock: hastyClock,
    log: newLog(),
  });
}

/** The role of the last run that has ended. */
const toldRole = () => /^(\w+)\n./.exec(readFileSync(join(directory, "told-role"), "utf8"))?.[1];
const said = () => readFileSync(join(directory, "said"), "utf8");

describe("the hook on-role-change", () => {
  const told = () =>
    script("on-role-change", `echo "$@ $GUACAMOLE_MEMBER $(id -u)" >> ${join(directory, "said")}`);

  test("runs once for each new role, with Patroni's arguments, and not as root", async () => {
    const hooks = hooksWith({ onRoleChange: told() });
    for (const role of ["replica", null, "replica"] as const) hooks.notifyRole(role);
    await until("the first is told", async () => (hooks.status.last === null ? null : true));
    hooks.notifyRole("primary");
    await until("the second is told", async () => (toldRole() === "primary" ? true : null));
    const uid = process.getuid?.() === 0 ? Bun.spawnSync(["id", "-u", "postgres"]).stdout : null;
    const user = uid?.toString().trim() ?? String(process.getuid?.());
    expect(said()).toBe(
      `on_role_change replica orders m1 ${user}\non_role_change primary orders m1 ${user}\n`,
    );
    expect(hooks.status.last).toMatchObject({ hook: "on-role-change", isOk: true });
  });

  test("does not run again after a restart, and runs for a change that it missed", async () => {
    writeFileSync(join(directory, "told-role"), "replica\nthis boot\n");
    const hooks = hooksWith({ onRoleChange: told() });
    hooks.notifyRole("replica");
    hooks.notifyRole("primary");
    await until("it is told", async () => (toldRole() === "primary" ? true : null));
    expect(said()).toStartWith("on_role_change primary orders");
    expect(logged).toEqual(["hook.ran"]);
  });
});

describe("the hook on-role-change on a host that had the primary", () => {
  const tells = () => script("on-role-change", `echo "$2" >> ${join(directory, "said")}`);
  const untilSaid = (roles: string) =>
    until(roles, async () => (existsSync(join(directory, "said")) && said() === roles ? true : null));

  test("is told `none` before it is told its next role", async () => {
    const hooks = hooksWith({ onRoleChange: tells() });
    hooks.notifyRole("primary");
    await untilSaid("primary\n");
    for (const role of ["none", null, "none"] as const) hooks.notifyRole(role);
    await untilSaid("primary\nnone\n");
    hooks.notifyRole("replica");
    await untilSaid("primary\nnone\nreplica\n");
    // It streams from nobody for a while: there is nothing to let go.
    hooks.notifyRole("none");
    hooks.notifyRole("replica");
    await hooks.beforeSwitchover("m2");
    expect(said()).toBe("primary\nnone\nreplica\n");
  });

  /** Its first run for `primary` lasts until somebody ends it. */
  const lingering = (): Partial<HooksConfig> => {
    const lingers = `[ "$2" != primary ] || ! mkdir ${join(directory, "once")} || sleep infinity`;
    const onRoleChange = script("on-role-change", `echo "$2" >> ${join(directory, "said")}; ${lingers}`);
    return { onRoleChange, timeoutMs: TEST_MS_MAX, attempts: 3 };
  };
  const untilLingering = () => untilTrue("it lingers", () => existsSync(join(directory, "once")));

  test.each([
    [["none"], "primary\nnone\n"],
    [["none", "primary"], "primary\nprimary\n"],
  ] as const)("is ended if it still runs for `primary` when the role becomes %j", async (roles, expected) => {
    const hooks = hooksWith(lingering());
    hooks.notifyRole("primary");
    await untilLingering();
    for (const role of roles) hooks.notifyRole(role);
    await untilTrue("both have ended", () => results.length === 2);
    expect(said()).toBe(expected);
    expect(results).toMatchObject([
      { isOk: false, attempts: 1, detail: expect.stringContaining(wording("role-has-changed")) },
      { isOk: true },
    ]);
  });

  test("is told `none` by the next member, if this one dies while it runs for `primary`", async () => {
    writeFileSync(join(directory, "told-role"), "replica\nthis boot\n");
    const dying = hooksWith(lingering());
    dying.notifyRole("primary");
    await untilLingering();
    hooksWith({ onRoleChange: script("next", `echo "$2" >> ${join(directory, "said")}`) }).notifyRole("none");
    await untilSaid("primary\nnone\n");
    dying.notifyRole("none");
    await untilTrue("both have ended", () => results.length === 1 && dying.status.last?.isOk === true);
  });

  test("is told its role again after a reboot, also when it is the same", async () => {
    writeFileSync(join(directory, "told-role"), "primary\nthe boot before\n");
    hooksWith({ onRoleChange: tells() }).notifyRole("primary");
    await untilSaid("primary\n");
  });

  test("is told `none` after a reboot, and by a file of release 0.2.0, when it is no primary any more", async () => {
    writeFileSync(join(directory, "told-role"), "primary\n");
    hooksWith({ onRoleChange: tells() }).notifyRole("none");
    await untilSaid("none\n");
  });
});

describe("the hook before-switchover", () => {
  test("refuses the switchover if it fails, with its own message", async () => {
    const refuses = script("before", 'echo "$2 to $4: the batch run is not over" >&2; exit 1');
    const hooks = hooksWith({ beforeSwitchover: refuses });
    expect(hooks.status.guardsSwitchover).toBe(true);
    const asked = await hooks.beforeSwitchover("m2");
    expect(asked.ok).toBe(false);
    const why = "primary to m2: the batch run is not over";
    if (!asked.ok) expect(asked.error).toBe(wording("program-ended-with-exit-code", refuses, "1", why));
    expect(hooks.status.last).toMatchObject({ hook: "before-switchover", isOk: false });
    expect(logged).toEqual(["hook.failed"]);
  });

  test("is ended with its children if it hangs", async () => {
    const hangs = script("before", "(sleep 3600; true) & wait");
    const asked = await hooksWith({ beforeSwitchover: hangs, timeoutMs: 100 }).beforeSwitchover("m2");
    expect(asked).toEqual({ ok: false, error: `${hangs} ${wording("took-longer", "0.1")}` });
    // The subshell has the script's command line.
    await untilTrue("its child has ended", () => Bun.spawnSync(["pgrep", "-f", hangs]).exitCode === 1);
  });

  test("allows the switchover if it succeeds, or if there is none", async () => {
    expect(await hooksWith({ beforeSwitchover: script("before", "true") }).beforeSwitchover("m2")).toEqual({
      ok: true,
      value: null,
    });
    expect((await hooksWith({}).beforeSwitchover("m2")).ok).toBe(true);
    const missing = await hooksWith({ beforeSwitchover: "/no/such/program" }).beforeSwitchover("m2");
    expect(missing.ok).toBe(false);
  });
});

describe("the hooks after a change of the primary", () => {
  const change = (key: string, over: Partial<PrimaryChange> = {}): PrimaryChange => ({
    key,
    hook: "after-switchover",
    from: "m1",
    to: "m2",
    primary: "m2",
    epoch: 4 as Epoch,
    result: "succeeded",
    detail: "m2 takes writes",
    atMs: Date.now(),
    ...over,
  });
  const words = "$@ $GUACAMOLE_PRIMARY $GUACAMOLE_RESULT: $GUACAMOLE_DETAIL";
  const tells = () => script("after", `echo "${words}" >> ${join(directory, "said")}`);
  const toldChanges = () => readFileSync(join(directory, "told-changes"), "utf8").trim().split("\n");
  const untilTold = (count: number) =>
    until("it is told", async () => (results.length >= count ? true : null));

  test("run once with the result, in order", async () => {
    const hooks = hooksWith({ afterSwitchover: tells(), afterFailover: tells() });
    const failover = {
      hook: "after-failover",
      from: "m2",
      to: "m3",
      primary: "m3",
      detail: "member-lost",
    } as const;
    const last = { atMs: 0, code: "switchover.appointed", fields: { member: "m2" } };
    const switchover = change("switchover a", { detail: last });
    const both = [switchover, change("failover 2", { ...failover, epoch: 5 as Epoch })];
    for (const seen of [both.slice(0, 1), both, both]) hooks.notifyPrimaryChanges(seen);
    await untilTold(2);
    expect(said()).toBe(
      `after_switchover none orders m1 m2 4 succeeded m2 succeeded: ${wording("is-appointed-primary", "m2")}\n` +
        "after_failover none orders m2 m3 5 succeeded m3 succeeded: member-lost\n",
    );
    expect(toldChanges()).toEqual(["switchover a", "failover 2"]);
    expect(hooks.status.results).toMatchObject([
      { hook: "after-switchover", isOk: true, attempts: 1 },
      { hook: "after-failover", isOk: true, attempts: 1 },
    ]);
  });

  test("run for changes that were missed, and not for known or old ones", async () => {
    writeFileSync(join(directory, "told-changes"), "switchover a\n");
    const hooks = hooksWith({ afterSwitchover: tells() });
    const old = change("switchover 0", { atMs: Date.now() - 3_600_000 });
    hooks.notifyPrimaryChanges([
      old,
      change("switchover a"),
      change("switchover b", { result: "failed", primary: "m1" }),
    ]);
    await untilTold(1);
    expect(said()).toBe("after_switchover none orders m1 m2 4 failed m1 failed: m2 takes writes\n");
    expect(toldChanges()).toContain("switchover b");
  });

  test("are retried at growing intervals if they fail, up to the configured number", async () => {
    const third = script(
      "third",
      `echo x >> ${join(directory, "said")}; [ $(wc -l < ${join(directory, "said")}) -ge 3 ]`,
    );
    hooksWith({ afterSwitchover: third, attempts: 5 }).notifyPrimaryChanges([change("switchover a")]);
    await untilTold(1);
    expect(results).toMatchObject([{ hook: "after-switchover", isOk: true, attempts: 3 }]);
    expect(slept).toEqual([1_000, 2_000]);
    hooksWith({ afterSwitchover: script("never", "exit 1"), attempts: 2 }).notifyPrimaryChanges([
      change("switchover b"),
    ]);
    await untilTold(1);
    expect(results).toMatchObject([{ hook: "after-switchover", isOk: false, attempts: 2 }]);
  });

  test("run after on-role-change, which waits for nothing", async () => {
    const file = join(directory, "said");
    const roles = script("roles", `sleep 0.2; echo role >> ${file}`);
    const hooks = hooksWith({
      onRoleChange: roles,
      afterSwitchover: script("after", `echo change >> ${file}`),
    });
    hooks.notifyRole("primary");
    hooks.notifyPrimaryChanges([change("switchover a")]);
    await untilTold(2);
    expect(said()).toBe("role\nchange\n");
  });

  test("the status lists the configured hooks with their limits", () => {
    const program = script("after", "true");
    expect(
      hooksWith({ beforeSwitchover: program, afterFailover: program, attempts: 4 }).status.named,
    ).toEqual([
      { hook: "before-switchover", program, timeoutMs: WAIT_MS_MAX, attempts: 1 },
      { hook: "after-failover", program, timeoutMs: WAIT_MS_MAX, attempts: 4 },
    ]);
  });
});
