/** A primary and its standby let their members into no database: what the members know of them all the same. */

import { expect, test } from "bun:test";
import { LSN_ZERO } from "../../src/base/lsn.ts";
import { Probe } from "../../src/postgres/probe.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { until } from "../support/until.ts";

/** As a member does that was started just now. */
async function lookAnew({ socketDirectory, port }: TestServer) {
  const probe = new Probe({ socketDirectory, port, clock: realClock });
  try {
    const look = await probe.readStatus(WAIT_MS_MAX);
    if (look.kind !== "closed" || look.outside === null) throw new Error(`it is ${JSON.stringify(look)}`);
    return look.outside;
  } finally {
    await probe.close();
  }
}

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d without a way in still tells its role, timeline and position",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      const m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      const { clusterId } = m1.settings();
      const source = m1.upstream;
      await m2.ask({ kind: "clone", clusterId, epoch: epoch(1), timelines: [], source, replace: null });
      await m2.follow(m1, epoch(1));
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
      const { timeline, systemIdentifier } = await m1.probed("primary");

      expect(m1.sql("UPDATE pg_database SET datallowconn = false")).toBe("");
      const common = { systemIdentifier, timeline };
      const primary = await lookAnew(m1);
      expect(primary).toMatchObject({ ...common, isStandby: false });
      const standby = await until("the standby has what the primary has", async () => {
        const seen = await lookAnew(m2).catch(() => null);
        return seen !== null && seen.lsn >= primary.lsn ? seen : null;
      });
      expect(standby).toMatchObject({ ...common, isStandby: true });

      const report = await m2.ask({ kind: "look", isStarting: true });
      const upstream = `${source.host}:${source.port}`;
      expect(report.postmaster?.walReceiver).toEqual({ upstream, status: "streaming" });
      await m2.ask({ kind: "pledge", epoch: epoch(1) });
      await until("the walreceiver has ended, and replay with it", async () => {
        const seen = await m2.ask({ kind: "look", isStarting: true });
        return seen.postmaster?.walReceiver === null && seen.replay?.isWaiting === true ? seen : null;
      });
      const { walEnd } = await m2.ask({ kind: "look", isStarting: true, endFrom: LSN_ZERO });
      expect(walEnd).toEqual({ timeline, lsn: (await lookAnew(m2)).lsn });
    } finally {
      await farm.remove();
    }
  },
);
