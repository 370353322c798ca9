/** The steps of docs/guide/api-tutorial.md, from a host that is no member. Each step is checked in PostgreSQL. */
import { expect } from "bun:test";
import { copyFileSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../support/source-tree.ts";
import { describeManual, type ManualHosts, tokenIn } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/api-tutorial.md");

const IS_MEMBER = "SELECT pg_has_role('acme', 'reporting', 'member')";

let token = "";

const session = (story: ManualHosts, name: string, varying: readonly RegExp[] = []) =>
  page.session(name, [story.host("app")], { varying });
const onPrimary = async (story: ManualHosts, sql: string) => story.sql(await story.primary(), sql);

/** A command line that runs SQL as the tenant, on whichever member is the primary. */
const asTenant = (sql: string): string =>
  `psql -XAtc "${sql}" "host=10.0.0.1,10.0.0.2,10.0.0.3 user=acme password='a long secret' target_session_attrs=read-write connect_timeout=2"`;

describeManual(import.meta.path, {}, (part) => {
  part("a token and the CA open the API and the Swagger UI", async (story) => {
    const [, app] = await Promise.all([story.startCluster(), story.addHost()]);
    const m1 = story.host("m1");
    await app.install("jq");
    token = tokenIn(await page.run("credentials", m1));
    copyFileSync(join(m1.root, "root/ca.crt"), join(app.root, "root/ca.crt"));
    await page.run("connect", app, { fill: { "gcm_…": token } });
    const address = page.code("https://10.0.0.1:8008/swagger");
    expect(await succeed(app, `curl -sSf --cacert ca.crt ${address}`)).toContain("swagger-ui");
  });

  part("the tenant logs in as soon as its role, database and rule are in force", async (story) => {
    // On a fast machine, the primary has created the role before the member answers.
    await session(story, "create", [/"state":"(?:pending|in-force)"/]);
    await page.run("wait", story.host("app"));
    await session(story, "in-force");
    expect((await succeed(story.host("app"), asTenant(IS_MEMBER))).trim()).toBe("t");
    const rules = "SELECT address FROM pg_hba_file_rules WHERE database = '{acme}'";
    for (const host of story.hosts) expect(await story.sql(host, rules)).toBe("10.0.0.0");
    expect(await onPrimary(story, "SELECT has_database_privilege('reporting', 'acme', 'connect')")).toBe("f");
  });

  part("the membership is revoked", async (story) => {
    await session(story, "revoke");
    expect(await onPrimary(story, IS_MEMBER)).toBe("f");
  });

  part("the parameter is in effect when the restart has succeeded", async (story) => {
    await session(story, "restart");
    for (const host of story.hosts) expect(await story.sql(host, "SHOW max_connections")).toBe("200");
  });

  part("the stream begins with the stored events", async (story) => {
    const stream = page.start("events", story.host("app"));
    await story.until("the stream tells of the restart", async () => /event: .*restart/.test(stream.output));
    await stream.interrupt();
    page.compare("event", stream.output);
  });

  part("a change is retried while the primary's host fails", async (story) => {
    const m1 = story.host("m1");
    await story.untilWhole();
    if ((await story.primary()) !== m1) await m1.succeed("guacamole", "switchover", "m1");
    await story.untilWhole();
    await page.run("retry", story.host("app"));
    await m1.cutPower();
    await session(story, "failover");
    expect(await story.primary()).not.toBe(m1);
    expect(await onPrimary(story, "SELECT rolconnlimit FROM pg_roles WHERE rolname = 'acme'")).toBe("20");
  });

  part("the tenant is deleted although it has a session", async (story) => {
    const open = succeed(story.host("app"), asTenant("SELECT pg_sleep(3600)"), { exitCode: 2 });
    const sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'acme'";
    await story.until("the tenant has a session", async () => (await onPrimary(story, sessions)) === "1");
    await session(story, "delete");
    expect(await open).toContain("terminating connection");
    const left = "SELECT rolname FROM pg_roles UNION SELECT datname FROM pg_database";
    expect((await onPrimary(story, left)).split("\n")).not.toContain("acme");
  });

  part("the generated client creates the next tenant", async (story) => {
    const app = story.host("app");
    await page.inline("api /openapi.json", app);
    const directory = join(story.directory, "client");
    mkdirSync(directory);
    symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
    for (const file of ["openapi.json", "ca.crt"])
      copyFileSync(join(app.root, "root", file), join(directory, file));
    await Bun.write(join(directory, "tenant.mts"), page.text("client"));
    const environment = { NODE_EXTRA_CA_CERTS: "ca.crt", MEMBER: "10.0.0.2", GUACAMOLE_TOKEN: token };
    const run = (...args: readonly string[]) =>
      Bun.$`${process.execPath} --bun ${args}`.cwd(directory).env(environment).text();
    await run("node_modules/.bin/oazapfts", "--useUnknown", "openapi.json", "api.mts");
    expect((await run("tenant.mts")).trim()).toBe("in-force");
    const owner = "SELECT datdba::regrole FROM pg_database WHERE datname = 'globex'";
    expect(await onPrimary(story, owner)).toBe("globex");
  });
});
