/** The servers of a following site restart during an import at its source, and admit no session until somebody ends that transaction. */
import { expect } from "bun:test";
import { describeStory } from "../../support/cluster-story.ts";
import { leaveOpen, MANY_SAVEPOINTS } from "../../support/open-transaction.ts";
import { besideOf, FollowingLife } from "../../support/site/following-life.ts";

const RULES = ["local all all trust", "host all,replication postgres all trust"];

async function rebootDuringImport(life: FollowingLife, note: string): Promise<number> {
  const { plain, one, cluster } = life;
  const backend = await leaveOpen(life, { ...one, socketDirectory: besideOf(one) }, MANY_SAVEPOINTS);
  plain.sql(one, "CHECKPOINT");
  await life.untilFollows(one, note);
  for (const member of cluster.members) await life.sql(member, "CHECKPOINT");
  await Promise.all(cluster.members.map((member) => cluster.killEverything(member)));
  await Promise.all(cluster.members.map((member) => cluster.start(member)));
  await life.until(
    "the head streams",
    async () => plain.sql(one, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") === "1",
  );
  expect(await life.hasNote(await life.head(), note)).toBe(false);
  return backend;
}

describeStory(
  "a site whose servers do not open",
  () => new FollowingLife(),
  (part) => {
    part("goes on following, and opens when the import has ended", async (life) => {
      const { plain, one } = life;
      plain.initdb(one);
      plain.start(one);
      life.setRules(one, RULES);
      plain.sql(one, "CREATE TABLE imported (a int)", "CREATE ROLE guacamole_replicator LOGIN REPLICATION");
      await life.form();
      await life.succeed(
        "init",
        "--follow",
        `host=127.0.0.1 port=${one.postgresPort} user=postgres sslmode=disable`,
      );
      const backend = await rebootDuringImport(life, "before the first reboot");
      plain.sql(one, `SELECT pg_terminate_backend(${backend}, 60000)`, "CHECKPOINT");
      await life.untilFollows(one, "after the import");
    });

    part("is promoted with all that its head has received when the source is lost", async (life) => {
      const { plain, one } = life;
      await rebootDuringImport(life, "before the second reboot");
      plain.sql(one, "INSERT INTO notes VALUES ('last')");
      const lsn = plain.sql(one, "SELECT pg_current_wal_flush_lsn()");
      await life.until(
        "the head has the row",
        async () => plain.sql(one, `SELECT bool_or(flush_lsn >= '${lsn}') FROM pg_stat_replication`) === "t",
      );
      await life.source.cluster.killEverything(one);
      const { token } = JSON.parse(
        (await life.run("site", "promote", "--dry-run", "--output", "json")).stdout,
      );
      await life.succeed("site", "promote", "--accept-loss", token);
      await life.untilWhole();
      expect(await life.hasNote(await life.primary(), "last")).toBe(true);
    });
  },
);
