/** The TCP keepalives of a new cluster, and what `doctor` prints where they are missing or too short. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { HostFinding } from "../../../src/cli/members/host-finding.ts";
import { INI_FILE } from "../../../src/postgres/pooler/render-pooler.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled, makePooledCluster, untilPooled } from "../../support/pooler/pooled-life.ts";
import { guacamole } from "../../support/tested-binary.ts";

/** A session over a Unix socket shows 0 as the `setting` of these parameters. */
const VALUES = `SELECT string_agg(reset_val, ' ' ORDER BY name) FROM pg_settings
  WHERE name IN ('tcp_keepalives_count', 'tcp_keepalives_idle', 'tcp_keepalives_interval')`;

async function untilValues(life: ClusterLife, idle: number, interval: number, count: number): Promise<void> {
  const wanted = `${count} ${idle} ${interval}`;
  for (const member of life.cluster.members)
    await life.until(`${member.name} has ${wanted}`, async () => (await life.sql(member, VALUES)) === wanted);
}

async function findings({ cluster }: ClusterLife): Promise<readonly HostFinding[]> {
  const { stdout } = await guacamole("doctor", "--config", cluster.member("m1").configPath, "-o", "json");
  return (JSON.parse(stdout) as HostFinding[]).filter(({ code }) => code?.startsWith("keepalives"));
}

async function runPrintedCommand(life: ClusterLife): Promise<void> {
  const found = await findings(life);
  expect(found).toMatchObject([{ code: "keepalives", state: "doubtful" }]);
  await life.command(...defined(found[0]?.command, "doctor prints a command").split(" ").slice(1));
  expect(await findings(life)).toEqual([]);
}

describeLife(
  "the keepalives towards clients",
  () => makePooledCluster(2),
  (part) => {
    part("a new cluster has them, also on a clone", async (life) => {
      await bringUpPooled(life);
      await untilValues(life, 10, 5, 22);
      expect(await findings(life)).toEqual([]);
    });

    part("config set overrides them, and a spec file that omits them brings them back", async (life) => {
      const file = join(life.cluster.root, "spec.yaml");
      writeFileSync(file, await life.command("spec", "export"));
      expect(readFileSync(file, "utf8")).not.toContain("tcp_keepalives");
      await life.command("config", "set", "tcp_keepalives_idle=0", "tcp_keepalives_interval=1min");
      await untilValues(life, 0, 60, 22);
      expect(await findings(life)).toEqual([]);
      await life.command("apply", "-f", file);
      await untilValues(life, 10, 5, 22);
    });

    part("data without them keeps its values until doctor's command is run", async (life) => {
      for (const member of life.cluster.members) {
        const file = join(member.dataDirectory, "postgresql.conf");
        writeFileSync(file, readFileSync(file, "utf8").replaceAll(/^tcp_keepalives_.*\n/gm, ""));
        await life.sql(member, "SELECT pg_reload_conf()");
      }
      await untilValues(life, 0, 0, 0);
      await runPrintedCommand(life);
      await untilValues(life, 10, 5, 22);
    });

    part(
      "with the longest heartbeat timeout, doctor asks for more probes, and the poolers serve",
      async (life) => {
        const primary = await life.primary();
        await primary.api.patch("/v1/topology", { timing: { suspectMs: 600_000 } });
        await life.until("doctor has a finding", async () => (await findings(life)).length > 0);
        await runPrintedCommand(life);
        await untilValues(life, 10, 5, 121);
        const file = join(statePaths(primary.dataDirectory).poolerDirectory, INI_FILE);
        await life.until("the pooler has the new timeout", async () =>
          readFileSync(file, "utf8").includes("server_connect_timeout = 1202"),
        );
        await life.command("pooler", "reconnect");
        await untilPooled(life);
      },
    );
  },
  whyNoPgBouncer(),
);
