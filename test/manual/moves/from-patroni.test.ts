/** "Migrate from Patroni" of docs/guide/migrating.md, while an application writes through HAProxy. */
import { expect } from "bun:test";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { regex, verbatim, wording } from "../../support/wording/wording.ts";
import { formCluster, planOf, startApplication, TAKE_IT_OVER } from "../runner/former-servers.ts";
import {
  dataInodes,
  expectSound,
  failOver,
  startTimes,
  threeOf,
  untilAllStream,
  untilEachSays,
} from "../runner/looks.ts";
import { describeManual, type ManualHosts } from "../runner/manual-hosts.ts";
import { Page, succeed } from "../runner/page.ts";
import {
  BALANCER,
  changeFile,
  check,
  configureBesidePatroni,
  holdSession,
  PASSWORD,
  PATRONI_FILE,
  startPatroni,
  untilChecked,
  usualFile,
} from "../runner/patroni.ts";

const page = new Page("docs/guide/migrating.md", "docs/reference/adoption.md");
const DYNAMIC = { synchronous_mode: true, failsafe_mode: true, slots: { barman: { type: "physical" } } };

const untilAnswers = (story: ManualHosts, host: DebianHost, path: string, answer: string) =>
  story.until(
    `${host.name} answers ${path} with: ${answer}`,
    async () => (await check(host, path)) === answer,
  );

describeManual(import.meta.path, { data: "/var/lib/postgresql/15/main" }, (part) => {
  part("Patroni has port 8008, and guacamole with its defaults says what to do", async (story) => {
    const { m1, m3 } = threeOf(story);
    await startPatroni(story, async (host, etcd) => {
      const tags = host === m3 ? { nofailover: true, noloadbalance: true } : { dc: "ams" };
      host.write(PATRONI_FILE, usualFile(host, etcd, DYNAMIC, tags));
      await host.succeed("systemctl", "start", "patroni");
    });
    await story.startGuacamole([m1], page.text("data-dir"));
    await story.until("guacamole has said it", async () =>
      regex`${wording("if-it-is-patroni")}.*8018.*health-listen`.test(
        await m1.succeed("journalctl", "--unit=guacamole"),
      ),
    );
    await m1.succeed("systemctl", "stop", "guacamole");
  });

  part("the plan is made while Patroni goes on, and nothing is touched", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    configureBesidePatroni(story);
    await story.installGuacamole([m2, m3]);
    await m1.succeed("systemctl", "start", "guacamole");
    await formCluster(story);
    await page.inline("export PATRONICTL_CONFIG_FILE", m1);
    expect(await page.run("plan-beside-patroni", m1, { exitCode: 3 })).toMatch(
      verbatim(/local all postgres peer.*patroni\.yml/s),
    );
    for (const host of story.hosts)
      changeFile(host, PATRONI_FILE, (text) => text.replace('"pg_hba":[', '$&"local all postgres peer",'));
    await page.inline("patronictl reload", m1, { fill: { CLUSTER: "orders" }, answers: { "[y/N]:": "y" } });
    await untilAllStream(story);
    await startApplication(story, m1, BALANCER);
    const started = await startTimes(story);

    expect(await page.run("plan-beside-patroni", m1)).not.toContain(PASSWORD);
    const plan = await planOf(story);
    expect(JSON.stringify(plan)).not.toContain(PASSWORD);
    expect(plan.kept).toContainEqual({ name: "max_connections", value: "150" });
    const taken = wording("standby-is-taken-over");
    expect(plan.others.join()).toMatch(regex`${taken}.*${taken}`);
    expect(plan.obstacles).toEqual(Array(6).fill(expect.stringContaining("patroni")));
    expect(plan.warnings.join()).toMatch(
      regex`${wording("durability-is", "quorum")}.*degrade.*${wording("commits-wait-for-no-standby")}`,
    );
    expect(plan.warnings.join()).toContain("failsafe_mode");
    const chosen = await planOf(story, "async");
    expect(chosen.warnings.join()).toMatch(
      regex`${wording("durability-is", "async")}.*${wording("your-choice")}.${wording("until-now", "quorum")}`,
    );
    expect(await page.run("adopt-from-patroni", m1, { exitCode: 3 })).toContain("patronictl pause");
    expect(await startTimes(story)).toEqual(started);
  });

  part("a Patroni that only restarts keeps its port", async (story) => {
    const { m3 } = threeOf(story);
    await m3.succeed("systemctl", "stop", "patroni");
    await story.until("the member has seen that Patroni is gone", async () => {
      const { obstacles } = await planOf(story);
      const manages = regex`patroni.*${wording("still-manages-postgresql-on", "m3")}`;
      const runs = regex`${wording("cluster-on", "m3")}.*${wording("former-service-runs", "patroni")}`;
      return !obstacles.some((text) => manages.test(text) || runs.test(text));
    });
    await m3.succeed("systemctl", "start", "patroni");
    await untilAnswers(story, m3, "/health", "patroni 200");
    expect(await m3.succeed("journalctl", "--unit=guacamole")).not.toContain("member.health-port.opened");
    await expectSound(story);
  });

  part("Patroni gets its port and its servers back before step 5", async (story) => {
    const { m1 } = threeOf(story);
    const started = await startTimes(story);
    await page.run("pause-patroni", m1);
    await page.run("stop-patroni", story.hosts);
    for (const host of story.hosts) await untilAnswers(story, host, "/health", "guacamole 200");
    await page.run("back-to-patroni", story.hosts);
    for (const host of story.hosts) await untilAnswers(story, host, "/health", "patroni 200");
    await page.inline("patronictl resume", m1);
    await untilAnswers(story, m1, "/primary", "patroni 200");
    expect(await expectSound(story)).toBe(m1);
    expect(await startTimes(story)).toEqual(started);
    for (const host of story.hosts) await host.succeed("systemctl", "enable", "--now", "guacamole");
  });

  part(
    "the servers are taken over as they are, and HAProxy ends no session before the restart",
    async (story) => {
      const { m1, m2, m3 } = threeOf(story);
      const inodes = await dataInodes(story);
      await untilChecked(story, m1);
      const session = await holdSession(story);
      await page.run("pause-patroni", m1);
      await page.run("stop-patroni", story.hosts);
      await untilChecked(story, m1);
      expect(await check(m1, "/primary")).toBe("guacamole 200");
      expect(await check(m2, "/primary")).toBe("guacamole 503");
      expect(await check(m2, "/replica?tag_dc=ams")).toBe("guacamole 200");
      expect(await check(m3, "/replica")).toBe("guacamole 503");
      expect((await planOf(story)).changes).toContainEqual(
        expect.objectContaining({ member: "m3", subject: "tags", after: "no-failover, no-load-balance" }),
      );
      const status = (await m1.run("guacamole", "status")).stdout;
      expect(status).not.toContain("guacamole init");
      expect(status).toContain("'guacamole adopt m1");

      await page.run("adopt-from-patroni", m1, TAKE_IT_OVER);
      // PostgreSQL's own farewell: a session that HAProxy ends gets none.
      expect((await session.ended).output).toContain("terminating connection due to administrator command");
      expect(await expectSound(story)).toBe(m1);
      expect(await dataInodes(story)).toEqual(inodes);
      await untilEachSays(story, "SHOW work_mem", "7MB");
    },
  );

  part(
    "the cluster has Patroni's durability and tags, also after a restart of the members",
    async (story) => {
      const { m1, m2, m3 } = threeOf(story);
      await story.host("app").succeed("systemctl", "disable", "--now", "etcd");
      const { durability } = JSON.parse(
        await m1.succeed("guacamole", "topology", "show", "--output", "json"),
      );
      expect(durability).toMatchObject({ mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" });
      for (const host of [m2, m3]) {
        await host.succeed("systemctl", "restart", "guacamole");
        await story.untilWhole();
      }
      await untilAnswers(story, m2, "/replica?tag_dc=ams", "guacamole 200");
      expect(await check(m2, "/replica?tag_dc=fra")).toBe("guacamole 503");
      expect(await check(m3, "/replica")).toBe("guacamole 503");
    },
  );

  part("a failover passes the member with nofailover over, and keeps the permanent slot", async (story) => {
    const { m1, m2 } = threeOf(story);
    // Without its tag it would be the first choice.
    await succeed(m1, "guacamole member set m3 --failover-priority 100");
    expect(await failOver(story)).toBe(m2);
    const slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'barman'";
    await untilEachSays(story, slots, "1", { hosts: [m2] });
    await m1.boot();
    expect(await expectSound(story)).toBe(m2);
    expect((await m1.run("systemctl", "is-active", "patroni")).stdout).toBe("inactive\n");
  });
});
