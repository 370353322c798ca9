/**
 * "Move the API to port 8008" of docs/reference/adoption.md, a variant of the guide's migration. This Patroni is set up by Debian's own
 * script: PostgreSQL's configuration is in /etc/postgresql, the service is `patroni@15-main`, and replication is asynchronous.
 */
import { expect } from "bun:test";
import { formCluster, planOf, startApplication, TAKE_IT_OVER } from "../runner/former-servers.ts";
import { dataInodes, expectSound, startTimes, threeOf, untilAllStream } from "../runner/looks.ts";
import { describeManual, tokenIn } from "../runner/manual-hosts.ts";
import { addKeys, Page, succeed } from "../runner/page.ts";
import {
  BALANCER,
  changeFile,
  check,
  configureBesidePatroni,
  HAPROXY_FILE,
  holdSession,
  startPatroni,
  untilChecked,
} from "../runner/patroni.ts";

const page = new Page("docs/guide/migrating.md", "docs/reference/adoption.md");
const FILE = "/etc/patroni/15-main.yml";

describeManual(import.meta.path, { data: "/var/lib/postgresql/15/main" }, (part) => {
  part("guacamole answers health checks at 8007 beside Patroni", async (story) => {
    const { m1, m2 } = threeOf(story);
    await startPatroni(story, async (host, etcd) => {
      host.write("/etc/patroni/dcs.yml", `etcd3:\n  host: ${etcd}\n`);
      await succeed(
        host,
        `pg_createconfig_patroni --hostip=${host.address} --network=10.0.0.0/8 --port=5432 15 main`,
      );
      changeFile(host, FILE, (text) =>
        text.replace(/^#( +- host +all +all +10\.0)/m, "$1").replace("loop_wait: 10", "loop_wait: 2"),
      );
      await host.succeed("systemctl", "enable", "--now", "patroni@15-main");
    });
    await untilAllStream(story);
    await startApplication(story, m1, BALANCER);

    configureBesidePatroni(story);
    for (const host of story.hosts) addKeys(host, `[api]\n${page.code("health-listen = ")}`);
    await story.installGuacamole();
    await formCluster(story);
    expect(await page.run("plan-beside-patroni", m1)).toContain("patroni@15-main.service");
    expect((await planOf(story)).obstacles).toEqual(Array(6).fill(expect.stringContaining("patroni")));
    expect(await check(m1, "/primary")).toBe("patroni 200");
    expect(await check(m1, "/primary", 8007)).toBe("guacamole 200");
    expect(await check(m2, "/primary", 8007)).toBe("guacamole 503");
  });

  part("HAProxy moves to 8007, and the servers are taken over as they are", async (story) => {
    const { m1 } = threeOf(story);
    const app = story.host("app");
    const inodes = await dataInodes(story);
    const session = await holdSession(story);
    await page.inline("export PATRONICTL_CONFIG_FILE", m1, { fill: { "/etc/patroni/config.yml": FILE } });
    await page.run("pause-patroni", m1);
    changeFile(app, HAPROXY_FILE, (text) => text.replaceAll("port 8008", "port 8007"));
    await page.inline("systemctl reload haproxy", app);
    await page.run("stop-patroni", story.hosts, { fill: { patroni: "patroni@15-main" } });
    await untilChecked(story, m1);
    await page.run("adopt-from-patroni", m1, TAKE_IT_OVER);
    // PostgreSQL's own farewell: a session that HAProxy ends gets none.
    expect((await session.ended).output).toContain("terminating connection due to administrator command");
    expect(await expectSound(story)).toBe(m1);
    expect(await dataInodes(story)).toEqual(inodes);
    expect(await story.sql(m1, "SHOW synchronous_standby_names")).toStartWith("ANY 1 ");
  });

  part("the API moves to 8008, and no session ends", async (story) => {
    const { m1 } = threeOf(story);
    const started = await startTimes(story);
    await page.inline("guacamole topology set --lease", m1);
    await untilChecked(story, m1);
    const session = await holdSession(story);
    for (const host of story.hosts) {
      page.configure("api-at-8008", host, { fill: { "10.0.0.1": host.address } });
      await page.inline("systemctl restart guacamole", host);
      await story.untilWhole();
    }
    await untilChecked(story, m1);
    expect(await expectSound(story)).toBe(m1);
    expect(await startTimes(story)).toEqual(started);
    const before = session.output;
    await story.until("the session goes on", async () => session.output !== before);
    expect(session.output).not.toContain("connection");

    const token = tokenIn(await succeed(m1, "guacamole token create ann --scope viewer"));
    const app = story.host("app");
    app.write("/root/ca.crt", await m1.succeed("guacamole", "certificates", "ca"));
    for (const host of story.hosts) {
      const url = `https://${host.address}:8008/v1/cluster`;
      const answer = await app.succeed(
        "curl",
        "-fsS",
        "--cacert",
        "/root/ca.crt",
        "-H",
        `Authorization: Bearer ${token}`,
        url,
      );
      expect(JSON.parse(answer)).toMatchObject({
        members: story.hosts.map(({ address }) => ({ apiAddress: `${address}:8008` })),
      });
      expect(await host.succeed("ss", "-Hltn", "sport", "8018")).toBe("");
    }
  });

  part("HAProxy follows a switchover, and Patroni stays away after a reboot", async (story) => {
    const { m1, m2 } = threeOf(story);
    await succeed(m1, "guacamole switchover m2");
    await m1.reboot();
    expect(await expectSound(story)).toBe(m2);
    expect(await check(m1, "/replica", 8007)).toBe("guacamole 200");
  });
});
