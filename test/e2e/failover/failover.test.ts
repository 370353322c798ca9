/** The two stories that everything else is for, on every PostgreSQL that is here. */

import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { RUNTIME_SIZES_ENV } from "../../../src/system/runtime-sizes.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

for (const installation of postgresMajors()) {
  describeLife(
    `three members with PostgreSQL ${installation.major}`,
    () => makeCluster(3, installation),
    (part) => {
      part("are formed, joined and initialized, and all stream", async (life) => {
        await life.form();
        const before = await life.now();
        expect(before.isInitialized).toBe(false);
        expect(before.members.map(({ name, state }) => `${name} ${state}`)).toHaveLength(3);
        expect(life.cluster.members.map((member) => life.cluster.postmasterPid(member))).toEqual([
          null,
          null,
          null,
        ]);

        await life.cluster.initialize();
        const seen = await life.untilWhole();
        expect(seen.raft.voters).toEqual(["m1", "m2", "m3"]);
        expect(seen.reign).toMatchObject({ primary: "m1", epoch: 1 });
        expect(seen.members.map(({ role }) => role)).toEqual(["primary", "standby", "standby"]);
        expect(new Set(seen.members.map(({ timeline }) => timeline)).size).toBe(1);
        // Of our runtime's settings PostgreSQL inherits only the sizes, which its archive_command needs.
        for (const member of life.cluster.members) {
          const environment = readFileSync(`/proc/${life.cluster.postmasterPid(member)}/environ`, "utf8");
          expect(
            environment.split("\0").filter((line) => /^(BUN_(JSC|GC|IDLE)|MIMALLOC)_/.test(line)),
          ).toEqual(Object.entries(RUNTIME_SIZES_ENV).map(([name, value]) => `${name}=${value}`));
        }
        await life.startWriting();
      });

      part(
        "lose nothing when the primary's postmaster crashes: another takes over, and the old primary rejoins",
        async (life) => {
          const primary = await life.primary();
          const postmaster = life.cluster.postmasterPid(primary);
          life.cluster.killPostmaster(primary);
          const successor = await life.successorOf(primary);
          expect(successor).not.toBe(primary);
          await life.untilWritesGoOn();
          const seen = await life.untilWhole();
          expect(seen).toMatchObject({ failoverCount: 1, switchoverCount: 0, reign: { epoch: 2 } });
          expect(seen.members.find(({ name }) => name === primary.name)).toMatchObject({
            role: "standby",
            state: "streaming",
          });
          expect(life.cluster.postmasterPid(primary)).not.toBe(postmaster);
          await life.expectNothingLost();
        },
      );

      part(
        "lose nothing when a whole member dies: another takes over, and the old one rejoins after a restart",
        async (life) => {
          const primary = await life.primary();
          await life.cluster.killEverything(primary);
          await life.successorOf(primary);
          await life.untilWritesGoOn();
          await life.cluster.start(primary);
          const seen = await life.untilWhole();
          expect(seen).toMatchObject({ failoverCount: 2, reign: { epoch: 3 } });
          expect(seen.members.find(({ name }) => name === primary.name)).toMatchObject({
            role: "standby",
            state: "streaming",
          });
          await life.expectNothingLost();
        },
      );
    },
  );
}
