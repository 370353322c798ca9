/** What people set, and who else replicates: a primary and its standby are seen as they are, and go on. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { PrimaryWatch } from "../../../src/agent/failover/primary-watch.ts";
import { defined } from "../../../src/base/assert.ts";
import { isReceivingFrom } from "../../../src/cluster/observation.ts";
import { Probe } from "../../../src/postgres/probe.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const hasIpv6 = existsSync("/proc/net/if_inet6") && / lo$/m.test(readFileSync("/proc/net/if_inet6", "utf8"));
const ISOLATION = "default_transaction_isolation";

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let m2: TestServer;

    const configure = (server: TestServer, settings: Parameters<TestServer["settings"]>[0]) =>
      server.ask({
        kind: "configure",
        epoch: epoch(1),
        timelines: [],
        settings: server.settings(settings),
      });

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      const listenAddresses = hasIpv6 ? "127.0.0.1,::1" : "127.0.0.1";
      [m1, m2] = await Promise.all([farm.addPrimary("m1", { listenAddresses }), farm.add("m2")]);
      await m1.probe.provision(WAIT_MS_MAX);
      await farm.installCertificates(m2);
      const source = m1.upstream;
      await m2.ask({
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(1),
        timelines: [],
        source,
        replace: null,
      });
      await m2.follow(m1, epoch(1));
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
    });

    afterAll(() => farm.remove());

    const PLACES = ["ROLE postgres", "DATABASE postgres", "its configuration"];
    test.each(PLACES)(
      "a standby that refuses serializable sessions answers its member (%s)",
      async (place) => {
        const set = async (value: string | null) => {
          if (place === "its configuration") {
            const parameters: Record<string, string> = value === null ? {} : { [ISOLATION]: value };
            await configure(m2, { upstream: m1.upstream, parameters });
            await m2.ask({ kind: "reload" });
          } else {
            const what = value === null ? `RESET ${ISOLATION}` : `SET ${ISOLATION} = ${value}`;
            expect(m1.sql(`ALTER ${place} ${what}`)).toBe("");
          }
          await until(`sessions begin as ${value ?? "ever"}`, async () => {
            const isRefused = m2
              .sql("SELECT count(*) FROM pg_class")
              .includes("cannot use serializable mode");
            return isRefused === (value !== null) ? true : null;
          });
        };
        await set("serializable");
        const { socketDirectory, port } = m2;
        const fresh = new Probe({ socketDirectory, port, clock: realClock });
        try {
          const streaming = { kind: "standby", walReceiver: { status: "streaming" } };
          expect(await fresh.readStatus(WAIT_MS_MAX)).toMatchObject(streaming);
          expect(await m2.probe.readStatus(WAIT_MS_MAX)).toMatchObject(streaming);
          const question = { isPrimary: false, withParameters: true };
          expect(await fresh.check(question, WAIT_MS_MAX)).toMatchObject({
            connection: "works",
            entry: null,
          });
          const { settings } = await fresh.settings([ISOLATION], WAIT_MS_MAX);
          expect(settings.map(({ name }) => name)).toContain(ISOLATION);
        } finally {
          await fresh.close();
          await set(null);
        }
      },
    );

    test.skipIf(!hasIpv6)(
      `a standby that follows an IPv6 address is seen to receive from that address${hasIpv6 ? "" : " (this kernel has no IPv6)"}`,
      async () => {
        await configure(m2, { upstream: { host: "::1", port: m1.port } });
        await m2.ask({ kind: "reload" });
        const standby = await m2.probed("standby", (seen) => isReceivingFrom(seen, `[::1]:${m1.port}`));
        expect(isReceivingFrom(standby, `127.0.0.1:${m1.port}`)).toBe(false);
        await m2.follow(m1, epoch(1));
        await m2.ask({ kind: "reload" });
        await m2.probed("standby", (seen) => isReceivingFrom(seen, `127.0.0.1:${m1.port}`));
      },
    );

    test("a backup tool with a standby's name is told apart from it", async () => {
      const target = join(dirname(m1.paths.dataDirectory), "received");
      m1.runAsOwner(["mkdir", target]);
      const place = `host=${m1.socketDirectory} port=${m1.port} user=postgres application_name=M2`;
      const command = [join(m1.binDirectory, "pg_receivewal"), "--no-loop", "-D", target, "-d", place];
      const tool = m1.spawnAsOwner(command);
      const watch = new PrimaryWatch();
      const both = await until(
        "both are seen",
        async () => {
          const { standbys } = watch.observe(await m1.probed("primary"), performance.now());
          return standbys.length === 2 ? standbys : null;
        },
        tool.output,
      );
      for (const { rivals } of both) expect(rivals).toEqual(["this host as postgres"]);
      const { pid } = defined(
        both.find(({ name }) => name === "M2"),
        "the tool streams",
      );
      m1.sql(`SELECT pg_terminate_backend(${pid})`);
      await m1.probed("primary", ({ standbys }) => standbys.length === 1);
      tool.end();
    });

    test("commits that wait are told from each other, although their statements are not tracked", async () => {
      expect(m1.sql("CREATE TABLE t (a int)")).toBe("");
      await configure(m1, { synchronousStandbyNames: { k: 1, names: ["nobody"] } });
      await m1.ask({ kind: "reload" });
      await m1.probed("primary", ({ synchronousStandbyNames }) => synchronousStandbyNames.includes("nobody"));
      const waiting = [1, 2].map((a) =>
        m1.sqlInBackground(`SET track_activities = off; INSERT INTO t VALUES (${a})`),
      );
      // PostgreSQL reads a session's transaction id before its wait event, so the first probe that sees a
      // wait may lack the id.
      await m1.probed("primary", (seen) => seen.waitingCommits.length === 2);
      const { waitingCommits } = await m1.probed("primary");
      expect(new Set(waitingCommits).size).toBe(2);
      expect((await m1.probed("primary")).waitingCommits.toSorted()).toEqual(waitingCommits.toSorted());
      await configure(m1, {});
      await m1.ask({ kind: "reload" });
      expect(await Promise.all(waiting)).toEqual(["", ""]);
    });

    test("what a restore has left in the files stops neither a standby nor its promotion", async () => {
      for (const left of ["recovery_target_time = '2020-01-01'", "restore_command = 'false'"])
        expect(m2.sql(`ALTER SYSTEM SET ${left}`)).toBe("");
      await m2.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
      await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      await m2.ask({ kind: "pledge", epoch: epoch(1) });
      await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
      await m2.probed("primary");
      expect(m2.sql("SELECT count(*) FROM t")).toBe("2");
    });
  },
);
