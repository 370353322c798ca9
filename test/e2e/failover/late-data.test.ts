/** The only copy of acknowledged commits comes late: on a volume that is not mounted yet, or on a primary that was told to hand over. */

import { expect } from "bun:test";
import { chownSync, mkdirSync, renameSync, statSync } from "node:fs";
import { dirname } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

const EXIT_FAILED = 5;

/** The standby receives nothing from here on. @returns the process that is held up. */
async function stall(life: ClusterLife, standby: LocalMember): Promise<number> {
  const pid = Number(await life.sql(standby, "SELECT pid FROM pg_stat_wal_receiver"));
  expect(pid).toBeGreaterThan(0);
  process.kill(pid, "SIGSTOP");
  return pid;
}

/** Leaves an empty directory in the place of the data and the supervisor's files. @returns puts them back over it. */
function unmount({ dataDirectory }: LocalMember): () => void {
  const place = dirname(dataDirectory);
  const { uid, gid } = statSync(place);
  renameSync(place, `${place}.volume`);
  mkdirSync(place);
  chownSync(place, uid, gid);
  return () => {
    renameSync(place, `${place}.covered`);
    renameSync(`${place}.volume`, place);
  };
}

describeLife(
  "a standby that alone has acknowledged the last commits",
  () => makeCluster(3),
  (part) => {
    part("becomes primary when its volume is mounted after guacamole has started", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      const [late, behind] = (await life.standbys()) as [LocalMember, LocalMember];
      // The paused leader keeps the cohort as it is, whatever it sees of hosts that go one after another.
      await life.command("pause", "--reason", "power cut");
      await stall(life, behind);
      expect(await life.sql(primary, "CREATE TABLE ledger AS SELECT generate_series(1, 100)")).toBe("");
      for (const member of life.cluster.members) life.cluster.freezeEverything(member);
      await Promise.all(life.cluster.members.map((member) => life.cluster.killEverything(member)));

      const mount = unmount(late);
      await Promise.all([late, behind].map((member) => life.cluster.start(member)));
      await life.until(
        "failovers are resumed",
        async () => (await life.ask(behind, "resume")).exitCode === 0,
      );
      await life.until("the failover waits", async () =>
        (await life.ask(behind, "explain", "--output", "json")).stdout.includes("waiting-for-pledges"),
      );
      await life.until(
        "the supervisor without data runs",
        async () => life.countEvents(late, "supervisor.listening") > 0,
      );
      mount();

      expect(await life.successorOf(primary)).toBe(late);
      expect(await life.sql(late, "SELECT count(*) FROM ledger")).toBe("100");
    });
  },
);

describeLife(
  "a switchover with async durability",
  () => makeCluster(2),
  (part) => {
    part("is undone if the target has not received everything, and loses nothing", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      const [target] = (await life.standbys()) as [LocalMember];
      await life.command("topology", "set", "--durability", "async", "--max-lag", "16MB", "--yes");
      await life.until("it acknowledges alone", async () => {
        const { reign } = await life.now();
        return reign?.cohort.k === 0 && (await life.sql(primary, "SHOW synchronous_standby_names")) === "";
      });
      const receiver = await stall(life, target);
      // More than the sockets between the two hold.
      await life.sql(primary, "CREATE TABLE batch AS SELECT generate_series(1, 200000)");
      const switchover = life.ask(primary, "switchover", target.name);
      const postmaster = life.cluster.postmasterPid(primary);
      await life.until(
        "the primary has stopped",
        async () => life.cluster.postmasterPid(primary) !== postmaster,
      );
      process.kill(receiver, "SIGCONT");

      expect((await switchover).exitCode).toBe(EXIT_FAILED);
      await life.untilWhole();
      expect(await life.primary()).toBe(primary);
      expect(await life.sql(primary, "SELECT count(*) FROM batch")).toBe("200000");
    });
  },
);
