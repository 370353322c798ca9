/** A writer that was replaced takes no writes: members that a recovery gave up, and a former primary that is started by hand. */

import { expect } from "bun:test";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const noteOf = ({ directory }: LocalMember) => join(directory, "member", "removed.json");

function asOwner(command: readonly string[], input = "") {
  const { uid, gid } = postgresUser();
  const env = { PATH: process.env["PATH"] ?? "" };
  const run = Bun.spawnSync([...command], { uid, gid, cwd: "/", env, stdin: Buffer.from(input) });
  return { exitCode: run.exitCode, said: `${run.stdout}${run.stderr}` };
}

/** It may end before its API has answered. */
async function bootUntilItEnds(life: ClusterLife, member: LocalMember): Promise<void> {
  const [outcome] = await Promise.allSettled([life.cluster.start(member)]);
  expect({ outcome, exitCode: await member.process?.exited }).toMatchObject({ exitCode: 77 });
  expect(life.cluster.postmasterPid(member)).toBeNull();
}

async function recover(life: ClusterLife, survivor: LocalMember): Promise<void> {
  const options = ["--config", survivor.configPath, "--make-primary", "--yes-i-lose-the-others", "e2e"];
  expect(await guacamole("recover", "force-new-group", ...options)).toMatchObject({ exitCode: 0 });
  await life.cluster.start(survivor);
  await life.until("it writes", async () => (await life.sql(survivor, "insert into kept values (2)")) === "");
}

describeLife(
  "members that were given up",
  () => makeCluster(3),
  (part) => {
    let survivor: LocalMember;
    let primary: LocalMember;
    let other: LocalMember;

    part(
      "a former primary does not start by hand, and a copy of it opens in single-user mode",
      async (life) => {
        await life.bringUp();
        primary = await life.primary();
        [survivor, other] = (await life.standbys()) as [LocalMember, LocalMember];
        await life.sql(primary, "create table kept as select 1 as n");
        await life.until("it is copied", async () => (await life.sql(survivor, "table kept")) === "1");
        expect((await life.ask(survivor, "recover", "confirm", "e2e")).stderr).toContain(
          wording("knows-of-none"),
        );
        for (const each of life.cluster.members) await life.cluster.killEverything(each);

        const [copy, log] = [`${primary.dataDirectory}.copy`, `${primary.dataDirectory}.log`];
        expect(asOwner(["cp", "-a", primary.dataDirectory, copy]).exitCode).toBe(0);
        for (const verb of ["start", "restart"]) {
          const start = [join(life.binDirectory, "pg_ctl"), verb, "-D", primary.dataDirectory, "-l", log];
          expect(asOwner(start).exitCode).toBe(1);
          expect(readFileSync(log, "utf8")).toContain(wording("only-guacamole-starts-this-server"));
          rmSync(log);
        }
        const single = [
          join(life.binDirectory, "postgres"),
          "--single",
          "-D",
          copy,
          "-c",
          "wal_level=logical",
          "postgres",
        ];
        expect(asOwner(single, "insert into kept values (7) returning n\n").said).toContain('n = "7"');
      },
    );

    part("they stop when they boot again, and stay out while the survivor is away", async (life) => {
      await recover(life, survivor);
      await Promise.all([primary, other].map((each) => bootUntilItEnds(life, each)));
      await life.cluster.killMemberProcess(survivor);
      const again = await guacamole("run", "--config", primary.configPath);
      expect(again.exitCode).toBe(77);
      expect(again.stdout + again.stderr).toContain(`delete ${noteOf(primary)}`);
    });

    part(
      "the way back gives the old cluster, which then runs on beside the survivor, with a warning",
      async (life) => {
        const { cluster } = life;
        for (const each of [primary, other]) {
          rmSync(noteOf(each));
          await cluster.start(each);
        }
        await life.until(
          "the old cluster writes",
          async () => (await cluster.cluster(other))?.isWritable === true,
        );
        expect(await life.ask(other, "config", "set", "work_mem=5MB")).toMatchObject({ exitCode: 0 });
        await cluster.killMemberProcess(other);
        await cluster.start(other);
        await cluster.start(survivor);
        await life.until("the survivor warns", async () => {
          const { warnings = [] } = (await cluster.cluster(survivor)) ?? {};
          return warnings.some(
            ({ code, text }) => code === "former-member-runs" && text.includes(wording("has-worked-after")),
          );
        });
        expect([primary, other].map((each) => each.process?.exitCode)).toEqual([null, null]);
      },
    );

    part("an operator's confirmation stops it, and its hosts join", async (life) => {
      const { cluster } = life;
      expect((await life.ask(survivor, "recover", "confirm", "other")).stderr).toContain(
        wording("this-cluster-name-is-nothing"),
      );
      expect(await life.ask(survivor, "recover", "confirm", "e2e")).toMatchObject({ exitCode: 0 });
      for (const each of [primary, other]) {
        expect(await each.process?.exited).toBe(77);
        expect(cluster.postmasterPid(each)).toBeNull();
        rmSync(join(each.directory, "member"), { recursive: true });
        mkdirSync(join(each.directory, "member"), { mode: 0o700 });
        await cluster.start(each);
        await cluster.join(each, survivor);
      }
      await life.seen("all are members", ({ members }) => members.length === 3);
      await life.untilWhole();
      await life.seen("the warning ends", ({ warnings }) =>
        warnings.every(({ code }) => code !== "former-member-runs"),
      );
    });
  },
);
