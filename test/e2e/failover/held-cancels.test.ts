/** Every server gets the module that holds cancel requests back, and starts without it where it must or shall (`roadmap/0030-held-cancels.md`). */
import { expect } from "bun:test";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { CANCEL_RISK } from "../../../src/api/failover/cancel-hold-texts.ts";
import type { HostFinding } from "../../../src/cli/members/host-finding.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { HOLD_CANCEL_FILE } from "../../../src/postgres/failover/hold-cancel.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { compileLibrary } from "../../support/postgres/test-library.ts";
import { guacamole } from "../../support/tested-binary.ts";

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

/** Loses the primary's host, and returns what the history says of that failover. */
async function loseThePrimary(life: ClusterLife, number: number): Promise<string> {
  const primary = await life.primary();
  // A member that outlived its server for a moment could report where that server's WAL ends.
  life.cluster.freezeEverything(primary);
  await life.cluster.killEverything(primary);
  await life.successorOf(primary);
  await life.cluster.start(primary);
  await life.until("the old primary has rejoined", () => life.cluster.isWhole());
  return life.command("history", "show", String(number));
}

async function nextNumber(life: ClusterLife): Promise<number> {
  return JSON.parse(await life.command("history", "list", "--output", "json")).length + 1;
}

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

    part("is known to doctor, and the history says that a failover has lost nothing", async (life) => {
      const { configPath } = await life.primary();
      const { stdout } = await guacamole("doctor", "--config", configPath, "--output", "json");
      const findings: HostFinding[] = JSON.parse(stdout);
      expect(findings.find(({ detail }) => detail.includes("cancel requests"))?.state).toBe("good");
      expect(await loseThePrimary(life, 1)).toMatch(/No acknowledged commit/);
    });

    part("turned off, needs a restart, and a failover may then lose cancelled commits", async (life) => {
      expect(await life.command("topology", "set", "--hold-cancels", "no")).toContain(CANCEL_RISK);
      await life.command("restart", "--pending-only", "--strategy", "in-place", "--yes");
      await life.seen("no server has it", ({ members }) =>
        members.every((each) => each.holdsCancels === false),
      );
      expect(await loseThePrimary(life, await nextNumber(life))).toContain("member forks");
    });

    part("turned on again, is warned of until the restart that the warning names", async (life) => {
      await life.command("topology", "set", "--hold-cancels", "yes");
      await life.seen("the warning", ({ warnings }) =>
        warnings.some(({ code }) => code === "cancels-unheld"),
      );
      await life.command("restart", "--pending-only", "--yes");
      await life.untilNoWarning(/cancels-unheld/);
      expect(await life.command("history", "show", String((await nextNumber(life)) - 1))).not.toContain(
        "member forks",
      );
    });

    part(
      "Y13: is not displaced by ALTER SYSTEM, and yields to a library that objects to it",
      async (life) => {
        const [primary, { failoverCount }] = [await life.primary(), await life.now()];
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
        expect(await life.now()).toMatchObject({ failoverCount });
      },
    );
  },
);
