/** docs/guide/standby-clusters.md and docs/reference/site-links.md: two sites of two members hand over and back, and one is lost. Then a cluster follows a plain server, and leaves it. */
import { expect } from "bun:test";
import { LOGIN } from "../support/cluster-story.ts";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { regex, wording, wordingLike } from "../support/wording/wording.ts";
import { createDebiansCluster } from "./runner/former-servers.ts";
import { answerOf, dataInodes, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/standby-clusters.md", "docs/reference/site-links.md");
const STREAMS = "SELECT status FROM pg_stat_wal_receiver";
const NOTES = "SELECT string_agg(note, ',' ORDER BY note) FROM notes";

const secondOf = (story: ManualHosts) => [story.host("s1"), story.host("s2")] as const;

async function form(
  story: ManualHosts,
  name: string,
  [first, ...others]: readonly [DebianHost, ...DebianHost[]],
) {
  await story.startGuacamole([first, ...others]);
  await first.succeed("guacamole", "form", "--name", name);
  for (const host of others) await story.join(host, first);
}

/** The page's client writes a note. @returns the address of the server that has taken it. */
async function write(story: ManualHosts, note: string): Promise<string> {
  const said = await page.run("client", story.host("s2"), {
    only: "psql",
    environment: { PGPASSWORD: LOGIN.password },
    answers: { "orders=>": `INSERT INTO notes VALUES ('${note}') RETURNING inet_server_addr() \\g \\q` },
  });
  return /^ (10\.[\d.]+)$/m.exec(said)?.[1] ?? said;
}

async function healthOf(hosts: readonly DebianHost[], path: string): Promise<readonly string[]> {
  const curl = ["curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", `https://127.0.0.1:8008${path}`];
  return Promise.all(hosts.map((host) => host.succeed(...curl)));
}

describeManual(import.meta.path, { members: 2 }, (part) => {
  part("a second cluster is linked, and has the first one's roles and rows", async (story) => {
    const m1 = story.host("m1");
    const [s1, s2] = await Promise.all([story.addHost("s1", "10.2.0.1"), story.addHost("s2", "10.2.0.2")]);
    await story.startCluster();
    await form(story, "orders-west", [s1, s2]);
    await succeed(m1, "guacamole role set app --login && guacamole database set orders --owner app");
    await succeed(m1, `echo ${LOGIN.password} | guacamole role password app`);
    await story.sql(m1, "CREATE TABLE notes (note text); GRANT ALL ON notes TO app", "orders");

    const follow = /GUACAMOLE_LINK_TOKEN=.*/.exec(await page.run("link", m1))?.[0] ?? "false";
    await succeed(s1, follow);
    await untilEachSays(story, STREAMS, "streaming", { hosts: [s1, s2] });
    for (const host of [m1, s2])
      await story.until(`${host.name} shows the link`, async () =>
        regex`${wording("it-streams-behind")}|${wording("site-streams")}`.test(await page.run("show", host)),
      );
    expect(await healthOf([s1, s2], page.code("/standby-leader"))).toEqual(["200", "503"]);
    expect(await healthOf([s1, s2], page.code("/replica"))).toEqual(["200", "200"]);
    expect(await s2.succeed("guacamole", "role", "list")).toContain("app");
    expect((await s2.run("guacamole", "role", "set", "another")).stderr).toContain(
      wording("follows-one-elsewhere"),
    );
  });

  part("a client that trusts both CAs finds the writing site, through a handover and back", async (story) => {
    const [m1, [s1, s2]] = [story.host("m1"), secondOf(story)];
    s2.write("/root/first-ca.crt", await page.inline("guacamole certificates ca", m1));
    s2.write("/root/second-ca.crt", await page.inline("guacamole certificates ca", s1));
    await page.run("client", s2, { only: "cat " });
    const all = [...story.hosts, s1, s2];
    const before = await dataInodes(story, all);
    expect(await write(story, "a")).toBe(m1.address);
    await story.startLedger();

    await page.run("handover", m1);
    expect(await write(story, "b")).toStartWith("10.2.0.");
    await page.run("handover", s1);
    expect(await write(story, "c")).toStartWith("10.0.0.");
    await untilEachSays(story, NOTES, "a,b,c", { hosts: all, database: "orders" });
    await story.untilWritesGoOn();
    await story.expectNothingLost();
    await story.ledger.stop();
    expect(await dataInodes(story, all)).toEqual(before);
  });

  part("the second site is promoted, and the first comes back with a fork", async (story) => {
    const second = secondOf(story);
    await story.untilWhole();
    await Promise.all(second.map((host) => host.cutPower()));
    const former = await story.primary();
    await story.sql(former, "INSERT INTO notes VALUES ('lost')", "orders");
    await Promise.all(story.hosts.map((host) => host.cutPower()));
    await Promise.all(second.map((host) => host.boot()));
    await untilEachSays(story, NOTES, "a,b,c", { hosts: second, database: "orders" });
    await story.until("the second site can say what it would lose", async () => {
      return (await second[0].run("guacamole", "site", "promote", "--dry-run")).exitCode === 0;
    });
    expect((await second[0].run("guacamole", "site", "promote")).stderr).toContain(
      page.code("--accept-loss"),
    );
    const said = await page.run("promote", second[0], {
      answers: { [wording("to-accept-that-type", "orders-west")]: "orders-west" },
    });
    expect(said).toContain(wording("this-would-be-lost"));
    expect(await write(story, "d")).toStartWith("10.2.0.");

    await Promise.all(story.hosts.map((host) => host.boot()));
    await untilEachSays(story, NOTES, "a,b,c,d", { database: "orders" });
    const forks = await page.inline("guacamole member forks", former, { fill: { NAME: former.name } });
    expect(forks).toMatch(wordingLike("transactions-in-doubt", /[1-9]\d*/));
  });

  part("after the link is removed, the other site receives nothing", async (story) => {
    await page.inline("guacamole site unlink", story.host("s1"));
    await story.seen("the site receives nothing", ({ site }) => site?.isStreaming === false);
    await Promise.all([...story.hosts, ...secondOf(story)].map((host) => host.cutPower()));
  });

  part("a cluster follows a plain server, and leaves it without a loss", async (story) => {
    const [plain, n1] = await Promise.all([
      story.addHost("plain", "10.1.0.1"),
      story.addHost("n1", "10.3.0.1"),
    ]);
    await createDebiansCluster(plain, [], [page.code("host replication")]);
    await plain.succeed("pg_ctlcluster", "15", "main", "start");
    await story.sql(plain, "CREATE TABLE notes AS SELECT 'a' AS note");
    await page.sql("source-role", plain, "postgres");
    await form(story, "moved", [n1]);
    n1.write("/root/source.password", "a long secret\n");
    await page.run("follow", n1, { fill: { ",10.1.0.2,10.1.0.3": "" } });
    await story.sql(plain, "INSERT INTO notes VALUES ('b')");
    await untilEachSays(story, NOTES, "a,b", { hosts: [n1] });

    await story.sql(plain, "INSERT INTO notes VALUES ('c')");
    await plain.succeed("pg_ctlcluster", "15", "main", "stop");
    expect(await page.run("promote", n1)).toContain(wording("this-site-has-all"));
    await story.sql(n1, "INSERT INTO notes VALUES ('d')");
    expect(await answerOf(n1, NOTES)).toBe("a,b,c,d");
  });
});
