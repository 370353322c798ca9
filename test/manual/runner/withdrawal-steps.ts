/** The recipes of docs/guide/security.md that take access away. Each tries the old credential on every member. */
import { expect } from "bun:test";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { PASSWORD } from "./example-data.ts";
import { untilEachSays } from "./looks.ts";
import { type describeManual, type ManualHosts, tokenIn } from "./manual-hosts.ts";
import { Page, succeed } from "./page.ts";
import { newPassword } from "./terminal.ts";

const page = new Page("docs/guide/security.md");

interface Credential {
  readonly user: string;
  readonly password: string;
}

function psql(story: ManualHosts, { address }: DebianHost, { user, password }: Credential, text: string) {
  const conninfo = `host=${address} dbname=orders user=${user} password=${password}`;
  return story.host("client").run("psql", "-XAtwc", text, conninfo);
}

/** @returns the names of the members whose PostgreSQL lets the credential in. */
async function admitting(story: ManualHosts, credential: Credential): Promise<string[]> {
  const tries = await Promise.all(story.hosts.map((host) => psql(story, host, credential, "SELECT")));
  return story.hosts.filter((_, at) => tries[at]?.exitCode === 0).map(({ name }) => name);
}

const untilAllAdmit = (story: ManualHosts, credential: Credential) =>
  story.until(`all admit ${credential.user}`, async () => (await admitting(story, credential)).length === 3);

/** Opens a session on each member. @returns a function that waits for their ends, and gives their errors. */
async function openSessions(story: ManualHosts, credential: Credential): Promise<() => Promise<string[]>> {
  await untilAllAdmit(story, credential);
  const sessions = story.hosts.map((host) => psql(story, host, credential, "SELECT pg_sleep(3600)"));
  const count = `SELECT count(*) FROM pg_stat_activity WHERE usename = '${credential.user}' AND wait_event = 'PgSleep'`;
  await untilEachSays(story, count, "1");
  return async () => (await Promise.all(sessions)).map(({ stderr }) => stderr);
}

const TERMINATED = Array(3).fill(expect.stringContaining("terminating connection"));

async function statusesOf(story: ManualHosts, token: string): Promise<string[]> {
  const options = ["-kso", "/dev/null", "-w", "%{http_code}", "--oauth2-bearer", token];
  const ask = ({ address }: DebianHost) =>
    story.host("client").succeed("curl", ...options, `https://${address}:8008/v1/cluster`);
  return Promise.all(story.hosts.map(ask));
}

/** Declares the parts, for a cluster with the example's role and database, and a host `client`. Afterwards `app` has its password again. */
export function tellWithdrawals(part: Parameters<Parameters<typeof describeManual>[2]>[0]): void {
  part("a leaked password opens nothing, and its sessions end", async (story) => {
    const leaked = { user: "app", password: PASSWORD };
    const endsOfSessions = await openSessions(story, leaked);

    await page.run("leaked-password", story.host("m1"), { answers: newPassword("known-to-few") });
    expect(await admitting(story, leaked)).toEqual([]);
    expect(await endsOfSessions()).toEqual(TERMINATED);
    await untilAllAdmit(story, { user: "app", password: "known-to-few" });
    await succeed(story.host("m1"), `echo ${PASSWORD} | guacamole role password app --stdin`);
  });

  part("both passwords of a rotation open nothing", async (story) => {
    const m1 = story.host("m1");
    await succeed(m1, "guacamole role set reports --login");
    await succeed(m1, "guacamole database set orders --grant reports=connect");
    await succeed(m1, "echo first-password | guacamole role rotate reports --stdin");
    await succeed(m1, "guacamole role overlap reports --end");
    await succeed(m1, "echo second-password | guacamole role rotate reports --stdin");
    const leaked = [
      { user: "reports_a", password: "first-password" },
      { user: "reports_b", password: "second-password" },
    ];
    const endsOfSessions = await Promise.all(leaked.map((each) => openSessions(story, each)));

    await page.inline("guacamole role overlap reports --end", m1);
    const said = await page.run("leaked-rotated-password", m1);
    for (const each of leaked) expect(await admitting(story, each)).toEqual([]);
    for (const ends of endsOfSessions) expect(await ends()).toEqual(TERMINATED);
    const password = /password:? +(\S{16,})$/im.exec(said)?.[1] ?? said;
    await untilAllAdmit(story, { user: "reports_a", password });

    // No overlap is running now, so the block alone is enough.
    await page.run("leaked-rotated-password", m1);
    expect(await admitting(story, { user: "reports_a", password })).toEqual([]);
  });

  part("a leaked token opens nothing, and the audit trail shows what it has done", async (story) => {
    const m1 = story.host("m1");
    const token = tokenIn(await succeed(m1, "guacamole token create deploy --scope access"));
    await succeed(m1, "guacamole certificates ca > ca.crt");
    await succeed(m1, `guacamole role set intruder --endpoint 10.0.0.1:8008 --ca ca.crt --token ${token}`);
    expect(await statusesOf(story, token)).toEqual(["200", "200", "200"]);

    expect(await page.run("leaked-token", m1)).toContain("intruder");
    expect(await statusesOf(story, token)).toEqual(["401", "401", "401"]);
  });

  part("somebody who has left is shut out, and their table stays", async (story) => {
    const m1 = story.host("m1");
    const kim = { user: "kim", password: "only-until-friday" };
    const token = tokenIn(await succeed(m1, "guacamole token create kim --scope dba"));
    await succeed(m1, "guacamole role set kim --login");
    await succeed(m1, `echo ${kim.password} | guacamole role password kim --stdin`);
    await succeed(m1, "guacamole database grant orders select --on tables --in public --to kim");
    await story.sql(m1, "CREATE TABLE notes (); ALTER TABLE notes OWNER TO kim", "orders");
    const endsOfSessions = await openSessions(story, kim);

    await page.run("lock-leaver", m1);
    expect(await admitting(story, kim)).toEqual([]);
    expect(await endsOfSessions()).toEqual(TERMINATED);
    expect(await statusesOf(story, token)).toEqual(["401", "401", "401"]);

    await page.inline("guacamole database grant orders none", m1);
    await page.sql("hand-over", m1, "orders");
    await page.inline("guacamole role drop kim", m1);
    await untilEachSays(story, "SELECT count(*) FROM pg_roles WHERE rolname = 'kim'", "0");
    expect(await story.sql(m1, "SELECT tableowner FROM pg_tables WHERE tablename = 'notes'", "orders")).toBe(
      "app",
    );
    await succeed(m1, "guacamole status --check");
  });
}
