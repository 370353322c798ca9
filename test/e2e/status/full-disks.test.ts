/** guacamole's own disk is full on every host at once, as with logs that grow alike. */
import { chownSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { mountRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";

describeLife(
  "a cluster whose members' own disks are all full",
  () => makeCluster(3),
  (part) => {
    part("says so, fails over without a loss, and is calm again when there is room", async (life) => {
      const { members } = life.cluster;
      const disks = members.map(({ directory }) => {
        const own = join(directory, "member");
        rmSync(own, { recursive: true, force: true });
        const disk = TinyDisk.mount(own, 48);
        const { uid, gid } = statSync(directory);
        chownSync(own, uid, gid);
        return disk;
      });
      try {
        await life.bringUp();
        await life.startWriting();
        for (const disk of disks) disk.fill();
        await life.seen(
          "each disk is a warning",
          ({ warnings }) => warnings.filter(({ code }) => code === "disk-full").length === members.length,
        );
        await life.until("each member lives on its reserve", async () =>
          members.every((member) => life.countMemberEvents(member, "disk.full") > 0),
        );
        await life.command("config", "set", "work_mem=5MB");
        for (const disk of disks) disk.fill();
        const former = await life.primary();
        const [pid] = readFileSync(join(former.dataDirectory, "postmaster.pid"), "utf8").split("\n");
        process.kill(Number(pid), "SIGKILL");
        await life.successorOf(former);
        await life.untilWhole();
        for (const disk of disks) disk.free();
        await life.seen("no warning is left", ({ warnings }) => warnings.length === 0);
        await life.expectNothingLost();
      } finally {
        for (const disk of disks) disk.unmount();
      }
    });
  },
  mountRefusal(),
);
