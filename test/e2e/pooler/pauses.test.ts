/** A pause of the poolers never outlives its purpose, whatever holds it up and whoever dies. */

import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { EXIT } from "../../../src/cli/client/exit-code.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  through,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { NodeLoad } from "../../support/pooler/pooled-load.ts";
import { wording } from "../../support/wording/wording.ts";

const PAUSED = "supervisor.pooler.paused";

async function setPooler(life: ClusterLife, section: string): Promise<void> {
  const file = join(life.cluster.root, "pooler.yaml");
  writeFileSync(file, `pooler: { ${section} }\n`);
  await life.command("apply", "-f", file, "--yes");
}

interface Pause {
  readonly primary: LocalMember;
  /** Becomes primary, and has the transaction that keeps the pause open. */
  readonly target: LocalMember;
  readonly other: LocalMember;
  readonly endTransaction: () => Promise<unknown>;
}

/** Something happens while every pooler is paused for a switchover. Afterwards all members run again. */
async function duringPause(life: ClusterLife, happen: (pause: Pause) => Promise<void>): Promise<void> {
  const { members } = life.cluster;
  const [primary, [target, other]] = [await life.primary(), await life.standbys()];
  if (target === undefined || other === undefined) throw new Error("no standbys");
  const session = new OpenSession(target);
  await session.begin();
  const before = members.map((member) => life.countEvents(member, PAUSED));
  await life.command("switchover", target.name, "--no-wait", "--yes");
  await life.until("all have paused", async () =>
    members.every((member, at) => life.countEvents(member, PAUSED) > (before[at] ?? 0)),
  );
  await happen({ primary, target, other, endTransaction: () => session.ask("COMMIT") });
  await session.end();
  for (const member of members.filter(({ process }) => process === null)) await life.cluster.start(member);
  await life.until("the switchover is over", async () => {
    const { stdout } = await life.ask(target, "operation", "list", "--output", "json");
    return stdout.includes('"switchover"') && !stdout.includes('"running"');
  });
  await life.untilWhole();
  await untilPooled(life);
}

const WRITE = "INSERT INTO pooled (note) VALUES ('by hand') RETURNING note";

describeLife(
  "pauses of the poolers",
  () => makePooledCluster(),
  (part) => {
    part("a transaction that does not end is named, and nobody gets an error", async (life) => {
      await bringUpPooled(life);
      await setPooler(life, "pauseTimeout: 1s");
      const load = await NodeLoad.start(life, life.cluster.members);
      const primary = await life.primary();
      const postmaster = life.cluster.postmasterPid(primary);
      const session = new OpenSession(life.cluster.member("m3"));
      const pid = await session.begin();
      for (const command of [
        ["switchover"],
        ["member", "restart", primary.name],
        ["maintenance", "on", "m1"],
      ]) {
        const { exitCode, stdout, stderr } = await life.ask(primary, ...command, "--yes");
        expect(exitCode).toBe(EXIT.failed);
        expect(stdout + stderr).toContain(
          wording(
            "pid-on",
            pid,
            "app",
            "orders",
            `kept-open ${wording("planned-stop-from", "127.0.0.1")} ${wording("through-pooler", "m3")}`,
          ),
        );
        await load.untilRowsArrive();
      }
      expect(life.cluster.postmasterPid(primary)).toBe(postmaster);
      expect(await session.ask(WRITE)).toBe("by hand");
      expect(await session.ask("COMMIT")).toBe("");
      await session.end();
      expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
    });

    part(
      "--interrupt and a reboot cost only that transaction, and a reader holds up nothing",
      async (life) => {
        const load = await NodeLoad.start(life, life.cluster.members);
        for (const option of ["--interrupt", "--if-here"]) {
          const [primary, [standby]] = [await life.primary(), await life.standbys()];
          if (standby === undefined) throw new Error("no standby");
          await untilPooled(life);
          const [writer, reader] = [new OpenSession(standby), new OpenSession(standby, `${APP.database}_ro`)];
          await writer.begin();
          const pid = await reader.begin();
          await life.command("switchover", option, "--yes");
          expect(await life.primary()).not.toBe(primary);
          await life.until("the writer is cut off", async () => writer.hasEnded);
          expect(await reader.ask("SELECT pg_backend_pid()")).toBe(String(pid));
          await Promise.all([writer.end(), reader.end()]);
          await life.untilWhole();
        }
        await load.untilRowsArrive();
        expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
      },
    );

    part("a standby's member is killed: its pooler finds the new primary alone", async (life) => {
      await setPooler(life, "pauseTimeout: 5s");
      const load = await NodeLoad.start(life, life.cluster.members, { readers: 0 });
      await duringPause(life, async ({ target, other, endTransaction }) => {
        await life.cluster.killMemberProcess(other);
        await endTransaction();
        expect(await through(life, other, WRITE)).toMatchObject({ stdout: "by hand", stderr: "" });
        expect(await life.primary()).toBe(target);
      });
      expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
    });

    part(
      "a member is away before the switchover: that is said, and its pooler waits for the next primary",
      async (life) => {
        const [away, target] = await life.standbys();
        if (away === undefined || target === undefined) throw new Error("no standbys");
        const idle = new OpenSession(away);
        expect(await idle.ask(WRITE)).toBe("by hand");
        await life.cluster.killMemberProcess(away);
        expect(await life.command("switchover", target.name, "--yes").then(() => idle.ask(WRITE))).toBe(
          "by hand",
        );
        expect(await life.command("operation", "list", "--output", "json")).toContain(
          wording("pooler-of-may-get-errors", away.name),
        );
        await idle.end();
        await life.cluster.start(away);
        await life.untilWhole();
        await untilPooled(life);
      },
    );

    part("the primary's member is killed: the primary stays, and every pooler goes on", async (life) => {
      const load = await NodeLoad.start(life, life.cluster.members, { readers: 0 });
      await duringPause(life, async ({ primary }) => {
        await life.cluster.killMemberProcess(primary);
        for (const member of life.cluster.members)
          expect(await through(life, member, WRITE)).toMatchObject({ stdout: "by hand", stderr: "" });
        expect(await life.primary()).toBe(primary);
      });
      expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
    });

    for (const signal of ["SIGKILL", "SIGSTOP"] as const)
      part(`the member is killed, and its supervisor gets ${signal}: the pause ends all the same`, (life) =>
        duringPause(life, async ({ primary }) => {
          const supervisor = life.cluster.supervisorPid(primary) ?? Number.NaN;
          await life.cluster.killMemberProcess(primary);
          process.kill(supervisor, signal);
          expect(await through(life, primary, WRITE)).toMatchObject({ stdout: "by hand", stderr: "" });
          if (signal === "SIGSTOP") process.kill(supervisor, "SIGCONT");
        }),
      );

    part("sessions are not waited for", async (life) => {
      await setPooler(life, "mode: session");
      const [primary, [standby]] = [await life.primary(), await life.standbys()];
      if (standby === undefined) throw new Error("no standby");
      await life.until("a session keeps its server", async () => {
        const client = new OpenSession(standby);
        await client.ask("SET app.kept = 'by the server'");
        const kept = await client.ask("SELECT current_setting('app.kept', true)");
        await client.end();
        return kept === "by the server";
      });
      const session = new OpenSession(standby);
      await session.begin();
      await life.command("switchover", "--yes");
      expect(await life.primary()).not.toBe(primary);
      await life.until("the session is cut off", async () => session.hasEnded);
      await session.end();
      await untilPooled(life);
    });
  },
  whyNoPgBouncer(),
);
