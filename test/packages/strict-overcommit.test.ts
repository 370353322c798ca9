/** A member on a small host that is tuned and hardened as PostgreSQL's manual, Pigsty and autobase advise, under a real kernel. */
import { expect } from "bun:test";
import { describeStory } from "../support/cluster-story.ts";
import { whyNoGuest } from "../support/guest/guest-root.ts";
import { StrictCluster } from "../support/guest/strict-cluster.ts";

/** As the manual says. The default of 50 gives a limit of 1 GB, which leaves no room for a command beside the servers. */
const OVERCOMMIT_RATIO = 80;
const STANDBYS = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'";

describeStory(
  "a member with 2 GB, no swap and strict overcommit",
  () => new StrictCluster(),
  (part) => {
    part("joins a cluster and clones its data", async (story) => {
      story.boot();
      await story.run(`mount -o remount,hidepid=2 /proc
        mount -t tmpfs -o noexec tmpfs /tmp
        echo always >/sys/kernel/mm/transparent_hugepage/enabled
        kilobytes Committed_AS >/run/charged-at-boot
        for n in 1 2 3; do configure $n; done
        start 2; start 3; g 2 form --name small; join_cluster 3
        g 2 init
        g 2 member set m3 --failover no
        g 2 backup set --archive-dir /srv/wal
        g 2 restart --allow-stall --yes
        sql 2 'CREATE TABLE kept AS SELECT generate_series(1, 1000) AS id'`);
      await story.run(`others=$(($(kilobytes Committed_AS) - $(cat /run/charged-at-boot)))
        sysctl vm.overcommit_ratio=${OVERCOMMIT_RATIO}
        sysctl vm.overcommit_kbytes=$(($(kilobytes CommitLimit) + others)) vm.overcommit_memory=2
        start 1; join_cluster 1
        until_true 2 "SELECT (${STANDBYS}) = 2"
        until g 1 status | grep 'm1 .*streaming'; do sleep 2; done
        grep Commit /proc/meminfo`);
      expect(await story.run("kilobytes SwapTotal")).toBe("0");
      expect(Number(await story.run("kilobytes MemTotal"))).toBeLessThan(2 * 1024 * 1024);
    });

    part("takes a backup", async (story) => {
      await story.run("g 1 backup create --member m1");
      expect(await story.run("ls /srv/base")).toContain("-m1");
    });

    part("becomes the primary in a failover, with all rows, and archives its WAL", async (story) => {
      await story.run(`sql 2 'INSERT INTO kept VALUES (0)'
        cut_power 2
        until_true 1 'SELECT NOT pg_is_in_recovery()'
        until sql 1 'INSERT INTO kept VALUES (-1)'; do sleep 1; done`);
      expect(await story.run("sql 1 'SELECT count(DISTINCT id) FROM kept'")).toBe("1002");
      const segment = await story.run("sql 1 'SELECT pg_walfile_name(pg_switch_wal())'");
      await story.run(`until_true 1 "SELECT last_archived_wal >= '${segment}' FROM pg_stat_archiver"`);
      expect(await story.run("ls /srv/wal")).toContain(segment);
    });

    part("starts again with huge pages, and without transparent ones", async (story) => {
      await story.run(`cut_power 1
        echo never >/sys/kernel/mm/transparent_hugepage/enabled
        sysctl vm.nr_hugepages=80
        start 1
        until_true 1 'SELECT NOT pg_is_in_recovery()'`);
      expect(await story.run("sql 1 'SHOW huge_pages_status'")).toBe("on");
    });

    part("is charged less than 512 MB for each process, and none has run out of memory", async (story) => {
      const charges = (await story.run("charges 1")).split("\n").map((line) => line.split(" "));
      expect(charges.map(([command]) => command)).toEqual(expect.arrayContaining(["run", "supervise"]));
      expect(charges.filter(([, megabytes]) => !(Number(megabytes) < 512))).toEqual([]);
      const logs = await story.run("cat /srv/m1/log /srv/m1/data.guacamole/*.log");
      expect(logs).not.toMatch(/out of memory|Cannot allocate|ENOMEM|Bun has crashed|archive command/i);
    });
  },
  whyNoGuest(),
);
