/** All poolers share one budget of connections, with PostgreSQL's default of 100. */

import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { PoolerDocument } from "../../../src/api/pooler/pooler-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { INI_FILE } from "../../../src/postgres/pooler/render-pooler.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  conninfoOf,
  makePooledCluster,
  through,
} from "../../support/pooler/pooled-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const ROLES = ["web", "jobs", "report"] as const;

const shown = async (life: ClusterLife): Promise<PoolerDocument> =>
  JSON.parse(await life.command("pooler", "show", "--output", "json"));

async function heldBy(life: ClusterLife, ...roles: readonly string[]): Promise<number> {
  const count = `SELECT count(*) FROM pg_stat_activity WHERE usename = ANY ('{${roles}}')`;
  return Number(await life.sql(await life.primary(), count));
}

/** Thirty clients whose transactions never let a server connection rest. @returns a function that ends them, and gives their errors. */
function keepBusy(life: ClusterLife, member: LocalMember, user: string): () => Promise<string> {
  const command = [join(life.binDirectory, "pgbench"), "-n", "--client=30", "--time=3600", "--file=-"];
  const child = Bun.spawn([...command, conninfoOf(member, { user })], {
    env: bareEnvironment(),
    stdio: [Buffer.from("SELECT pg_sleep(0.2)"), "ignore", "pipe"],
  });
  return () => {
    child.kill();
    return child.stderr.text();
  };
}

async function openSessions(member: LocalMember, count: number, database?: string) {
  const sessions = Array.from({ length: count }, () => new OpenSession(member, database));
  const answers = await Promise.all(sessions.map((session) => session.ask("SELECT 1")));
  return { sessions, errors: answers.filter((answer) => answer !== "1") };
}

describeLife(
  "the poolers' budget of connections",
  () => makePooledCluster(),
  (part) => {
    part(
      "Q19: sessions of one host get the whole budget, and more wait their turn while direct clients get in",
      async (life) => {
        await bringUpPooled(life);
        const primary = await life.primary();
        for (const role of ROLES)
          await life.sql(primary, `CREATE ROLE ${role} LOGIN PASSWORD '${APP.password}'`);
        await life.command("pooler", "set", "--mode", "session", "--yes");
        await life.until("the budget is shown", async () => (await shown(life)).budget?.connections === 78);
        const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
        const started = await openSessions(m1, 60);
        expect(started.errors).toEqual([]);
        const readers = await openSessions(m1, 25, `${APP.database}_ro`);
        expect(readers.errors).toEqual([]);
        const more = openSessions(m2, 25);
        await life.until("the budget is used up", async () => (await heldBy(life, APP.user)) >= 78);
        const last = through(life, m1, "SELECT 1");
        await life.until("status warns", async () =>
          (await life.ask(primary, "status")).stdout.includes(wording("for-poolers-budget", "waiting")),
        );
        // Two hosts may both take the last place.
        expect(await heldBy(life, APP.user)).toBeWithin(78, 80);
        expect((await shown(life)).budget).toMatchObject({ connections: 78, reserve: 10 });
        const direct = { user: "report", more: `host=${primary.host.address} port=${primary.postgresPort}` };
        for (const login of [direct, { user: "report" }])
          expect((await through(life, m1, "SELECT 1", login)).stdout).toBe("1");
        expect(started.sessions.filter(({ hasEnded }) => hasEnded)).toEqual([]);
        await Promise.all(started.sessions.splice(0, 10).map((session) => session.end()));
        const { sessions, errors } = await more;
        expect([errors, (await last).stdout]).toEqual([[], "1"]);
        await Promise.all(sessions.map((session) => session.end()));
        const client = Bun.spawn(
          [join(life.binDirectory, "psql"), "-Xc", "SELECT pg_sleep(3600)", conninfoOf(m1)],
          {
            env: bareEnvironment(),
            stdio: ["ignore", "ignore", "pipe"],
          },
        );
        const sleeps = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        await life.until("a query runs", async () => (await life.sql(primary, sleeps)) === "1");
        client.kill("SIGINT");
        await life.until(
          "a cancel passes the large pool",
          async () => (await life.sql(primary, sleeps)) === "0",
        );
        expect(await client.stderr.text()).toContain("due to user request");
        await Promise.all([...started.sessions, ...readers.sessions].map((session) => session.end()));
      },
    );

    part("Q19: readers that fill their standby take nothing from writers", async (life) => {
      await life.command("pooler", "set", "--reserve", "70");
      const [m1, writersAreDone] = [life.cluster.member("m1"), Promise.withResolvers<void>()];
      const ini = join(statePaths(m1.dataDirectory).poolerDirectory, INI_FILE);
      await life.until("readers have the budget of 18", async () =>
        readFileSync(ini, "utf8").includes("pool_size='18'"),
      );
      // Idle connections from before would serve readers beyond that.
      await life.command("pooler", "reconnect");
      const readers = Array.from({ length: 25 }, () => new OpenSession(m1, `${APP.database}_ro`));
      const answers = readers.map(async (reader) => {
        const answer = await reader.ask("SELECT 1");
        await writersAreDone.promise;
        await reader.end();
        return answer;
      });
      await life.until("readers wait", async () =>
        (await shown(life)).hosts.some(({ waiting }) => waiting === 25 - 18),
      );
      const writers = await openSessions(m1, 10);
      expect(writers.errors).toEqual([]);
      await Promise.all(writers.sessions.map((session) => session.end()));
      writersAreDone.resolve();
      expect(await Promise.all(answers)).toEqual(readers.map(() => "1"));
    });

    part(
      "readers' sessions leave a standby that is promoted, so that writers get its connections",
      async (life) => {
        const m1 = life.cluster.member("m1");
        const readers = await openSessions(m1, 18, `${APP.database}_ro`);
        const standby = (await shown(life)).hosts.find(({ member }) => member === m1.name)?.standby;
        await life.command("switchover", standby ?? "", "--yes");
        await life.until("they have ended", async () => readers.sessions.every(({ hasEnded }) => hasEnded));
        const writers = await openSessions(m1, 10);
        expect(writers.errors).toEqual([]);
        await Promise.all([...readers.sessions, ...writers.sessions].map((session) => session.end()));
        await life.untilWhole();
      },
    );

    part("idle connections of roles that have left make room", async (life) => {
      const primary = await life.primary();
      const tenants = Array.from({ length: 40 }, (_, at) => `tenant${at}`);
      await life.sql(
        primary,
        tenants.map((role) => `CREATE ROLE ${role} LOGIN PASSWORD '${APP.password}'`).join("; "),
      );
      const m1 = life.cluster.member("m1");
      const worker = await openSessions(m1, 1);
      for (const user of tenants) {
        expect((await through(life, m1, "SELECT 1", { user })).stdout).toBe("1");
        // A process outlives its connection for a moment.
        expect(await heldBy(life, ...tenants)).toBeLessThanOrEqual(18 + 2);
      }
      await Promise.all(worker.sessions.map((session) => session.end()));
    });

    part(
      "Q19: busy transaction pools make room for another and for sessions, also through a switchover, and no client gets an error",
      async (life) => {
        await life.command("pooler", "set", "--mode", "transaction", "--yes");
        await life.command("pooler", "set", "--role", APP.user, "--mode", "session", "--yes");
        await life.command("pooler", "set", "--reserve", "52");
        const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
        const stops = [keepBusy(life, m1, "web"), keepBusy(life, m1, "jobs")];
        await life.until(
          "two pools use the budget of 36",
          async () => (await heldBy(life, "web", "jobs")) >= 34,
        );
        stops.push(keepBusy(life, m2, "report"));
        const isShared = async () =>
          (await heldBy(life, "report")) >= 11 && (await heldBy(life, ...ROLES)) <= 36;
        await life.until("the third has its share", isShared);
        await life.command("switchover", "--yes");
        await life.until("they share the next primary", isShared);
        const { sessions, errors } = await openSessions(life.cluster.member("m3"), 24);
        expect(errors).toEqual([]);
        const readers = await openSessions(life.cluster.member("m3"), 24, `${APP.database}_ro`);
        expect(readers.errors).toEqual([]);
        await Promise.all(readers.sessions.map((session) => session.end()));
        await life.until(
          "all are within the budget",
          async () => (await heldBy(life, APP.user, ...ROLES)) <= 36,
        );
        expect(await Promise.all(stops.map((stop) => stop()))).toEqual(["", "", ""]);
        await Promise.all(sessions.map((session) => session.end()));
      },
    );

    part("a supervisor that is killed leaves no limit behind", async (life) => {
      const primary = await life.primary();
      const member = life.cluster.member(primary.name === "m3" ? "m2" : "m3");
      const supervisor = life.cluster.supervisorPid(member);
      await life.cluster.killMemberProcess(member);
      process.kill(supervisor ?? Number.NaN, "SIGKILL");
      const { sessions, errors } = await openSessions(member, 25);
      expect(errors).toEqual([]);
      await Promise.all(sessions.map((session) => session.end()));
      await life.cluster.start(member);
    });
  },
  whyNoPgBouncer(),
);
