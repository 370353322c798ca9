/** PostgreSQL counts whoever bears a synchronous standby's name: a copied host, and any other program that may replicate. */

import { expect, test } from "bun:test";
import { PrimaryWatch } from "../../../src/agent/failover/primary-watch.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const installation = postgresMajors().at(-1);
const LOOK_EVERY_MS = 200;

test.skipIf(installation === undefined)(
  "two servers that stream with one name are distinguished from one that has reconnected (needs PostgreSQL)",
  async () => {
    if (installation === undefined) throw new Error("there is no PostgreSQL");
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      const standbyOf = async (name: string): Promise<TestServer> => {
        const server = await farm.add(name);
        await farm.installCertificates(server);
        const source = m1.upstream;
        const { clusterId } = m1.settings();
        await server.ask({ kind: "clone", clusterId, epoch: epoch(1), timelines: [], source, replace: null });
        const settings = server.settings({ upstream: source, memberName: "m2" });
        await server.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
        await server.ask({ kind: "start", epoch: epoch(1) });
        await server.isStreaming();
        return server;
      };
      const watch = new PrimaryWatch();
      const look = async () => {
        await Bun.sleep(LOOK_EVERY_MS);
        const seen = await m1.probed("primary");
        return watch.observe(seen, performance.now()).standbys;
      };

      const m2 = await standbyOf("m2");
      await look();
      // Back within a moment: what is left of its last connection is nobody else.
      await m2.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
      for (let looks = 0; looks < 15; looks += 1)
        for (const standby of await look()) expect(standby).not.toHaveProperty("rivals");

      await standbyOf("copy");
      const both = await until("both are seen", async () => {
        const standbys = await look();
        return standbys.every(({ rivals }) => rivals !== undefined) ? standbys : null;
      });
      expect(both.map(({ rivals }) => rivals?.length)).toEqual([2, 2]);
    } finally {
      await farm.remove();
    }
  },
);
