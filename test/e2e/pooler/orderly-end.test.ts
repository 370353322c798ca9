/** `guacamole shutdown` on real servers with poolers. Most runs have an hour, so a wait in vain fails the test. */
import { expect } from "bun:test";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, socketOf } from "../../support/cluster-life.ts";
import { asContainer } from "../../support/pooler/as-container.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  through,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { verbatim, wording } from "../../support/wording/wording.ts";

const shutdown = ({ configPath }: LocalMember, ...more: readonly string[]) =>
  guacamole("shutdown", "--config", configPath, "--seconds", "3600", ...more);
const direct = (member: LocalMember) => new OpenSession({ ...member, poolerPort: member.postgresPort });

function controlState(life: ClusterLife, { dataDirectory }: LocalMember): string | undefined {
  const { stdout } = Bun.spawnSync([join(life.binDirectory, "pg_controldata"), dataDirectory], { env: {} });
  return /cluster state: +(.*)/.exec(stdout.toString())?.[1];
}

async function poolerCheck(member: LocalMember): Promise<number> {
  return (await fetch("http://localhost/pooler?drain=404", { unix: socketOf(member) })).status;
}

/** @returns what commits, and tells whether it is still the same session. */
async function begin(session: OpenSession, statement: string): Promise<() => Promise<void>> {
  const pid = await session.begin();
  expect(await session.ask(statement)).not.toContain("Error");
  return async () => {
    expect([await session.ask("SELECT pg_backend_pid()"), await session.ask("COMMIT")]).toEqual([
      `${pid}`,
      "",
    ]);
  };
}

async function idle(session: OpenSession): Promise<OpenSession> {
  expect(await session.ask("SELECT 1")).toBe("1");
  return session;
}

/** Until it has said so once more than before. */
function untilNoted(life: ClusterLife, member: LocalMember, note: string): Promise<void> {
  const before = life.countEvents(member, note);
  return life.until(`${member.name} says: ${note}`, async () => life.countEvents(member, note) > before);
}

/** Short transactions, one after the other, until one cannot begin. @returns the errors of those that had begun. */
async function keepWriting(session: OpenSession, seconds: number): Promise<readonly string[]> {
  while (!session.hasEnded && (await session.ask("BEGIN")) === "") {
    const answers = [
      await session.ask(`INSERT INTO rows SELECT 'busy' FROM pg_sleep(${seconds})`),
      await session.ask("COMMIT"),
    ];
    if (answers.join("") !== "") return answers;
    await Bun.sleep(50);
  }
  return [];
}

async function comeBack(life: ClusterLife, member: LocalMember): Promise<void> {
  expect(await shutdown(member, "--cancel")).toMatchObject({ exitCode: 0 });
  await life.until("it runs", async () => life.cluster.postmasterPid(member) !== null);
  await life.untilWhole();
  await untilPooled(life);
}

async function roles(life: ClusterLife): Promise<readonly [LocalMember, LocalMember, LocalMember]> {
  const [first, second] = await life.standbys();
  if (first === undefined || second === undefined) throw new Error("there are two standbys");
  return [await life.primary(), first, second];
}

const count = async (life: ClusterLife, text: string) =>
  life.sql(await life.primary(), `SELECT count(*) FROM rows WHERE text = '${text}'`, APP.database);

describeLife(
  "the orderly end of a host",
  () => makePooledCluster(),
  (part) => {
    part("three members with poolers", async (life) => {
      await bringUpPooled(life);
      expect(await through(life, await life.primary(), "CREATE TABLE rows (text text)")).toMatchObject({
        exitCode: 0,
      });
    });

    part(
      "a primary lets its transactions end while others write, hands over, and stays down",
      async (life) => {
        const [primary, other] = await roles(life);
        const before = await life.now();
        const sessions = [direct(primary), new OpenSession(primary), new OpenSession(other)];
        const commits = await Promise.all(
          sessions.map((each) => begin(each, "INSERT INTO rows VALUES ('long')")),
        );
        const idlers = await Promise.all([direct(primary), new OpenSession(primary)].map(idle));
        const writers = [direct(primary), direct(primary), direct(primary)];
        const written = Promise.all(writers.map((each) => keepWriting(each, 0.5)));
        const waits = untilNoted(
          life,
          primary,
          wording("orderly-end-waiting-for", wording("running-transactions")),
        );
        const ended = shutdown(primary);
        await waits;
        await life.until("its pooler is withdrawn", async () => (await poolerCheck(primary)) === 404);
        expect(await through(life, primary, "INSERT INTO rows VALUES ('late')")).toMatchObject({
          exitCode: 0,
        });
        for (const commit of commits) await commit();
        expect(await ended).toMatchObject({ exitCode: 0 });
        expect((await written).flat()).toEqual([]);
        await life.successorOf(primary);
        expect(await count(life, "long")).toBe("3");
        expect(await life.now()).toMatchObject({
          switchoverCount: before.switchoverCount + 1,
          failoverCount: before.failoverCount,
        });

        await life.cluster.killMemberProcess(primary);
        await life.cluster.start(primary);
        await life.until("status says why", async () =>
          (await life.ask(primary, "status")).stdout.includes("guacamole shutdown --cancel"),
        );
        expect(controlState(life, primary)).toBe("shut down");
        expect(await life.ask(other, "switchover", primary.name, "--yes")).toMatchObject({
          stderr: expect.stringContaining(wording("shuts-down")),
        });
        expect([life.cluster.postmasterPid(primary), life.cluster.poolerPid(primary)]).toEqual([null, null]);
        await Promise.all([...sessions, ...idlers, ...writers].map((each) => each.end()));
        await comeBack(life, primary);
      },
    );

    part("a standby whose member hangs lets its readers and its pooler's sessions finish", async (life) => {
      await life.command("pooler", "set", "--mode", "session", "--yes");
      const [, standby] = await roles(life);
      const [writer, reader] = [new OpenSession(standby), direct(standby)];
      const commit = await begin(writer, "INSERT INTO rows VALUES ('through')");
      const endReading = await begin(reader, "SELECT count(*) FROM rows");
      const idlers = await Promise.all([new OpenSession(standby), direct(standby)].map(idle));
      standby.process?.kill("SIGSTOP");
      const drains = untilNoted(
        life,
        standby,
        wording("orderly-end-waiting-for", wording("pooler-transactions")),
      );
      const ended = shutdown(standby);
      await drains;
      await life.until(
        "its port is closed",
        async () => (await through(life, standby, "SELECT")).exitCode !== 0,
      );
      const waits = untilNoted(
        life,
        standby,
        wording("orderly-end-waiting-for", wording("orderly-end-running-transactions")),
      );
      await commit();
      await waits;
      await endReading();
      expect(await ended).toMatchObject({ exitCode: 0 });
      expect([controlState(life, standby), await count(life, "through")]).toEqual([
        verbatim("shut down in recovery"),
        "1",
      ]);
      standby.process?.kill("SIGCONT");
      await Promise.all([writer, reader, ...idlers].map((each) => each.end()));
      await comeBack(life, standby);
    });

    part("when all end together, a transaction still commits, and nobody is promoted", async (life) => {
      const [primary, ...standbys] = await roles(life);
      await life.sql(primary, "CREATE UNLOGGED TABLE kept AS SELECT 1");
      const session = direct(primary);
      const commit = await begin(session, "INSERT INTO rows VALUES ('last')");
      const note = wording(
        "orderly-end-waiting-for",
        wording("decide-ending-primary-which-ends-too", primary.name),
      );
      const waits = Promise.all(standbys.map((each) => untilNoted(life, each, note)));
      const ended = Promise.all(life.cluster.members.map((each) => shutdown(each)));
      await waits;
      await commit();
      expect((await ended).map(({ exitCode }) => exitCode)).toEqual([0, 0, 0]);
      expect([primary, ...standbys].map((each) => controlState(life, each))).toEqual([
        "shut down",
        verbatim("shut down in recovery"),
        verbatim("shut down in recovery"),
      ]);
      await session.end();
      await Promise.all(life.cluster.members.map((each) => life.cluster.killEverything(each)));
      await Promise.all(life.cluster.members.map((each) => life.cluster.start(each)));
      await life.untilWhole();
      await untilPooled(life);
      expect([await count(life, "last"), await life.sql(primary, "TABLE kept")]).toEqual(["1", "1"]);
    });

    part("a transaction that does not end is cut off in time, and the primary hands over", async (life) => {
      const primary = await life.primary();
      const session = direct(primary);
      await begin(session, "INSERT INTO rows VALUES ('never')");
      expect(await shutdown(primary, "--drain-seconds", "3")).toMatchObject({ exitCode: 0 });
      await life.successorOf(primary);
      expect([controlState(life, primary), await count(life, "never")]).toEqual(["shut down", "0"]);
      await session.end();
      await comeBack(life, primary);
    });

    part("a transaction that begins late finishes, and the audit trail names the shutdown", async (life) => {
      const [primary, before] = [await life.primary(), await life.now()];
      const session = direct(primary);
      const written = keepWriting(session, 4.5);
      expect(await shutdown(primary)).toMatchObject({ exitCode: 0 });
      expect(await written).toEqual([]);
      await life.successorOf(primary);
      expect((await life.now()).failoverCount).toBe(before.failoverCount);
      expect(await life.command("audit", "--output", "json")).toContain(wording("its-host-or-pod-shuts"));
      await session.end();
      await comeBack(life, primary);
    });

    part("a container that only gets SIGTERM hands over, too", async (life) => {
      const [, member] = await roles(life);
      const supervisor = await asContainer(life, member);
      await life.untilWhole();
      await life.command("switchover", member.name, "--yes");
      const { switchoverCount, failoverCount } = await life.untilWhole();
      supervisor.kill("SIGTERM");
      expect(await supervisor.exited).toBe(0);
      await life.successorOf(member);
      await life.until(
        "the member has another supervisor",
        async () => life.cluster.postmasterPid(member) !== null,
      );
      expect(await life.untilWhole()).toMatchObject({ switchoverCount: switchoverCount + 1, failoverCount });
      await untilPooled(life);
    });

    for (const durability of ["quorum", "async"])
      part(
        `a primary without a majority waits for no handover, commit or standby: ${durability}`,
        async (life) => {
          await life.command("topology", "set", "--durability", durability, "--yes");
          await life.seen(
            "that is in force",
            ({ reign }) => (reign?.cohort.k === 0) === (durability === "async"),
          );
          const [primary, ...standbys] = await roles(life);
          for (const each of standbys) life.cluster.freezeEverything(each);
          const written = through(life, primary, "INSERT INTO rows VALUES ('alone')");
          const { exitCode, stderr } = await shutdown(primary, "--seconds", "90");
          expect([exitCode, controlState(life, primary)]).toEqual([0, "shut down"]);
          if (durability === "quorum") {
            expect(stderr).toContain(wording("nothing-is-handed-over"));
            expect(stderr).not.toContain(wording("no-time-left"));
          }
          expect((await written).exitCode === 0).toBe(durability === "async");
          for (const each of standbys) life.cluster.thawEverything(each);
          await life.successorOf(primary);
          await comeBack(life, primary);
        },
      );

    part(
      "without a member and a supervisor, PostgreSQL and PgBouncer are stopped all the same",
      async (life) => {
        const [, standby] = await roles(life);
        const supervisor = life.cluster.supervisorPid(standby);
        if (supervisor === null) throw new Error("it has a supervisor");
        await life.cluster.killMemberProcess(standby);
        process.kill(supervisor, "SIGKILL");
        expect(await shutdown(standby)).toMatchObject({ exitCode: 0 });
        expect(controlState(life, standby)).toStartWith("shut down");
        expect(life.cluster.poolerPid(standby)).toBeNull();
      },
    );
  },
  whyNoPgBouncer(),
);
