/** A physical slot gives up its horizon, and nothing else. */

import { expect, test } from "bun:test";
import { join } from "node:path";
import { releaseSlotXmin } from "../../../src/postgres/replication/release-horizon.ts";
import { readIdAges } from "../../../src/postgres/status/id-ages.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until, untilTrue } from "../../support/until.ts";

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: on a former primary whose slots are all taken, a slot loses its horizon and keeps its WAL",
  async (major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const server = await farm.add("m1");
      await server.endSupervisor("SIGTERM");
      const { socketDirectory, port } = server;
      const data = server.paths.dataDirectory;
      const copy = `${data}.copy`;
      const run = (program: string, directory: string, ...args: readonly string[]) =>
        server.runAsOwner([join(server.binDirectory, program), "-D", directory, ...args]);
      const start = (directory: string, settings: string) =>
        run(
          "pg_ctl",
          directory,
          "start",
          "-l",
          `${directory}.log`,
          "-o",
          `-c listen_addresses= -c fsync=off ${settings}`,
        );
      const own = `-p ${port} -k ${socketDirectory} -c wal_level=logical -c max_replication_slots=2`;
      const [place, home] = [
        { socketDirectory, port, clock: realClock },
        { database: "postgres", major },
      ];
      const ages = () => readIdAges(place, home);
      run("initdb", data, "--no-sync", "--username=postgres", "--auth=trust");
      start(data, own);
      const source = ["-h", socketDirectory, "-p", String(port), "-U", "postgres"];
      run("pg_basebackup", copy, ...source, "-C", "-S", "report", "-c", "fast", "-N", "-R");
      start(
        copy,
        `-p ${port + 1} -k ${socketDirectory} -c hot_standby_feedback=on -c wal_receiver_status_interval=1`,
      );
      try {
        await untilTrue(
          "the standby reports",
          () => server.sql("SELECT xmin IS NULL FROM pg_replication_slots") === "f",
        );
        expect((await ages()).holdingSlots).toMatchObject([{ name: "report", isActive: true }]);
        await expect(releaseSlotXmin(place, home, "report")).rejects.toThrow("is active");
      } finally {
        run("pg_ctl", copy, "stop", "-m", "immediate");
      }
      server.sql("SELECT txid_current()");
      server.sql("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')");
      const { changedRows } = await ages();
      server.sql("CREATE TABLE queue AS SELECT generate_series(1, 100); DELETE FROM queue");
      await until("the rows are counted", async () =>
        (await ages()).changedRows >= changedRows + 100 ? true : null,
      );
      server.sql("SELECT pg_switch_wal()");
      run("pg_ctl", data, "stop");
      server.runAsOwner(["touch", join(data, "standby.signal")]);
      start(data, own);

      const kept = () =>
        server.sql(
          "SELECT slot_name, restart_lsn, CASE slot_name WHEN 'feed' THEN catalog_xmin END FROM pg_replication_slots ORDER BY 1",
        );
      const before = kept();
      expect(await ages()).toMatchObject({
        holder: { kind: "slot", name: "report", xid: expect.stringMatching(/^\d+$/) },
        holdingSlots: [
          { name: "report", restartLsn: expect.any(Number), isActive: false, holdsCatalogs: false },
        ],
      });
      await releaseSlotXmin(place, home, "report");
      expect(await ages()).toMatchObject({ holder: { kind: "slot", name: "feed" }, holdingSlots: [] });
      expect(kept()).toBe(before);
      run("pg_ctl", data, "stop", "-m", "immediate");
    } finally {
      await farm.remove();
    }
  },
);
