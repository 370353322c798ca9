/** PostgreSQL's programs are replaced under running servers. `bin-dir` is a link that leads to one real version after another. */
import { expect } from "bun:test";
import { chmodSync, existsSync, mkdtempSync, renameSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { OLDER_MINOR } from "../../support/postgres/older-minor.ts";
import { allMajors } from "../../support/postgres/postgres-majors.ts";

const OLD = OLDER_MINOR.version;
const programsOf = (wanted: number) => allMajors().find(({ major }) => major === wanted)?.binDirectory ?? "";
const binDirectory = join(mkdtempSync(join(tmpdir(), "guacamole-programs-")), "bin");
chmodSync(join(binDirectory, ".."), 0o755);

function install(programs: string): void {
  symlinkSync(programs, `${binDirectory}.new`);
  renameSync(`${binDirectory}.new`, binDirectory);
}

function clusterOfOldMinor() {
  install(OLDER_MINOR.binDirectory);
  return makeCluster(3, { ...OLDER_MINOR, binDirectory });
}

const pidsOf = ({ cluster }: ClusterLife) => cluster.members.map((member) => cluster.postmasterPid(member));

describeLife(
  "an updated package",
  clusterOfOldMinor,
  (part) => {
    part("is shown, restarts nothing, and the restart that is named clears the warning", async (life) => {
      await life.bringUp();
      expect((await life.now()).warnings.map(({ code }) => code)).not.toContain("postgres-updated");
      const pids = pidsOf(life);
      install(programsOf(17));
      const { members, warnings } = await life.seen("all members see the package", ({ members }) =>
        members.every(({ installedPostgresVersion }) => ![null, OLD].includes(installedPostgresVersion)),
      );
      const installed = members[0]?.installedPostgresVersion;
      const found = warnings.filter(({ code }) => code === "postgres-updated");
      expect(found).toHaveLength(1);
      expect(found[0]?.text).toContain(`m3 runs ${OLD} and has ${installed}`);
      expect(found[0]?.hint).toContain("'guacamole restart'");
      expect(await life.command("member", "list")).toContain(
        `${OLD} (${installed} after 'guacamole restart')`,
      );
      expect(pidsOf(life)).toEqual(pids);
      await life.command("restart", "--yes");
      await life.seen("all run it", ({ members }) =>
        members.every((each) => each.postgresVersion === installed),
      );
      await life.untilNoWarning(/postgres-updated/);
    });

    part("of another major version is named as the reason why a server does not start", async (life) => {
      await life.untilWhole();
      const [standby] = (await life.standbys()) as [LocalMember];
      await life.command("member", "stop", standby.name);
      install(programsOf(18));
      await life.seen("no restart is advised", ({ members }) =>
        members.every((each) => each.name === standby.name || each.installedPostgresVersion === null),
      );
      const starting = life.ask(await life.primary(), "member", "start", standby.name, "--no-wait");
      await life.until("status names both versions", async () =>
        (await life.ask(standby, "status")).stdout.includes(
          "data of PostgreSQL 17, but the binaries are PostgreSQL 18",
        ),
      );
      install(programsOf(17));
      await starting;
      await life.untilWhole();
    });
  },
  [OLDER_MINOR.binDirectory, programsOf(17), programsOf(18)].every(existsSync)
    ? null
    : "it needs three builds from micromamba",
);
