/** Planned changes behind real PgBouncers: no client gets an error, and none has to connect again. */

import { expect } from "bun:test";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  through,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { NodeLoad, unnoticed } from "../../support/pooler/pooled-load.ts";

const SWITCHOVERS = Number(process.env["SWITCHOVERS"] ?? 50);

const pids = (life: ClusterLife) => life.cluster.members.map((member) => life.cluster.postmasterPid(member));

describeLife(
  "planned changes through poolers",
  () => makePooledCluster(),
  (part) => {
    part("[pooler] and a mode are all it takes", (life) => bringUpPooled(life));

    part(`${SWITCHOVERS} switchovers`, (life) =>
      unnoticed(life, async () => {
        const before = (await life.now()).reign?.epoch ?? 0;
        for (let done = 0; done < SWITCHOVERS; done += 1) {
          await life.command("switchover", "--yes");
          await life.untilWhole();
        }
        expect((await life.now()).reign?.epoch).toBe(before + SWITCHOVERS);
      }),
    );

    part("a rolling restart, and a restart of the primary in place", (life) =>
      unnoticed(life, async () => {
        const before = pids(life);
        await life.command("restart", "--yes");
        await life.untilWhole();
        expect(pids(life).filter((pid) => before.includes(pid))).toEqual([]);
        const [primary, pid] = [await life.primary(), life.cluster.postmasterPid(await life.primary())];
        await life.command("member", "restart", primary.name, "--yes");
        expect(await life.primary()).toBe(primary);
        expect(life.cluster.postmasterPid(primary)).not.toBe(pid);
      }),
    );

    part("maintenance of the primary's host and of a standby's, and what a reboot runs", (life) =>
      unnoticed(life, async (load) => {
        for (const choose of [() => life.primary(), async () => (await life.standbys())[0]]) {
          const member = await choose();
          if (member === undefined) throw new Error("no standby");
          await life.command("maintenance", "on", member.name, "--yes");
          expect(life.cluster.postmasterPid(member)).toBeNull();
          await load.untilRowsArrive();
          await life.command("maintenance", "off", member.name);
          await life.untilWhole();
        }
        const primary = await life.primary();
        await life.command("switchover", "--if-here");
        expect(await life.primary()).not.toBe(primary);
      }),
    );

    part(
      "a standby's host goes down in good order: readers on the other hosts notice nothing",
      async (life) => {
        await life.untilWhole();
        await untilPooled(life);
        const primary = await life.primary();
        const load = await NodeLoad.start(life, [primary], { readers: 3 });
        const port = await through(life, primary, "SHOW port", { database: `${APP.database}_ro` });
        const standby = life.cluster.members.find(({ postgresPort }) => String(postgresPort) === port.stdout);
        if (standby === undefined || standby === primary)
          throw new Error(`readers are on port ${port.stdout}`);
        standby.process?.kill("SIGTERM");
        await standby.process?.exited;
        await life.cluster.killEverything(standby);
        await load.untilRowsArrive();
        expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
      },
    );
  },
  whyNoPgBouncer(),
);
