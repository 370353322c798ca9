/** A cluster follows one of Patroni's through its changes of primary, and then takes its place. */
import { expect } from "bun:test";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { REWIND_FUNCTIONS } from "../../../src/cluster/site/source-facts.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { SOURCE_PASSWORD } from "../../support/site/following-life.ts";
import { whyNoPatroni } from "../../support/site/patroni-programs.ts";
import { PATRONIS_SLOT, PatroniSource } from "../../support/site/patroni-source.ts";
import { wording } from "../../support/wording/wording.ts";

const CLONES = "supervisor.clone.started";
const SLOT_IS_USED = `SELECT active FROM pg_replication_slots WHERE slot_name = '${PATRONIS_SLOT}'`;

describeStory(
  "a cluster follows Patroni",
  () => new PatroniSource(),
  (part) => {
    part("it follows through a permanent slot, and has none of Patroni's settings", async (life) => {
      const { plain, one } = life;
      await life.bringUpSource();
      plain.sql(
        one,
        `CREATE ROLE guacamole_replicator LOGIN REPLICATION PASSWORD '${SOURCE_PASSWORD}'`,
        `GRANT EXECUTE ON FUNCTION ${REWIND_FUNCTIONS.join()} TO guacamole_replicator`,
      );
      await life.until("Patroni has made the slot", async () => plain.sql(one, SLOT_IS_USED) === "f");
      await life.form();
      const login = ["--password-file", life.passwordFile, "--slot", PATRONIS_SLOT];
      await life.succeed("init", "--follow", `${life.hosts} sslmode=disable`, ...login);
      await life.untilFollows(one, "first");
      expect(plain.sql(one, SLOT_IS_USED)).toBe("t");
      for (const member of life.cluster.members) {
        expect(
          await life.sql(
            member,
            "SELECT current_setting('archive_mode'), current_setting('max_wal_senders')",
          ),
        ).toBe("off|12");
        expect(existsSync(join(member.dataDirectory, "patroni.dynamic.json"))).toBe(false);
      }
      await life.startWritingTo(one, dirname(one.dataDirectory));
    });

    part("it follows a switchover there, and the slot is used again", async (life) => {
      const { plain, one, two } = life;
      await life.switchOver(one, two);
      await life.untilFollows(two, "after the switchover");
      await life.until("the slot is used", async () => plain.sql(two, SLOT_IS_USED) === "t");
      expect(life.counts("supervisor.rewind.started")).toEqual([0, 0, 0]);
    });

    part("a member that misses a change of primary there catches up", async (life) => {
      const { one, two } = life;
      const head = await life.head();
      await life.cluster.killEverything(head);
      await life.switchOver(two, one);
      await life.untilFollows(one, "without the head");
      await life.cluster.start(head);
      await life.untilFollows(one, "with it again");
      expect(life.counts(CLONES)).toEqual([1, 1, 1]);
    });

    part("it takes over from a Patroni that was stopped, and loses nothing", async (life) => {
      await life.untilWritesGoOn();
      await life.stopPatroni(life.two);
      await life.stopPatroni(life.one);
      expect(await life.succeed("site", "promote", "--yes")).toContain(
        wording("is-checkpoint-of-clean-shutdown", ""),
      );
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
      const password = "SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'guacamole_replicator'";
      await life.until(
        "the members' role has no password any more",
        async () => (await life.sql(await life.primary(), password)) === "t",
      );
    });

    part("then it fails over like any cluster", async (life) => {
      const primary = await life.primary();
      await life.cluster.killEverything(primary);
      await life.successorOf(primary);
      await life.untilWritesGoOn();
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.expectNothingLost();
      expect(life.counts(CLONES)).toEqual([1, 1, 1]);
    });
  },
  whyNoPatroni(),
);
