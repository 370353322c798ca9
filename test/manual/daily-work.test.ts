/** docs/guide/operations.md and docs/reference/cluster-changes.md: their blocks, and the command in the first column of each row of their tables, on one cluster. */
import { expect } from "bun:test";
import { copyFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { documentAt } from "../support/documents.ts";
import { regex, wording, wordingLike } from "../support/wording/wording.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, type Running, succeed } from "./runner/page.ts";
import { newPassword, Terminal } from "./runner/terminal.ts";

const PATHS = ["docs/guide/operations.md", "docs/reference/cluster-changes.md"];
const page = new Page(...PATHS);
const PASSWORD = "for-daily-work";
const typed = new Set<string>();

function row(beginning: string): string {
  const command = page.code(`guacamole ${beginning}`);
  typed.add(command);
  return command;
}

/** On m1, the command of the page that begins with these words. @returns what it prints. */
function type(story: ManualHosts, beginning: string, how: Running = {}): Promise<string> {
  return page.inline(row(beginning), story.host("m1"), how);
}

/** On m1, a command that only the reference of commands describes. */
function run(story: ManualHosts, command: string, how: Running = {}): Promise<string> {
  return succeed(story.host("m1"), `guacamole ${command}`, how);
}

/** Like `type`, for the page about replication modes. */
function typeOfModes(story: ManualHosts, beginning: string, how: Running = {}): Promise<string> {
  const modes = new Page("docs/guide/replication-modes.md");
  typed.add(modes.code(`guacamole ${beginning}`));
  return modes.inline(`guacamole ${beginning}`, story.host("m1"), how);
}

/** Runs a command that goes on until Ctrl-C. */
async function watch(story: ManualHosts, command: string, wanted: string): Promise<void> {
  const terminal = new Terminal(story.host("m1"), command);
  await story.until(`'${command}' shows ${wanted}`, async () => terminal.output.includes(wanted));
  await terminal.interrupt();
}

const onEach = async (story: ManualHosts, sql: string): Promise<string> =>
  (await Promise.all(story.hosts.map((host) => story.sql(host, sql)))).join(" ");

const onPrimary = async (story: ManualHosts, sql: string, database?: string): Promise<string> =>
  story.sql(await story.primary(), sql, database);

/** As PostgreSQL itself has it. */
async function primaries(story: ManualHosts): Promise<readonly string[]> {
  await story.untilWhole();
  const isStandby = (await onEach(story, "SELECT pg_is_in_recovery()")).split(" ");
  return story.hosts.filter((_, at) => isStandby[at] === "f").map(({ name }) => name);
}

async function makePrimary(story: ManualHosts, name: string): Promise<void> {
  if (!(await primaries(story)).includes(name))
    await story.host(name).succeed("guacamole", "switchover", name);
  await story.untilWhole();
}

/** The members whose PostgreSQL is another process after `body`. */
async function restartedBy(story: ManualHosts, body: () => Promise<unknown>): Promise<readonly string[]> {
  const started = async () =>
    (await onEach(story, "SELECT extract(epoch FROM pg_postmaster_start_time())")).split(" ");
  const before = await started();
  await body();
  await story.untilWhole();
  const after = await started();
  return story.hosts.filter((_, at) => before[at] !== after[at]).map(({ name }) => name);
}

/** From the application's host. @returns who is logged in, or why nobody is. */
async function logIn(story: ManualHosts, user: string, password: string): Promise<string> {
  const place = `host=${(await story.primary()).address} dbname=orders user=${user}`;
  const { stdout, stderr } = await story
    .host("app")
    .run("env", `PGPASSWORD=${password}`, "psql", "-XAtq", place, "-c", "SELECT session_user");
  return `${stdout}${stderr}`.trim();
}

describeManual(import.meta.path, {}, (part) => {
  part("the commands work from elsewhere", async (story) => {
    const [token, app] = await Promise.all([story.startCluster(), story.addHost()]);
    await story.installGuacamole([app]);
    const m1 = story.host("m1");
    const fill = { "gcm_…": token };
    await page.run("authority", m1);
    await page.write("clusters", app, { fill });
    for (const path of ["ca.crt", ".config/guacamole/orders-ca.crt"])
      copyFileSync(join(m1.root, "root/ca.crt"), join(app.root, "root", path));
    expect(await page.inline("guacamole status --cluster orders", app)).toContain("primary m1");
    expect(await page.inline("guacamole status --all", app)).toMatch(/^orders +\w+ +m1 +3 /m);
    expect(await page.run("elsewhere", app, { fill })).toContain("primary m1");
    const completes = `${page.code('eval "$(guacamole completion')}; complete -p guacamole`;
    expect(await succeed(app, completes)).toStartWith("complete ");
  });

  part("a failover is shown as docs/reference/failover.md has it", async (story) => {
    const m1 = story.host("m1");
    await story.untilWhole();
    await m1.succeed("kill", "-KILL", await story.postmaster(m1));
    await story.seen("a failover", ({ failoverCount }) => failoverCount === 1);
    await story.untilWhole();
    const how = new Page("docs/reference/failover.md");
    const open = [
      wording("failover-steps-not-known"),
      wording("it-is-not-known-whether-slots"),
      wording("whether-commit-is-lost"),
    ];
    let shown = "";
    await story.until("its history is complete", async () => {
      shown = await how.inline("guacamole history show 1", m1);
      return shown.includes(wording("everybody-streams")) && !open.some((words) => shown.includes(words));
    });
    // Either standby may win, and how far the old primary has come by then is chance.
    const chance = [
      /\bm[23]\b/,
      /(?<=^ {2}m1 ).*/,
      /[\d.]+ m?s\b/,
      regex`(?<=yes +)(?:${wording("chosen-for-promotion")}|${wording("as-good")}|${wordingLike("behind-by-bytes", /\d+/)})$`,
    ];
    how.compare("history", shown, [...chance, /(?<= )[#.]+(?= )/]);
    await story.startLedger();
  });

  part("the primary changes", async (story) => {
    await makePrimary(story, "m1");
    const year = `${new Date().getFullYear() + 1}`;
    await type(story, "switchover m2 --at", { fill: { "2027": year } });
    expect(await primaries(story)).toEqual(["m1"]);
    await type(story, "switchover --cancel");
    await type(story, "switchover m2");
    expect(await primaries(story)).toEqual(["m2"]);
    await makePrimary(story, "m3");

    await type(story, "pause --reason");
    await story.host("m3").cutPower();
    await story.seen("m3 is missed", ({ members }) => members.some(({ state }) => state === "unreachable"));
    await type(story, "failover m2");
    await story.host("m3").boot();
    expect(await primaries(story)).not.toContain("m3");
    await type(story, "resume");
    expect((await story.now()).pauses).toEqual([]);
    await story.expectNothingLost();
  });

  part("the state is shown", async (story) => {
    const { name } = await story.primary();
    await watch(story, row("status --watch"), `primary ${name}`);
    await watch(story, "guacamole events --follow", "primary.appointed");
    expect(await run(story, "dsn --user app --database orders")).toContain("10.0.0.3:5432/orders");
    expect(await type(story, "history list")).toContain("switchover");
    expect(await run(story, "history show 3")).toContain("m1 -> m2");
    expect(await run(story, 'explain --if "m1,m2 lost"')).toContain("majority");
    const [, id = ""] = /^(key-\w{4})\w+ +initialize/m.exec(await run(story, "operation list")) ?? [];
    expect(await run(story, `operation show ${id}`)).toContain(wording("postgresql-cluster"));
    expect(await run(story, "consensus")).toContain("leader");
    expect(await run(story, "member list")).toContain("10.0.0.3");
    expect(await run(story, "member hosts")).toContain("m3");
  });

  part("parameters are set", async (story) => {
    await type(story, "config set work_mem");
    expect(await onEach(story, "SHOW work_mem")).toBe("64MB 64MB 64MB");
    expect(await type(story, "config show work_mem")).toContain("64MB");
    await type(story, "config set max_connections");
    expect(await onEach(story, "SHOW max_connections")).toBe("300 300 300");
    await run(story, "config set effective_cache_size=12GB --member m2");
    expect(await onEach(story, "SHOW effective_cache_size")).toBe("4GB 12GB 4GB");
    await run(story, "config drift report");
    await story.sql(story.host("m3"), "ALTER SYSTEM SET work_mem = '5MB'");
    await story.sql(story.host("m3"), "SELECT pg_reload_conf()");
    await story.until("the difference is listed", async () =>
      (await type(story, "config diff")).includes("5MB"),
    );
    await story.sql(story.host("m3"), "ALTER SYSTEM RESET work_mem");
    await run(story, "config reset work_mem");
    expect(await onEach(story, "SHOW work_mem")).toBe("4MB 4MB 4MB");
    expect(await run(story, "config suggest --workload oltp")).toContain("shared_buffers");
  });

  part("members are restarted", async (story) => {
    await makePrimary(story, "m1");
    await succeed(story.host("m1"), "guacamole config set shared_buffers=64MB --member m3");
    await story.untilWhole();
    expect(await restartedBy(story, () => type(story, "restart --pending-only"))).toEqual(["m3"]);
    expect(await restartedBy(story, () => run(story, "restart m2 m3"))).toEqual(["m2", "m3"]);
    expect(await restartedBy(story, () => run(story, "member restart m2"))).toEqual(["m2"]);
    expect(await restartedBy(story, () => type(story, "restart"))).toEqual(["m1", "m2", "m3"]);
  });

  part("roles and databases are made and dropped", async (story) => {
    await type(story, "role set readers");
    await type(story, "role set app --login --member-of");
    await type(story, "role password app", { answers: newPassword(PASSWORD) });
    await type(story, "database set orders --owner");
    await onPrimary(story, "SET ROLE app; CREATE TABLE shop.wares AS SELECT 'a=>1'::hstore", "orders");
    await type(story, "database grant orders usage");
    await type(story, "database grant orders select");
    expect(await onPrimary(story, "SET ROLE readers; TABLE shop.wares", "orders")).toBe('"a"=>"1"');
    expect(await onPrimary(story, "SELECT pg_has_role('app', 'readers', 'MEMBER')")).toBe("t");
    const mayRead = (role: string) =>
      onPrimary(story, `SELECT has_table_privilege('${role}', 'shop.wares', 'SELECT')`, "orders");
    await run(story, "role set ann --member-of readers");
    expect(await mayRead("ann")).toBe("t");
    const mayEnter = (role: string) =>
      onPrimary(story, `SELECT has_database_privilege('${role}', 'orders', 'CONNECT')`);
    expect(await mayEnter("ann")).toBe("t");
    await type(story, "role set ann --no-inherit");
    expect([await mayRead("ann"), await mayRead("readers")]).toEqual(["f", "t"]);
    await run(story, "role set exporter --login --member-of pg_monitor");
    for (const [role, grantee] of [
      ["ann", "ann"],
      ["exporter", "pg_monitor"],
    ] as const) {
      expect(await mayEnter(role)).toBe("f");
      await type(story, `database set orders --grant ${grantee}=connect`);
      expect(await mayEnter(role)).toBe("t");
    }
    await type(story, "database grant orders none");
    expect(await mayRead("readers")).toBe("f");
    const rotated = await type(story, "role rotate app --overlap");
    const [, login = "", password = ""] = /(app_[ab])\s+password\s+(\S+)/.exec(rotated) ?? [];
    expect([await logIn(story, "app", PASSWORD), await logIn(story, login, password)]).toEqual([
      "app",
      login,
    ]);

    await onPrimary(story, "CREATE ROLE contractor");
    await onPrimary(story, "CREATE DATABASE old_orders");
    await run(story, "role drop contractor");
    await run(story, "database drop old_orders");
    await run(story, "role forget app", { exitCode: 3 });
    await run(story, "role set app --no-login");
    await run(story, "role overlap app --forget");
    await run(story, "role set app --login --valid-until forever");
    await run(story, "role forget app");
    const left = `SELECT rolname FROM pg_roles WHERE rolname IN ('app', 'contractor')
      UNION SELECT datname FROM pg_database WHERE datname = 'old_orders'`;
    expect(await onPrimary(story, left)).toBe("app");
  });

  part("rules say who may connect", async (story) => {
    story.host("m1").write("/root/pg_hba.conf", "host ledger ledger all scram-sha-256\n");
    await type(story, "hba set --file");
    expect(await logIn(story, "app", PASSWORD)).toContain("no pg_hba.conf entry");
    await type(story, "hba add");
    expect(await logIn(story, "app", PASSWORD)).toBe("app");
    await run(story, "hba move orders-app --at 1");
    expect(await type(story, "hba show")).toMatch(/^1 .*orders-app/m);
    expect(await type(story, "hba explain")).toContain("matches rule 1");
    await run(story, "hba map add krb ann@EXAMPLE.COM ann");
    const maps = "SELECT count(*) FROM pg_ident_file_mappings WHERE sys_name = 'ann@EXAMPLE.COM'";
    expect(await onEach(story, maps)).toBe("1 1 1");
    await run(story, "hba reset");
    expect(await onEach(story, "SELECT count(*) FROM pg_hba_file_rules WHERE 'app' = ANY (user_name)")).toBe(
      "0 0 0",
    );
  });

  part("all settings are in one file, with a history", async (story) => {
    const m1 = story.host("m1");
    await run(story, "spec export > spec.yaml");
    await run(story, "apply -f spec.yaml --dry-run");
    await succeed(m1, "sed -i s/12GB/13GB/ spec.yaml");
    expect(await run(story, "apply -f spec.yaml --dry-run", { exitCode: 7 })).toContain("13GB");
    await run(story, 'apply -f spec.yaml --reason "INC-4711"');
    const untilSize = (size: string) =>
      story.until(
        `m2 has ${size}`,
        async () => (await story.sql(story.host("m2"), "SHOW effective_cache_size")) === size,
      );
    await untilSize("13GB");
    const history = await run(story, "spec history");
    expect(await run(story, "spec blame postgres.parameters")).toContain("max_connections");
    expect(await run(story, "spec diff 10 12")).not.toBe("");
    const applied = Number(/^(\d+) .*INC-4711/m.exec(history)?.[1]);
    await run(story, `spec rollback ${applied - 1}`);
    await untilSize("12GB");
  });

  part("members get tags, stop, and are cloned again", async (story) => {
    const [m2, m3] = [story.host("m2"), story.host("m3")];
    await makePrimary(story, "m1");
    expect(await type(story, "member add")).toContain("guacamole join");
    await run(story, "member set m3 --zone b");
    await run(story, "member stop m2");
    expect((await m2.run("pg_isready")).exitCode).toBe(2);
    await run(story, "member start m2");
    await story.untilWhole();
    await run(story, "maintenance on m2");
    await run(story, "maintenance off m2");
    await story.untilWhole();
    m3.write(`${story.dataDirectory}/of-the-old-copy`, "");
    await run(story, "member reinit m3");
    expect((await m3.run("test", "-e", `${story.dataDirectory}/of-the-old-copy`)).exitCode).toBe(1);
    expect(await primaries(story)).toEqual(["m1"]);
    await story.expectNothingLost();
  });

  part("the durability changes", async (story) => {
    const untilSynchronous = (wanted: RegExp) =>
      story.until(`commits wait for ${wanted}`, async () =>
        wanted.test(await onPrimary(story, "SHOW synchronous_standby_names")),
      );
    await typeOfModes(story, "topology set --synchronous-standbys 2");
    await untilSynchronous(/^ANY 2 /);
    await succeed(
      story.host("m1"),
      "guacamole topology set --synchronous-standbys 1; guacamole member set m2 --zone a",
    );
    await typeOfModes(story, "member set m1 --zone a");
    await typeOfModes(story, "topology set --across-zones");
    await untilSynchronous(/^ANY 1 \("guacamole:m3"\)$/);
    await succeed(story.host("m1"), "guacamole topology set --across-zones no");
    await untilSynchronous(/m2/);
    await story.ledger.stop();
    await story.expectNothingLost();
  });

  part("a loss is accepted, and the old primary lists what it alone had", async (story) => {
    const [m1, m2, m3] = [story.host("m1"), story.host("m2"), story.host("m3")];
    await m3.cutPower();
    await story.sql(m1, "CREATE TABLE only_on_m1_and_m2 ()");
    const xid = await story.sql(m1, "SELECT xmin FROM pg_class WHERE relname = 'only_on_m1_and_m2'");
    await Promise.all([m1.cutPower(), m2.cutPower()]);
    // m2 votes, but its disk comes late.
    const disk = join(m2.root, story.dataDirectory);
    renameSync(disk, `${disk}-elsewhere`);
    await Promise.all([m2.boot(), m3.boot()]);
    await story.until("a loss is offered", async () =>
      (await m3.run("guacamole", "explain")).stdout.includes("--accept-loss"),
    );
    await page.inline(row("failover --accept-loss"), m3, {
      answers: { [wording("type-member-name")]: "m3" },
    });
    await story.seen("m3 is appointed", ({ reign }) => reign?.primary === "m3");
    renameSync(`${disk}-elsewhere`, disk);
    await m1.boot();
    expect(await primaries(story)).toEqual(["m3"]);
    expect(await onEach(story, "SELECT to_regclass('only_on_m1_and_m2') IS NULL")).toBe("t t t");
    expect(await run(story, "member forks m1")).toContain(xid);
  });

  part("the policy changes", async (story) => {
    const shown = {
      "on-quorum-loss": wording("continue-with-fewer-copies"),
      "stale-reads": wording("primary-that-is-cut-off"),
      "durability async": wording("more-than-behind", "16.0 MB"),
      timing: wording("suspicion-ms", "6 s"),
      patience: wording("patience-silent-host-disk", "15"),
      calm: wording("for-after-one", "60 s"),
    };
    for (const [option, words] of Object.entries(shown)) {
      expect(await typeOfModes(story, "topology show")).not.toContain(words);
      await typeOfModes(story, `topology set --${option}`, {
        answers: { [wording("careful-type-async-to-continue")]: "async" },
      });
      expect(await typeOfModes(story, "topology show")).toContain(words);
    }
    await story.until(
      "commits wait for nobody",
      async () => (await onPrimary(story, "SHOW synchronous_standby_names")) === "",
    );
  });

  part("each command in the tables was typed", async () => {
    const rows = PATHS.flatMap((path) => [
      ...documentAt(path).text.matchAll(/^\| `(guacamole [^`]+)`/gm),
    ]).map(([, command = ""]) => command);
    expect(rows.length).toBeGreaterThan(20);
    expect(rows.filter((command) => !typed.has(command))).toEqual([]);
  });
});
