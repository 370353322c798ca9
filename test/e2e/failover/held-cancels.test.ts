/** Every server gets the module that holds cancel requests back, and starts without it where it must (`roadmap/0030-held-cancels.md`). */
import { expect } from "bun:test";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { HOLD_CANCEL_FILE } from "../../../src/postgres/failover/hold-cancel.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { compileLibrary } from "../../support/postgres/test-library.ts";

const LIBRARIES = "shared_preload_libraries";
const moduleOf = (member: LocalMember) => join(stateDirectoryOf(member), HOLD_CANCEL_FILE);

function hasModule(member: LocalMember): boolean {
  const [pid] = readFileSync(join(member.dataDirectory, "postmaster.pid"), "utf8").split("\n");
  return readFileSync(`/proc/${pid}/maps`, "utf8").includes(moduleOf(member));
}

async function untilPending(life: ClusterLife, names: readonly string[]): Promise<void> {
  await life.seen(`the restart of '${names}' is pending`, ({ members }) =>
    members.every(({ pendingRestart }) => `${pendingRestart ?? []}` === `${names}`),
  );
}

async function restart(life: ClusterLife, member: LocalMember): Promise<void> {
  await life.command("member", "restart", member.name, "--yes");
  await life.untilWhole();
}

/** Compiles a library that ends the server if another one was loaded before it, as some extensions do. */
const libraryThatMustComeFirst = (directory: string) =>
  compileLibrary(
    join(directory, "first.so"),
    "extern void _exit(int); void _PG_init(void) { if (ProcessUtility_hook) _exit(1); }",
  );

describeLife(
  "the module that holds cancel requests back",
  () => makeCluster(3),
  (part) => {
    part("Y14: is in every server of a new cluster, and no file of the data names it", async (life) => {
      await life.bringUp();
      await untilPending(life, []);
      for (const member of life.cluster.members) {
        expect(hasModule(member)).toBe(true);
        const naming = () => Bun.spawnSync(["grep", "-rl", HOLD_CANCEL_FILE, member.dataDirectory]).stdout;
        await life.until(`no file of ${member.name} names the module`, async () => naming().length === 0);
      }
    });

    part("leaves the operator's libraries as they would be without it", async (life) => {
      await life.command("config", "set", `${LIBRARIES}=pg_stat_statements`, "--yes");
      await untilPending(life, [LIBRARIES]);
      await life.command("restart", "--yes");
      await life.command("config", "set", "work_mem=5MB");
      await untilPending(life, []);
      const state = `SELECT setting, pending_restart FROM pg_settings WHERE name = '${LIBRARIES}'`;
      for (const member of life.cluster.members) {
        expect(hasModule(member)).toBe(true);
        expect(await life.sql(member, state)).toBe("pg_stat_statements|f");
        expect(await life.sql(member, "SELECT count(*) FROM pg_file_settings WHERE error IS NOT NULL")).toBe(
          "0",
        );
      }
      expect(await life.command("config", "show", LIBRARIES)).not.toMatch(/command-line|hold-cancel/);
      await life.command("config", "reset", LIBRARIES, "--yes");
      await untilPending(life, [LIBRARIES]);
      await life.command("restart", "--yes");
      await untilPending(life, []);
    });

    part(
      "Y13: is left out where its file cannot be written, and no restart is pending for it",
      async (life) => {
        const [standby] = (await life.standbys()) as [LocalMember];
        rmSync(moduleOf(standby));
        mkdirSync(moduleOf(standby));
        await restart(life, standby);
        expect(hasModule(standby)).toBe(false);
        await untilPending(life, []);
        rmSync(moduleOf(standby), { recursive: true });
        await restart(life, standby);
        expect(hasModule(standby)).toBe(true);
      },
    );

    part(
      "Y13: is not displaced by ALTER SYSTEM, and yields to a library that objects to it",
      async (life) => {
        const primary = await life.primary();
        await life.sql(primary, `ALTER SYSTEM SET ${LIBRARIES} = 'auto_explain'`);
        await restart(life, primary);
        expect([hasModule(primary), await life.sql(primary, `SHOW ${LIBRARIES}`)]).toEqual([
          true,
          "auto_explain",
        ]);

        const library = libraryThatMustComeFirst(primary.directory);
        await life.sql(primary, `ALTER SYSTEM SET ${LIBRARIES} = '${library}'`);
        await restart(life, primary);
        expect(hasModule(primary)).toBe(false);
        expect(await life.sql(primary, `SHOW ${LIBRARIES}`)).toContain(library);
        expect(await life.now()).toMatchObject({ failoverCount: 0 });
      },
    );
  },
);
