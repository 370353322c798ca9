/** A PgBouncer that is missing, too old or crashing is a clear message, and harms nothing else. */

import { expect } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, stateDirectoryOf } from "../../support/cluster-life.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled, makePooledCluster, through, untilPooled } from "../../support/pooler/pooled-life.ts";
import { wording } from "../../support/wording/wording.ts";

/** The member starts again with another file. */
async function withFile(
  life: ClusterLife,
  member: LocalMember,
  edit: (text: string) => string,
): Promise<void> {
  await life.cluster.killMemberProcess(member);
  writeFileSync(member.configPath, edit(readFileSync(member.configPath, "utf8")));
  await life.cluster.start(member);
}

const withProgram = (program: string) => (text: string) =>
  text.replace(/^program = .*$/m, `program = ${JSON.stringify(program)}`);

function untilSaid(life: ClusterLife, { name }: LocalMember, state: string, problem: string) {
  return life.seen(`the pooler of ${name} is ${state}: ${problem}`, ({ members }) => {
    const pooler = members.find((each) => each.name === name)?.pooler;
    return pooler?.state === state && (pooler.problem ?? "").includes(problem);
  });
}

const kill = (pid: number | null) => process.kill(pid ?? Number.NaN, "SIGKILL");

describeLife(
  "the process of a pooler",
  () => makePooledCluster(),
  (part) => {
    part("outlives the member and the supervisor, with its clients", async (life) => {
      await bringUpPooled(life);
      const m2 = life.cluster.member("m2");
      const [pid, supervisor] = [life.cluster.poolerPid(m2), life.cluster.supervisorPid(m2)];
      const sessions = [new OpenSession(m2), new OpenSession(m2, "orders_ro")];
      const backends = await Promise.all(sessions.map((session) => session.begin()));
      await life.cluster.killMemberProcess(m2);
      kill(supervisor);
      await life.cluster.start(m2);
      await life.sql(await life.primary(), `CREATE DATABASE "Later.1" OWNER app`);
      await life.until("the next supervisor steers it", async () => {
        const { stdout } = await through(life, m2, "SELECT pg_is_in_recovery()", { database: "Later.1_ro" });
        return stdout === "t";
      });
      const now = await Promise.all(sessions.map((session) => session.ask("SELECT pg_backend_pid()")));
      expect([life.cluster.poolerPid(m2), now.map(Number)]).toEqual([pid, backends]);
      await Promise.all(sessions.map((session) => session.end()));
    });

    part("is started again after each crash", async (life) => {
      const m2 = life.cluster.member("m2");
      const postmaster = life.cluster.postmasterPid(m2);
      for (let crashes = 1; crashes <= 3; crashes += 1) {
        kill(life.cluster.poolerPid(m2));
        await life.until(
          "it has ended",
          async () => life.countEvents(m2, "supervisor.pooler.ended") >= crashes,
        );
        await untilPooled(life, [m2]);
      }
      expect(life.cluster.postmasterPid(m2)).toBe(postmaster);
    });

    part("goes on if the watching session alone is ended", async (life) => {
      const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
      const session = new OpenSession(m2);
      await session.begin();
      const watching = "FROM pg_stat_activity WHERE usename = 'guacamole_pooler'";
      const pauses = () => life.countEvents(m2, "supervisor.pooler.paused");
      const before = pauses();
      await life.until("the pooler has noticed", async () => {
        await life.sql(
          m1,
          `SELECT pg_terminate_backend(pid) ${watching} AND backend_start < now() - '2s'::interval`,
        );
        return pauses() > before;
      });
      await untilPooled(life);
      expect([await session.ask("COMMIT"), session.hasEnded]).toEqual(["", false]);
      await session.end();
    });

    part("a program that will not do does not replace one that serves", async (life) => {
      const m3 = life.cluster.member("m3");
      const pid = life.cluster.poolerPid(m3);
      await withFile(life, m3, withProgram("/nowhere/pgbouncer"));
      await untilSaid(life, m3, "serving", wording("there-is-no-program", "/nowhere/pgbouncer"));
      expect(life.cluster.poolerPid(m3)).toBe(pid);
      kill(pid);
      await untilSaid(life, m3, "down", "apt install pgbouncer");
    });

    part("too old, or its port taken: the cluster switches over as ever", async (life) => {
      const m3 = life.cluster.member("m3");
      await withFile(life, m3, withProgram(pgBouncerProgram("bookworm")));
      await untilSaid(life, m3, "down", wording("is-pgbouncer-which-is-too", "1.18.0"));
      await life.command("switchover", "m3", "--yes");
      await life.untilWhole();
      const other = Bun.listen({
        hostname: "127.0.0.1",
        port: m3.poolerPort ?? 0,
        socket: { data: () => {} },
      });
      await withFile(life, m3, withProgram(pgBouncerProgram()));
      await untilSaid(life, m3, "down", "systemctl disable --now pgbouncer");
      other.stop(true);
      await untilPooled(life);
      expect((await life.primary()).name).toBe("m3");
    });

    part("ends with its section of the file, and with its member's removal", async (life) => {
      const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
      await withFile(life, m1, (text) => text.slice(0, text.indexOf("[pooler]")));
      await life.untilWhole();
      await life.command("member", "remove", "m2", "--yes");
      const files = [m1, m2].map((member) => join(stateDirectoryOf(member), "pooler"));
      await life.until("their files are gone", async () => !files.some((each) => existsSync(each)));
      for (const member of [m1, m2])
        expect((await through(life, member, "SELECT 1")).stderr).toContain("refused");
    });
  },
  whyNoPgBouncer() ?? whyNoPgBouncer("bookworm"),
);
