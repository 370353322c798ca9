/** Standbys that end at each start are cloned for damaged data, and never for a fault of their host. */

import { expect } from "bun:test";
import { renameSync, truncateSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";

const CLONES = "supervisor.clone.started";
const LOG_SETTINGS = "SELECT current_setting('lc_messages'), current_setting('log_destination')";
const ENDS = "supervisor.postmaster.exited";

describeLife(
  "standbys that end at each start",
  () => makeCluster(3),
  (part) => {
    part("keep their data while a directory is missing, and commits go on when it is back", async (life) => {
      await life.bringUp();
      // With these settings PostgreSQL says nothing that guacamole could read.
      await life.command("config", "set", "lc_messages=C.UTF-8", "log_destination=");
      await life.startWriting();
      const standbys = await life.standbys();
      const counts = (event: string) => standbys.map((each) => life.countEvents(each, event));
      const [clones, ends] = [counts(CLONES), counts(ENDS)];
      const move = (from: string, to: string) => {
        for (const { dataDirectory } of standbys)
          renameSync(join(dataDirectory, from), join(dataDirectory, to));
      };
      move("pg_twophase", "away");
      for (const standby of standbys) life.cluster.killPostmaster(standby);
      await life.until("each has failed a dozen times", async () =>
        counts(ENDS).every((count, index) => count > (ends[index] ?? 0) + 12),
      );
      const { warnings } = await life.seen("both are named", (seen) =>
        standbys.every(({ name }) =>
          seen.warnings.some(({ code, text }) => code === "start-refused" && text.startsWith(name)),
        ),
      );
      expect(warnings.find(({ code }) => code === "start-refused")?.text).toContain("pg_twophase");
      move("away", "pg_twophase");
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
      for (const standby of standbys)
        await life.until(
          "it has the operator's settings again",
          async () => (await life.sql(standby, LOG_SETTINGS)) === "C.UTF-8|",
        );
      expect(counts(CLONES)).toEqual(clones);
    });

    part("are cloned if PostgreSQL names damaged data", async (life) => {
      const [standby] = (await life.standbys()) as [LocalMember];
      const clones = life.countEvents(standby, CLONES);
      await life.command("member", "stop", standby.name);
      truncateSync(join(standby.dataDirectory, "pg_logical", "replorigin_checkpoint"), 2);
      const started = life.ask(standby, "member", "start", standby.name);
      await life.until("it is cloned", async () => life.countEvents(standby, CLONES) > clones);
      await started;
      await life.untilWhole();
      await life.expectNothingLost();
    });
  },
);
