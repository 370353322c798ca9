/** A cluster that follows a plain server is restarted, stopped, cloned and changed like any other, and backs up after its promotion. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import { archiveOf, makeOwned } from "../../support/backup/backup-tools.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { replaceMachine } from "../../support/hosts/new-machine.ts";
import { FollowingLife } from "../../support/site/following-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const onEach = (life: FollowingLife, text: string) =>
  Promise.all(life.cluster.members.map((member) => life.sql(member, text)));

async function operations(life: FollowingLife, wanted: string): Promise<readonly OperationDocument[]> {
  const { stdout } = await life.run("operation", "list", "--output", "json");
  return (JSON.parse(stdout) as OperationDocument[]).filter(({ kind }) => kind === wanted);
}

const sendersOf = (life: FollowingLife) =>
  life.plain.sql(life.one, "SELECT count(*) FROM pg_stat_replication");

async function begin(life: FollowingLife): Promise<void> {
  const { plain, one, cluster } = life;
  plain.initdb(one);
  plain.write(one, "postgresql.conf", "wal_log_hints = on", "wal_keep_size = 256MB");
  writeFileSync(
    join(one.dataDirectory, "pg_hba.conf"),
    "local all all trust\nhost all,replication all 127.0.0.1/32 trust\n",
  );
  plain.start(one);
  plain.sql(one, "CREATE ROLE guacamole_replicator LOGIN REPLICATION");
  const key = `backup-dir = "${makeOwned(join(cluster.root, "backups"))}"\n`;
  for (const { configPath } of cluster.members)
    writeFileSync(configPath, readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${key}`));
  await life.form();
  await life.succeed(
    "init",
    "--follow",
    `host=127.0.0.1 port=${one.postgresPort} user=postgres sslmode=disable`,
  );
  await life.untilFollows(one, "first");
}

describeStory(
  "a cluster that follows is operated",
  () => new FollowingLife(),
  (part) => {
    part("parameters come into force by a rolling restart, the head last", async (life) => {
      await begin(life);
      const archive = makeOwned(archiveOf(life));
      await life.succeed(
        ...["config", "set", "max_connections=150", "archive_mode=on"],
        `archive_command=test ! -f ${archive}/%f && cp %p ${archive}/%f`,
        `restore_command=cp ${archive}/%f %p`,
      );
      await life.seen("a restart is pending", ({ members }) =>
        members.every(({ pendingRestart }) => pendingRestart.length > 0),
      );
      const head = await life.head();
      await life.succeed("restart", "--pending-only", "--yes");
      expect(await onEach(life, "SHOW max_connections")).toEqual(["150", "150", "150"]);
      const started = (await onEach(life, "SELECT extract(epoch FROM pg_postmaster_start_time())")).map(
        Number,
      );
      expect(life.cluster.members[started.indexOf(Math.max(...started))]?.name).toBe(head.name);
      await life.untilFollows(life.one, "restarted");
    });

    part("so they do while the source is away", async (life) => {
      life.plain.stop(life.one);
      await life.succeed("config", "set", "max_connections=200", "--restart");
      expect(await onEach(life, "SHOW max_connections")).toEqual(["200", "200", "200"]);
      life.plain.start(life.one);
      await life.untilFollows(life.one, "with the source again");
    });

    part("the head goes into maintenance, and the last member is not stopped", async (life) => {
      const head = await life.head();
      const [other = "", last = ""] = life.cluster.members
        .filter((each) => each !== head)
        .map(({ name }) => name);
      await life.succeed("maintenance", "on", head.name, "--yes");
      await life.succeed("member", "stop", other, "--yes");
      expect((await life.run("member", "stop", last, "--yes")).stderr).toContain(
        wording("last-member-that-can-stream"),
      );
      await life.succeed("member", "restart", last, "--yes");
      await life.succeed("member", "start", other);
      await life.succeed("maintenance", "off", head.name);
      await life.untilFollows(life.one, "started again");
    });

    part("the Raft leader leaves a host that goes into maintenance", async (life) => {
      const { leader } = (await life.seen("there is a leader", ({ raft }) => raft.leader !== null)).raft;
      await life.succeed("maintenance", "on", leader ?? "", "--yes");
      expect((await life.now()).raft.leader).not.toBe(leader);
      await life.succeed("maintenance", "off", leader ?? "");
      await life.untilFollows(life.one, "under another leader");
    });

    part("the head is cloned anew from another member, and a host is replaced", async (life) => {
      const former = await life.head();
      await life.succeed("member", "reinit", former.name, "--yes");
      await life.untilFollows(life.one, "cloned");
      const head = await life.head();
      expect([head === former, life.countEvents(former, "supervisor.clone.started")]).toEqual([false, 2]);
      await replaceMachine(life, head, former);
      await life.untilFollows(life.one, "replaced");
      await life.seen(
        "the old one is gone",
        ({ members, runningOperations }) => members.length === 3 && runningOperations.length === 0,
      );
    });

    part("its CA is replaced", async (life) => {
      expect(await life.succeed("certificates", "rotate-authority")).toContain(
        wording("cluster-certificate-authority-has-been-replaced"),
      );
      await life.untilFollows(life.one, "under another CA");
      await life.until("one member streams from the source", async () => sendersOf(life) === "1");
    });

    part("what needs a primary is refused, and nothing is archived or scheduled", async (life) => {
      await life.succeed("backup", "set", "--full", "0 0 29 2 *", "--keep", "1d");
      life.plain.sql(life.one, "SELECT pg_switch_wal()");
      await life.untilFollows(life.one, "in another file");
      for (const words of [
        ["switchover", "--yes"],
        ["slot", "add", "nightly"],
        ["backup", "rehearse"],
      ])
        expect((await life.run(...words)).stderr).toMatch(
          new RegExp(regex`${wording("follows-one-elsewhere")}.*guacamole site promote`, "s"),
        );
      expect([readdirSync(archiveOf(life)), await operations(life, "backup")]).toEqual([[], []]);
    });

    part("a backup on request needs no primary", async (life) => {
      await life.succeed("backup", "create");
      expect(await operations(life, "backup")).toMatchObject([{ status: "succeeded" }]);
    });

    part("the head is removed", async (life) => {
      const head = await life.head();
      const asked = life.cluster.members.find((each) => each !== head) ?? head;
      expect(await life.ask(asked, "member", "remove", head.name, "--yes")).toMatchObject({ exitCode: 0 });
      await life.cluster.killEverything(head);
      await life.untilFollows(life.one, "with two members");
    });

    part("after its promotion it archives, and makes a backup that restores", async (life) => {
      life.plain.stop(life.one);
      await life.succeed("site", "promote", "--yes");
      const statuses = async () => (await operations(life, "backup")).map(({ status }) => status);
      await life.until(
        "another backup has ended",
        async () => (await statuses()).filter((each) => each !== "running").length === 2,
      );
      expect(await statuses()).toEqual(["succeeded", "succeeded"]);
      await life.until("the first restore test, which starts automatically, has ended", async () =>
        (await operations(life, "rehearsal")).some(({ status }) => status !== "running"),
      );
      await life.succeed("backup", "rehearse");
      await life.until("the new timeline is archived", async () =>
        readdirSync(archiveOf(life)).includes("00000002.history"),
      );
      await life.untilNoWarning(/archive|overdue|failed/);
    });
  },
);
