/** The repair of the only superuser in docs/guide/troubleshooting.md, while an application writes. */
import { expect } from "bun:test";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { answerOf, expectSound, untilAllStream, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/troubleshooting.md");
const AS_POSTGRES = { user: "postgres" };
const LOGIN = "ALTER ROLE postgres LOGIN";
const REQUEST = "guacamole break-glass request --reason INC-1 --from 10.0.0.7 --for 30s";

/** Locks the role with this SQL, and waits until each server says so. @returns the primary. */
async function lock(story: ManualHosts, statements: string, refusal: string): Promise<DebianHost> {
  const primary = await untilAllStream(story);
  await story.sql(primary, statements);
  for (const host of story.hosts)
    await story.until(`${host.name} refuses`, async () => (await answerOf(host, "SELECT")).includes(refusal));
  return primary;
}

async function stop(primary: DebianHost): Promise<void> {
  await page.run("pause", primary);
  await page.run("stop", primary, AS_POSTGRES);
}

function runAlone(host: DebianHost, statement: string, exitCode = 0): Promise<string> {
  return page.run("repair", host, { ...AS_POSTGRES, fill: { [LOGIN]: statement }, exitCode });
}

async function startAndResume(story: ManualHosts, primary: DebianHost): Promise<void> {
  await page.run("start", primary, AS_POSTGRES);
  for (const host of story.hosts.filter((each) => each !== primary))
    await story.until(`${host.name} has the repair`, async () => {
      const { output } = await page.start("check", host, AS_POSTGRES).ended;
      return output.trim() === "on";
    });
  await page.run("resume", primary);
}

describeManual(import.meta.path, {}, (part) => {
  part("the repair works with a pending limit, and outlasts a failover right after it", async (story) => {
    await story.startCluster();
    await story.startLedger();
    await succeed(story.host("m1"), "guacamole config set max_connections=150");
    const first = await lock(story, "ALTER ROLE postgres NOLOGIN", "not permitted to log in");
    await story.seen("all members report it", ({ warnings }) =>
      warnings.some(({ code, text }) => code === "superuser-locked-out" && text.includes("m1, m2, m3")),
    );
    expect(await succeed(first, REQUEST, { exitCode: 5 })).toContain("'Repair the superuser'");

    await page.run("restart", first);
    const primary = await story.primary();
    await stop(primary);
    expect(await runAlone(primary, "ALTER ROLE mistyped LOGIN", 1)).toContain("does not exist");
    await runAlone(primary, page.code(LOGIN));
    await startAndResume(story, primary);
    expect((await story.primary()).name).toBe(primary.name);
    await primary.cutPower();
    const survivors = story.hosts.filter((host) => host !== primary);
    await expectSound(story, survivors);
    await primary.boot();
    await expectSound(story);
  });

  part("a failover in the middle loses no commit, and the second attempt repairs the role", async (story) => {
    const former = await lock(story, "ALTER ROLE postgres NOLOGIN", "not permitted to log in");
    await stop(former);
    await runAlone(former, LOGIN);
    await page.run("resume", former);
    await story.untilWritesGoOn();
    await story.expectNothingLost();
    await page.run("start", former, AS_POSTGRES);
    await story.untilWhole();
    const primary = await story.primary();
    expect(primary.name).not.toBe(former.name);
    for (const host of story.hosts)
      expect(await answerOf(host, "SELECT")).toContain("not permitted to log in");

    await stop(primary);
    await runAlone(primary, LOGIN);
    await startAndResume(story, primary);
    expect((await expectSound(story)).name).toBe(primary.name);
    await story.seen("the primary reports no lock", ({ warnings }) =>
      warnings.every(({ code, text }) => code !== "superuser-locked-out" || !text.includes(primary.name)),
    );
    await succeed(primary, REQUEST);
  });

  part("the other causes are repaired too, also under a lease", async (story) => {
    await succeed(story.host("m1"), "guacamole topology set --durability async --yes");
    const primary = await lock(
      story,
      `CREATE ROLE hardener SUPERUSER; SET SESSION AUTHORIZATION hardener;
      UPDATE pg_database SET datallowconn = false WHERE datname IN ('postgres', 'template1');
      ALTER ROLE postgres SET session_preload_libraries = missing;
      ALTER ROLE postgres NOSUPERUSER; ALTER ROLE postgres RENAME TO admin`,
      "does not exist",
    );
    await stop(primary);
    for (const beginning of [
      "CREATE ROLE repair",
      "ALTER ROLE postgres SUPERUSER",
      "ALTER ROLE postgres RESET",
      "ALTER DATABASE postgres",
    ])
      await runAlone(primary, page.code(beginning));
    await startAndResume(story, primary);
    expect((await expectSound(story)).name).toBe(primary.name);
    await untilEachSays(story, "SHOW is_superuser", "on");
    await story.untilNoWarning(/superuser-locked-out/);
  });
});
