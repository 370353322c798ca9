/** Others hold what members need of a sound primary: locks on catalogs, WAL senders, connections. It stays, and the members get in. */

import { expect } from "bun:test";
import { connect, type Socket } from "node:net";
import type postgres from "postgres";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { openSession } from "../../../src/postgres/local-session.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

function session({ socketDirectory, postgresPort: port }: LocalMember): postgres.Sql {
  return openSession(
    { socketDirectory, port, user: "postgres", database: "postgres" },
    { idleTimeout: 0, settings: { application_name: "test" } },
  );
}

async function warning(life: ClusterLife, code: string): Promise<string> {
  const { warnings } = await life.seen(`there is the warning ${code}`, (seen) =>
    seen.warnings.some((each) => each.code === code),
  );
  return warnings.find((each) => each.code === code)?.text ?? "";
}

/** Logins and sessions that wait for a lock. Autovacuum is none of them: it comes by each minute, and waits for catalogs too. */
async function waitingClients(holder: postgres.Sql): Promise<number> {
  // A transaction goes on seeing the activities that it saw first.
  await holder`SELECT pg_stat_clear_snapshot()`;
  const [row] = await holder`
    SELECT count(*)::int AS n FROM pg_lock_status() AS lock
    WHERE NOT granted AND NOT EXISTS (SELECT FROM pg_stat_get_activity(lock.pid) WHERE backend_type LIKE 'autovacuum %')`;
  return row?.["n"];
}

/** Clients that take all they get on whichever server is primary, and try again each second. @returns what ends them. */
function crowd(life: ClusterLife, count: number, options: string): () => Promise<void> {
  const { members } = life.cluster;
  const hosts = `host=${members.map(({ host }) => host.address).join()} port=${members.map(({ postgresPort }) => postgresPort).join()}`;
  const place = `${hosts} user=capture password=capture dbname=postgres target_session_attrs=primary ${options}`;
  const running = new Set<Bun.Subprocess>();
  let isOver = false;
  const client = async (): Promise<void> => {
    while (!isOver) {
      const psql = Bun.spawn([`${life.binDirectory}/psql`, "-Xq", place], {
        stdin: new Blob(["SELECT \\watch 1\n"]),
        stdout: "ignore",
        stderr: "ignore",
      });
      running.add(psql);
      await psql.exited;
      running.delete(psql);
      await Bun.sleep(1_000);
    }
  };
  const clients = Array.from({ length: count }, client);
  return async () => {
    isOver = true;
    for (const psql of running) psql.kill();
    await Promise.all(clients);
  };
}

/** Connections that never send a startup packet, and come back soon after they are closed. @returns what ends them. */
function storm({ host, postgresPort }: LocalMember, count: number): () => void {
  const open = new Set<Socket>();
  let isOver = false;
  const dial = (): void => {
    if (isOver) return;
    const socket = connect(postgresPort, host.address).resume();
    open.add(socket);
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      open.delete(socket);
      setTimeout(dial, 300);
    });
  };
  for (let made = 0; made < count; made += 1) dial();
  return () => {
    isOver = true;
    for (const socket of open) socket.destroy();
  };
}

describeLife(
  "a primary that others crowd",
  () => makeCluster(3),
  (part) => {
    part(
      "a lock on a catalog is a warning, and the member's logins do not pile up behind it",
      async (life) => {
        await life.bringUp();
        await life.command("topology", "set", "--timing", "lan");
        await life.startWritingSlowly();
        const primary = await life.primary();
        const epoch = (await life.now()).reign?.epoch;
        // One of a database, and one that all share. test/postgres/status/lock-witness.test.ts tries the others.
        for (const catalog of ["pg_class", "pg_authid"]) {
          const holder = session(primary);
          try {
            const [own] = await holder`SELECT pg_backend_pid() AS pid`;
            await holder.unsafe(`BEGIN; LOCK TABLE pg_catalog.${catalog}`);
            expect(await warning(life, "catalog-locked")).toContain(
              `${catalog}${wording("which-process-holds", own?.["pid"])}`,
            );
            const before = await waitingClients(holder);
            // Twice the time after which a server that takes no connection is replaced.
            for (let second = 0; second < 8; second += 1) {
              await Bun.sleep(1_000);
              const answer = await fetch(`https://127.0.0.1:${primary.apiPort}/primary`, {
                tls: { rejectUnauthorized: false },
              });
              expect([catalog, answer.status]).toEqual([catalog, 200]);
            }
            // The one login that waits for all may have come since, and a look waits for a moment.
            expect(await waitingClients(holder)).toBeLessThanOrEqual(before + 2);
          } finally {
            await holder.end({ timeout: 0 });
          }
          await life.seen("nothing is wrong", ({ warnings }) => warnings.length === 0);
          await life.untilWhole();
          expect((await life.now()).reign?.epoch).toBe(epoch);
        }
        await life.untilWritesGoOn();
      },
    );

    part("consumers that take all WAL senders make room for a standby and for a clone", async (life) => {
      const primary = await life.primary();
      const [standby] = (await life.standbys()) as [LocalMember];
      await life.sql(primary, "CREATE ROLE capture LOGIN REPLICATION PASSWORD 'capture'");
      const end = crowd(life, 11, "replication=database");
      try {
        const untilTaken = (count: number) =>
          life.until(`consumers have ${count} senders`, async () => {
            const query = "SELECT count(*) FROM pg_stat_replication WHERE usename = 'capture'";
            return Number(await life.sql(primary, query)) >= count;
          });
        expect(await warning(life, "wal-senders-low")).toContain(wording("of-wal-senders", "10"));
        await life.command("member", "stop", standby.name);
        await untilTaken(9);
        await life.command("member", "start", standby.name);
        await life.untilWhole();
        expect(life.countMemberEvents(primary, "member.room-made")).toBeGreaterThan(0);
        await life.command("member", "reinit", standby.name, "--yes");
        await life.untilWhole();
        expect(await life.primary()).toBe(primary);
      } finally {
        await end();
      }
    });

    part(
      "a former primary rejoins although applications have all connections, and none of them loses its session",
      async (life) => {
        await life.command("config", "set", "max_connections=20");
        await life.command("restart", "--pending-only", "--yes");
        await life.untilWhole();
        const former = await life.primary();
        const clones = life.countEvents(former, "supervisor.clone.started");
        const end = crowd(life, 20, "");
        try {
          // Its WAL goes on where no standby has it.
          const senders = await life.sql(former, "SELECT pid FROM pg_stat_replication");
          for (const pid of senders.split("\n")) process.kill(Number(pid), "SIGSTOP");
          await life.sql(
            former,
            "SET synchronous_commit = local; CREATE TABLE forked AS SELECT generate_series(1, 1000)",
          );
          await life.cluster.killEverything(former);
          const successor = await life.successorOf(former);
          await warning(life, "server-full");
          await life.cluster.start(former);
          await life.untilWhole();
          expect(life.countMemberEvents(successor, "connection")).toBe(0);
          const hasReserve = newestPostgres().major >= 16;
          expect(life.countEvents(former, "supervisor.clone.started")).toBe(hasReserve ? clones : clones + 1);
        } finally {
          await end();
        }
      },
    );

    part("connections that never log in keep no standby from the next primary", async (life) => {
      await life.untilWritesGoOn();
      const former = await life.primary();
      // With max_connections = 20 the postmaster takes fewer than 100 children.
      const ends = (await life.standbys()).map((standby) => storm(standby, 120));
      try {
        await life.seen("both standbys are full", ({ warnings }) => {
          return warnings.filter(({ code }) => code === "server-full").length === 2;
        });
        life.cluster.killPostmaster(former);
        const successor = await life.successorOf(former);
        await life.untilWhole();
        expect(life.countMemberEvents(successor, "stalled-logins")).toBeGreaterThan(0);
      } finally {
        for (const end of ends) end();
      }
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  },
);
