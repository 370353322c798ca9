/** What a failover leaves out of its pause keeps every promise. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { hashSettings } from "../../../src/postgres/parameters/render-config.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let m2: TestServer;
    const of = (value: number) => ({ epoch: epoch(value), timelines: [] });
    const untilNotStreaming = (server: TestServer) =>
      server.probed("standby", ({ walReceiver }) => walReceiver?.status !== "streaming");

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      m1 = await farm.addPrimary("m1", { parameters: { archive_mode: "on", archive_command: "true" } });
      await m1.probe.provision(WAIT_MS_MAX);
      m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      await m2.ask({ kind: "clone", clusterId: CLUSTER_ID, ...of(1), source: m1.upstream, replace: null });
      await m2.follow(m1, epoch(1));
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
    });

    afterAll(() => farm.remove());

    test("a planned stop tells that all is sent, and then the standby has the last record", async () => {
      // The postmaster outlives its senders for as long as the archiver stands still.
      const archiver = Number(m1.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'"));
      expect(archiver).toBeGreaterThan(0);
      process.kill(archiver, "SIGSTOP");
      const stopping = m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX, whileAdvancing: true });
      await until("all is sent", async () => m1.events.find(({ kind }) => kind === "sent-all") ?? null);
      expect((await m1.look()).headway?.hasSentAll).toBe(true);
      const { receivedLsn } = await m2.probed("standby");
      process.kill(archiver, "SIGCONT");
      const { dataDirectory } = await stopping;
      expect(dataDirectory.kind === "present" && dataDirectory.checkpointLsn < receivedLsn).toBe(true);
    });

    test("a pledge without a stream ends also a source that needs no key", async () => {
      await untilNotStreaming(m2);
      const source = `host=${m1.upstream.host} port=${m1.upstream.port}`;
      m2.sql(`ALTER SYSTEM SET primary_conninfo = '${source}'`);
      m2.sql("SELECT pg_reload_conf()");
      expect(m2.sql("SHOW primary_conninfo").trim()).toBe(source);
      await m2.ask({ kind: "pledge", epoch: epoch(1) });
      // The postmaster takes a signal before a new connection.
      expect(m2.sql("SHOW primary_conninfo").trim()).toBe("");
    });

    test("the epoch of settings is noted also if their promotion fails", async () => {
      await m1.ask({ kind: "pledge", epoch: epoch(1) });
      const request = { kind: "configure", settings: m1.settings(), ...of(2) } as const;
      const promotes = { needsLease: false };
      expect(await m1.refusal({ ...request, reloads: true, promotes })).toBe("not-running");
      expect(await m1.refusal({ ...request, ...of(1) })).toBe("stale-epoch");
    });

    test("one request configures, reloads and promotes, and its epoch is on disk", async () => {
      const settings = m2.settings({ synchronousStandbyNames: { k: 1, names: ["m3"] } });
      const request = {
        kind: "configure",
        settings,
        reloads: true,
        promotes: { needsLease: false },
      } as const;
      expect(await m2.refusal({ ...request, ...of(1) })).toBe("pledged");
      const promoting = m2.answer({ ...request, ...of(2) });
      // As from a plan that the pledge has overtaken.
      const late = m2.refusal({ kind: "configure", settings: m2.settings({}), ...of(1) });
      expect(await Promise.all([promoting, late])).toMatchObject([{ wentOn: true }, "stale-epoch"]);
      const promises = JSON.parse(readFileSync(m2.paths.promisesFile, "utf8"));
      expect(promises).toMatchObject({ newestEpoch: 2, walEpoch: 2, pledgedEpoch: 1 });
      expect((await m2.probed("primary")).synchronousStandbyNames).toContain("m3");
      await m2.endSupervisor("SIGKILL");
      await m2.supervise();
      expect(m2.sql("SHOW synchronous_standby_names")).toContain("m3");
      expect((await m2.look()).settingsHash).toBe(hashSettings(settings));
    });
  },
);
