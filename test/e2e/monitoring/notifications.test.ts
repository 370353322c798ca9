/** Notifications of real members, through a dead leader, a receiver that hangs, and a lost majority. */
import { afterAll, expect } from "bun:test";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { SECRET, SECRET_PATH, WebhookReceiver } from "../../support/monitoring/webhook-receiver.ts";
import { wording } from "../../support/wording/wording.ts";

const receiver = new WebhookReceiver();
afterAll(() => receiver[Symbol.dispose]());

function makeNotifyingCluster(): LocalCluster {
  const cluster = makeCluster(3);
  for (const { directory, configPath } of cluster.members) {
    const file = join(directory, "webhook.secret");
    writeFileSync(file, `${SECRET}\n`);
    appendFileSync(
      configPath,
      `\n[notify]\nwebhook-url = "${receiver.url}"\nwebhook-secret-file = "${file}"\n`,
    );
  }
  return cluster;
}

function untilTold(life: ClusterLife, ...all: readonly string[]): Promise<void> {
  return life.until(`the receiver has ${all.join(", ")}`, async () =>
    all.every((each) => receiver.told.includes(each)),
  );
}

describeLife("three members with a webhook", makeNotifyingCluster, (part) => {
  part("send a test from each host, and say what the receiver answered", async (life) => {
    await life.bringUp("orders");
    await life.startWritingSlowly();
    expect((await life.command("notify", "test")).match(/webhook +accepted +HTTP 204/g)).toHaveLength(3);
    expect(receiver.accepted.find(({ name }) => name === "notifications.test")).toMatchObject({
      hint: expect.any(String),
      link: expect.stringMatching(/^https:.*remedies#/),
    });
    receiver.answer = () => new Response("no such channel", { status: 404 });
    const refused = await life.ask(life.cluster.member("m1"), "notify", "test", "m2");
    expect(refused).toMatchObject({
      exitCode: 5,
      stdout: expect.stringMatching(/m2 .*HTTP 404: no such channel/),
    });
    receiver.answer = null;
  });

  part(
    "fail over while the receiver hangs, and tell it all after leader and sender have died",
    async (life) => {
      const m1 = life.cluster.member("m1");
      expect(await life.primary()).toBe(m1);
      receiver.hang();
      const before = receiver.headers.length;
      await life.command("pause", "--reason", "a drill");
      await life.command("resume", "--reason", "a drill");
      await life.until("m1 waits for the receiver", async () => receiver.headers.length > before);
      const { raft } = await life.seen("there is a leader", (seen) => seen.raft.leader !== null);
      const leader = life.cluster.member(raft.leader ?? "");
      await life.cluster.killMemberProcess(leader);
      await life.seen("another member leads", (seen) => ![null, leader.name].includes(seen.raft.leader));
      await life.cluster.start(leader);
      await life.untilWhole();
      await life.cluster.killEverything(m1);
      const successor = await life.successorOf(m1);
      await life.untilWritesGoOn();
      await life.until("a member has given up an attempt", async () =>
        life.cluster.members.some((member) => life.countMemberEvents(member, "notify.failed") > 0),
      );
      receiver.accepted.length = 0;
      receiver.answer = null;
      await untilTold(life, "warning.begun member-unreachable m1", "warning.begun no-failover");
      expect([...new Set(receiver.told)].filter((each) => !each.startsWith("warning."))).toEqual([
        ...["failover.paused", "failover.resumed", "primary.fenced m1"],
        `primary.promoted ${successor.name}`,
      ]);
      expect(receiver.accepted[0]?.id).toBe(receiver.headers[before]?.get("webhook-id") ?? "");
      expect(await life.command("events")).toContain(wording("member-cannot-be-reached", "m1"));
    },
  );

  part("tell of a lost majority, and of the end of each warning", async (life) => {
    const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
    await life.cluster.killMemberProcess(m2);
    await untilTold(life, "warning.begun majority-lost m3");
    await Promise.all([m1, m2].map((member) => life.cluster.start(member)));
    await untilTold(
      life,
      "warning.ended majority-lost m3",
      "warning.ended member-unreachable m1",
      "warning.ended no-failover",
    );
    await life.expectNothingLost();
  });

  part("write neither URL nor secret anywhere", async (life) => {
    const logs = life.cluster.members.map(({ logPath }) => readFileSync(logPath, "utf8"));
    const all = [
      ...logs,
      await life.command("events"),
      JSON.stringify([await life.now(), receiver.accepted]),
    ].join();
    expect(all).toContain("notify.failed");
    for (const secret of [SECRET.slice(6), SECRET_PATH]) expect(all).not.toContain(secret);
  });
});
