/** Hosts that come back without something that the parameters need, so that PostgreSQL does not start. */
import { expect } from "bun:test";
import { appendFileSync, copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { EXIT } from "../../../src/cli/client/exit-code.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

const libraryOf = ({ cluster }: ClusterLife) => join(cluster.root, "packaged.so");

/** Cuts the power of these hosts, applies `damage`, and waits until none of them can start PostgreSQL. */
async function comeBackBroken(life: ClusterLife, members: readonly LocalMember[], damage: () => void) {
  await Promise.all(members.map((member) => life.cluster.killEverything(member)));
  damage();
  await Promise.all(members.map((member) => life.cluster.start(member)));
  await life.seen(
    "each failing start is reported",
    ({ warnings }) => warnings.filter(({ code }) => code === "start-refused").length === members.length,
  );
}

const appendToBaseFile = ({ dataDirectory }: LocalMember, line: string) =>
  appendFileSync(join(dataDirectory, "postgresql.conf"), `\n${line}\n`);

describeLife(
  "a parameter that keeps PostgreSQL from starting",
  () => makeCluster(3),
  (part) => {
    part("is corrected with a file when a preloaded library has gone from all hosts", async (life) => {
      await life.bringUp();
      const directory = await life.sql(
        await life.primary(),
        "SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'",
      );
      copyFileSync(join(directory, "auto_explain.so"), libraryOf(life));
      await life.command(
        "config",
        "set",
        `shared_preload_libraries=${libraryOf(life)},pg_stat_statements`,
        "--restart",
      );
      await life.untilWhole();
      await comeBackBroken(life, life.cluster.members, () => rmSync(libraryOf(life)));
      const member = defined(life.cluster.members[0], "a member");

      await life.seen("the advice names the command", ({ decision }) =>
        /config set/.test(decision?.wayOut ?? ""),
      );
      const shown = await life.ask(member, "config", "show", "shared_buffers");
      expect(shown.stdout).toContain("unknown");
      expect(shown.stdout).not.toContain("takes effect");
      const useless = await life.ask(member, "config", "set", "work_mem=8MB");
      expect([useless.exitCode, useless.stderr]).toEqual([
        EXIT.refused,
        expect.stringContaining("packaged.so"),
      ]);
      const reset = await life.ask(member, "config", "reset", "shared_preload_libraries", "--dry-run");
      expect(reset.stdout).toMatch(/removes \S+packaged, pg_stat_statements/);

      const file = join(life.cluster.root, "spec.yaml");
      writeFileSync(
        file,
        "postgres: { parameters: { cluster: { shared_preload_libraries: pg_stat_statements } } }",
      );
      const applied = await life.ask(member, "apply", "-f", file);
      expect([applied.exitCode, applied.stdout]).toEqual([
        0,
        expect.stringMatching(/removes \S+packaged at/),
      ]);
      await life.untilWhole();
    });

    part("is corrected for one member after the other, also if postgresql.conf has it", async (life) => {
      const standbys = await life.standbys();
      await comeBackBroken(life, standbys, () => {
        for (const standby of standbys) appendToBaseFile(standby, "huge_pages = on\nshared_buffers = 4TB");
      });
      for (const { name } of standbys) {
        const partial = await life.ask(
          await life.primary(),
          "config",
          "set",
          "huge_pages=try",
          "--member",
          name,
        );
        expect([partial.exitCode, partial.stderr]).toEqual([
          EXIT.refused,
          expect.stringContaining("shared memory"),
        ]);
        await life.command("config", "set", "huge_pages=try", "shared_buffers=32MB", "--member", name);
      }
      await life.untilWhole();
      for (const standby of standbys) expect(await life.sql(standby, "SHOW shared_buffers")).toBe("32MB");
    });

    part("is corrected by the suggested values while the primary's host is lost", async (life) => {
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      const member = defined(standbys[0], "a standby");
      for (const { name } of standbys)
        await life.command("config", "reset", "shared_buffers", "--member", name);
      // A server falls back to the parameters of its last start, which had the small value.
      await Promise.all([primary, ...standbys].map((each) => life.cluster.killEverything(each)));
      await comeBackBroken(life, standbys, () => {
        for (const standby of standbys) rmSync(statePaths(standby.dataDirectory).startedFile);
      });
      const suggested = await life.ask(member, "config", "suggest", "--apply");
      expect([suggested.exitCode, suggested.stderr]).toEqual([0, ""]);
      expect(suggested.stdout).not.toContain("max_slot_wal_keep_size");
      expect(standbys).toContain(await life.successorOf(primary));
    });
  },
);
