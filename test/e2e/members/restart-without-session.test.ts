/** A restart is the cure for a server that admits no superuser, so it must not wait for a session. */

import { expect } from "bun:test";
import { REPLICATION_ROLE } from "../../../src/cluster/hba/hba-own.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { openSession } from "../../../src/postgres/local-session.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

function session({ socketDirectory, postgresPort: port }: LocalMember, user: string) {
  return openSession({ socketDirectory, port, user, database: "postgres" }, { idleTimeout: 0, settings: {} });
}

/** Takes all connections as a superuser, also those that guacamole frees when it restarts on that host. */
async function fill(life: ClusterLife, member: LocalMember): Promise<() => Promise<unknown>> {
  const sessions: ReturnType<typeof session>[] = [];
  await life.cluster.killMemberProcess(member);
  await life.until("the server is full", async () => {
    const sql = session(member, "postgres");
    sessions.push(sql);
    const [row] = await sql`
      SELECT count(*) = current_setting('max_connections')::int AS is_full
      FROM pg_stat_activity WHERE backend_type = 'client backend'`;
    return row?.["is_full"] === true;
  });
  await life.cluster.start(member);
  return () => Promise.all(sessions.map((sql) => sql.end({ timeout: 0 })));
}

/** Asks over a replication connection, which every server of this test admits. */
async function limits(life: ClusterLife): Promise<readonly string[]> {
  return Promise.all(
    life.cluster.members.map(async ({ socketDirectory, postgresPort: port }) => {
      const target = { socketDirectory, port, user: REPLICATION_ROLE, database: "postgres" };
      const sql = openSession(target, { idleTimeout: 0, settings: { replication: "true" } });
      const [row] = await sql.unsafe("SHOW max_connections").simple();
      await sql.end();
      return row?.["max_connections"];
    }),
  );
}

async function expectTooEarly(life: ClusterLife, primary: LocalMember): Promise<void> {
  await life.seen("all have a pending restart", ({ members }) =>
    members.every(({ pendingRestart }) => pendingRestart.includes("max_connections")),
  );
  const { exitCode, stdout, stderr } = await life.ask(primary, "member", "restart", primary.name, "--yes");
  expect([exitCode === 0, stdout + stderr]).toEqual([false, expect.stringContaining("would stop replaying")]);
}

describeLife(
  "servers that admit no superuser",
  () => makeCluster(3),
  (part) => {
    part("a full primary gets a higher limit, but not before its standbys", async (life) => {
      await life.bringUp();
      await life.command("config", "set", "max_connections=12", "--restart");
      await life.untilWhole();
      const primary = await life.primary();
      const end = await fill(life, primary);
      try {
        const { warnings } = await life.seen("it is full", (seen) =>
          seen.warnings.some(({ code }) => code === "server-full"),
        );
        expect(warnings.find(({ code }) => code === "server-full")?.hint).toContain("--restart");
        await life.command("config", "set", "max_connections=14");
        await expectTooEarly(life, primary);
        await life.command("config", "set", "max_connections=15", "--restart");
      } finally {
        await end();
      }
      await life.untilWhole();
      expect(await limits(life)).toEqual(["15", "15", "15"]);
    });

    part("a full primary restarts in place for a lower limit", async (life) => {
      const primary = await life.primary();
      const end = await fill(life, primary);
      try {
        await life.command("config", "set", "max_connections=13");
        await life.seen("the primary has a pending restart", ({ members }) =>
          members.every(({ pendingRestart }) => pendingRestart.includes("max_connections")),
        );
        await life.command("restart", "--yes");
      } finally {
        await end();
      }
      await life.untilWhole();
      expect([await life.primary(), await limits(life)]).toEqual([primary, ["13", "13", "13"]]);
    });

    part("with a locked superuser the order holds too, and a reset restarts", async (life) => {
      const primary = await life.primary();
      await life.sql(primary, "ALTER ROLE postgres NOLOGIN");
      await life.seen("it is locked", ({ warnings }) =>
        warnings.some(({ code }) => code === "superuser-locked-out"),
      );
      await life.command("config", "set", "max_connections=20");
      await expectTooEarly(life, primary);
      await life.command("config", "reset", "max_connections", "--restart");
      expect(await limits(life)).toEqual(["100", "100", "100"]);
      await life.command("restart", "--yes");
      await life.command("member", "restart", (await life.primary()).name, "--yes");
    });
  },
);
