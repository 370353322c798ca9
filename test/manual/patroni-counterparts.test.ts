/** The tables of docs/guide/from-patroni.md, which has no blocks: each command that stands there for one of Patroni's does what that one does. */
import { expect } from "bun:test";
import { describeStory } from "../support/cluster-story.ts";
import { documentAt } from "../support/documents.ts";
import { DebianHosts } from "../support/hosts/debian-hosts.ts";
import { wording } from "../support/wording/wording.ts";
import { inlineCodeOf } from "./runner/blocks.ts";
import {
  answerOf,
  dataInodes,
  expectSound,
  runsPostgres,
  startTimes,
  threeOf,
  untilAllStream,
  untilEachSays,
} from "./runner/looks.ts";
import { ManualHosts } from "./runner/manual-hosts.ts";
import { Page, type Running, succeed } from "./runner/page.ts";

const PAGE = "docs/guide/from-patroni.md";
const typed = new Set<string>();

/** @param more what a reader adds where the table has only the beginning of a command. */
function type(story: ManualHosts, words: string, more = "", how: Running = {}): Promise<string> {
  const command = `guacamole ${words}`;
  typed.add(command);
  return new Page(PAGE).inline(command, story.host("m1"), {
    fill: { [command]: `${command} ${more}` },
    ...how,
  });
}

describeStory(
  "the manual, patroni-counterparts:",
  () => new ManualHosts({ members: 4, shared: ["/backup"] }),
  (part) => {
    part("the commands that show something", async (story) => {
      await story.startCluster();
      await story.startLedger();
      expect(await type(story, "status")).toMatch(/^m1 +primary/m);
      expect(await type(story, "topology show")).toMatch(/m4 +standby +m1/);
      expect(await type(story, "spec show")).toContain("quorum");
      expect(await type(story, "dsn")).toContain("10.0.0.1:5432,10.0.0.2:5432,10.0.0.3:5432,10.0.0.4:5432");
      expect(await type(story, "upgrade show")).toMatch(/^m4 /m);
    });

    part("the commands that change the primary", async (story) => {
      const { m1, m2 } = threeOf(story);
      await type(story, "switchover --at TIME", "", {
        fill: { TIME: new Date(Date.now() + 86_400_000).toISOString() },
      });
      expect(await succeed(m1, "guacamole switchover --list")).toMatch(/\d{4}-\d\d-\d\d/);
      await type(story, "switchover --cancel");
      expect(await succeed(m1, "guacamole switchover --list")).not.toMatch(/\d{4}-\d\d-\d\d/);
      await type(story, "switchover m2");
      expect(await expectSound(story)).toBe(m2);
      await story.untilWhole();
      await succeed(m1, "guacamole switchover m3");
      const m3 = await expectSound(story);

      await type(story, "pause --reason TEXT");
      await m3.cutPower();
      await story.seen("the primary is missed", ({ isWritable }) => !isWritable);
      expect(await answerOf(m2, "SELECT pg_is_in_recovery()")).toBe("t");
      await type(story, "failover m2");
      await type(story, "resume");
      await m3.boot();
      expect(await expectSound(story)).not.toBe(m3);
      expect(await type(story, "history list")).toContain("m3");
      await story.untilWhole();
      if ((await untilAllStream(story)) !== m1) await succeed(m1, "guacamole switchover m1");
    });

    part("the commands that stop, rebuild and reload a member", async (story) => {
      const { m1, m2, m3 } = threeOf(story);
      await type(story, "member stop m2");
      expect(await runsPostgres(m2)).toBe(false);
      await succeed(m1, "guacamole member start m2");
      const inodes = await dataInodes(story, [m3]);
      await type(story, "member reinit m3");
      expect(await dataInodes(story, [m3])).not.toEqual(inodes);
      await succeed(m2, `echo 'geqo_effort = 7' >> ${story.dataDirectory}/postgresql.conf`);
      await type(story, "member reload m2");
      await untilEachSays(story, "SHOW geqo_effort", "7", { hosts: [m2] });
      await expectSound(story);
    });

    part("the commands that change parameters, rules, roles and slots, and restart", async (story) => {
      const { m1 } = threeOf(story);
      const archive = "archive_mode=on archive_command='cp %p /backup/%f' restore_command='cp /backup/%f %p'";
      await type(story, "config set", `work_mem=5MB wal_level=logical ${archive}`);
      await type(story, "restart --pending-only");
      await untilEachSays(story, "SHOW wal_level", "logical");
      const started = await startTimes(story);
      await type(story, "restart");
      expect((await startTimes(story)).filter((time) => started.includes(time))).toEqual([]);
      await type(story, "spec edit", "", { environment: { EDITOR: "sed -i s/5MB/6MB/" } });
      await untilEachSays(story, "SHOW work_mem", "6MB");

      m1.write("/root/pg_hba.conf", "local all ann peer map=staff\nhost all all 10.0.0.0/8 scram-sha-256\n");
      m1.write("/root/pg_ident.conf", "staff root ann\n");
      await type(story, "hba set --file pg_hba.conf --ident pg_ident.conf");
      await type(story, "role set", "ann --login");
      const primary = await expectSound(story);
      expect(await primary.succeed("psql", "-XAtU", "ann", "-d", "postgres", "-c", "SELECT user")).toBe(
        "ann\n",
      );
      await story.sql(primary, "CREATE DATABASE sales");
      await type(story, "slot add", "barman");
      await type(story, "slot add warehouse --database sales");
      const slots = "SELECT slot_name, database FROM pg_replication_slots ORDER BY 1";
      expect(await story.sql(primary, slots)).toBe("barman|\nwarehouse|sales");
      await succeed(m1, "guacamole slot remove warehouse");
      if (primary !== m1) await succeed(m1, "guacamole switchover m1");
    });

    part("the commands that change replication and failovers", async (story) => {
      const { m1, m3 } = threeOf(story);
      const set = async (words: string) => {
        await type(story, `topology set ${words}`, "", {
          answers: { [wording("type-async-to-continue")]: "async" },
        });
        return Bun.YAML.parse(await m1.succeed("guacamole", "spec", "export"));
      };
      expect(await set("--patience 30s")).toMatchObject({ timing: { suspectMs: 30_000 } });
      expect(await set("--on-quorum-loss degrade")).toMatchObject({
        durability: { onQuorumLoss: "degrade" },
      });
      expect(await set("--on-crash restart --restart-max 20s")).toMatchObject({
        failover: { onCrash: "restart", restartMsMax: 20_000 },
      });
      await set("--synchronous-standbys 1");
      expect(await story.sql(m1, "SHOW synchronous_standby_names")).toStartWith("ANY 1 ");
      await set("--upstream m4=m3");
      await untilEachSays(story, "SELECT client_addr FROM pg_stat_replication", "10.0.0.4", { hosts: [m3] });
      await set("--apply-delay m4=4h");
      await untilEachSays(story, "SHOW recovery_min_apply_delay", "4h", { hosts: [story.host("m4")] });
      await set("--durability async");
      await untilEachSays(story, "SHOW synchronous_standby_names", "", { hosts: [m1] });
      expect(await set("--max-lag 16MB")).toMatchObject({ durability: { maxLagBytes: 16 * 2 ** 20 } });

      const commands = inlineCodeOf(documentAt(PAGE)).filter((code) => code.startsWith("guacamole "));
      expect(commands.filter((command) => !typed.has(command))).toEqual([]);
    });
  },
  DebianHosts.refusal(),
);
