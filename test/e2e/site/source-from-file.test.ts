/** A cluster follows the plain server that its spec file names, with no typed command. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describeStory } from "../../support/cluster-story.ts";
import { besideOf, FollowingLife, SOURCE_PASSWORD } from "../../support/site/following-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

describeStory(
  "a cluster whose spec file names a source",
  () => new FollowingLife(),
  (part) => {
    part("waits for that server, and then follows it", async (life) => {
      const { plain, one, cluster } = life;
      const [member] = cluster.members;
      if (member === undefined) throw new Error("there is no member");
      const specFile = join(member.directory, "spec.yaml");
      const source = `host=127.0.0.1 port=${one.postgresPort} sslmode=disable`;
      writeFileSync(
        specFile,
        `follow: { source: "${source}", password: { file: ${life.passwordFile} }, slot: kept }\n`,
      );
      const section = `members = ["127.0.0.1:${member.apiPort}"]\nsize = 1\nsecret = "only-for-this-one-member"\nspec-file = "${specFile}"`;
      const config = `init = "auto"\n${readFileSync(member.configPath, "utf8")}\n[cluster]\n${section}\n`;
      writeFileSync(member.configPath, config, { mode: 0o600 });
      await cluster.start(member);
      await life.until("status says what it waits for", async () =>
        regex`line 1: ${wording("source-cannot-be-followed")}`.test(
          (await life.run("status")).stdout.replaceAll(/\s+/g, " "),
        ),
      );

      plain.initdb(one);
      const beside = besideOf(one);
      const options = `-h 127.0.0.1 -p ${one.postgresPort} -k ${beside}`;
      plain.run(
        "pg_ctl",
        "-D",
        one.dataDirectory,
        "-w",
        "-l",
        join(beside, "plain.log"),
        "-o",
        options,
        "start",
      );
      life.setRules(one, [
        "local all postgres trust",
        "host all postgres all trust",
        "host replication,postgres guacamole_replicator all scram-sha-256",
      ]);
      plain.sql(
        one,
        "SELECT pg_create_physical_replication_slot('kept', true)",
        `CREATE ROLE guacamole_replicator LOGIN REPLICATION PASSWORD '${SOURCE_PASSWORD}'`,
        `GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),
          pg_read_binary_file(text, bigint, bigint, boolean), pg_ls_waldir() TO guacamole_replicator`,
      );
      await life.untilFollows(one, "first");
      await life.until(
        "it streams through the slot",
        async () => plain.sql(one, "SELECT active FROM pg_replication_slots") === "t",
      );
    });
  },
);
