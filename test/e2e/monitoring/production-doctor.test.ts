/** `doctor` on a new cluster: each command that it prints is run as it is printed, and its line goes. */
import { expect } from "bun:test";
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { HostFinding } from "../../../src/cli/members/host-finding.ts";
import { machineFacts } from "../../../src/supervisor/parameters/machine.ts";
import { addPgBackRest, DEBIANS, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { addApiPort, type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { pgBouncerProgram } from "../../support/pooler/pgbouncer.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

let healthPorts: ReadonlyMap<string, number>;

function make() {
  const cluster = makeCluster(3, DEBIANS);
  addPgBackRest(cluster);
  healthPorts = addApiPort(cluster, "health-listen");
  cluster.addPooler(cluster.member("m1"), nextPort(), pgBouncerProgram());
  return cluster;
}

async function findings({ cluster }: ClusterLife): Promise<readonly HostFinding[]> {
  const { stdout, exitCode } = await guacamole(
    "doctor",
    "--config",
    cluster.member("m1").configPath,
    "-o",
    "json",
  );
  expect(exitCode).toBe(0);
  return (JSON.parse(stdout) as HostFinding[]).filter(({ subject }) => subject === "production");
}

const lineOf = async (life: ClusterLife, code: string) =>
  (await findings(life)).find((each) => each.code === code);

function untilLine(life: ClusterLife, code: string, isThere: boolean): Promise<void> {
  return life.until(`the line ${code} is ${isThere ? "there" : "gone"}`, async () => {
    await Bun.sleep(1_000);
    const found = await findings(life);
    return (
      found.some((each) => each.code === code) === isThere &&
      !found.some(({ detail }) => detail.startsWith(wording("it-is-not-known-what-cluster-lacks")))
    );
  });
}

/** The words of a line for the shell, which has no other quotes than single ones. */
async function run(life: ClusterLife, line: string): Promise<void> {
  const [program, ...words] = [...line.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) => quoted ?? word);
  expect(program).toBe("guacamole");
  await life.command(...words);
}

async function mend(life: ClusterLife, code: string): Promise<void> {
  const { command = "" } = defined(await lineOf(life, code), `doctor prints ${code}`);
  for (const [at, line] of command.split(" && ").entries())
    await run(life, line.replace("ZONE", `zone-${at}`));
  await untilLine(life, code, false);
}

describeLife(
  "what doctor misses for production, with pgBackRest",
  make,
  (part) => {
    part("it says nothing before there is a cluster, and then all four", async (life) => {
      expect(await findings(life)).toEqual([]);
      await life.bringUp("orders", { requireTls: false });
      await untilLine(life, "tls", true);
      // Whether the buffers are named depends on the memory of this machine.
      expect((await findings(life)).flatMap(({ code }) => (code === "buffers" ? [] : code))).toEqual([
        "rehearsed-backup",
        "somebody-told",
        "tls",
        "failure-domains",
      ]);
    });

    if (machineFacts("/").memoryBytes >= 3 * 4 * 1024 ** 3)
      part("the command for buffers removes its line", (life) => mend(life, "buffers"));

    for (const code of ["tls", "failure-domains", "rehearsed-backup"])
      part(`the command for ${code} removes its line`, (life) => mend(life, code));

    part("the command for an open database closes it, except to the roles that use it", async (life) => {
      const primary = await life.primary();
      for (const statement of ["CREATE ROLE reader; CREATE ROLE stranger", "CREATE DATABASE legacy"])
        expect(await life.sql(primary, statement)).toBe("");
      await life.sql(primary, "CREATE TABLE notes (); GRANT SELECT ON notes TO reader", "legacy");
      expect(await life.command("database", "list")).toContain("Every role can enter: legacy\n");
      await mend(life, "open-database");
      const entrants = `SELECT rolname FROM pg_roles
        WHERE rolname IN ('reader', 'stranger') AND has_database_privilege(oid, 'legacy', 'CONNECT')`;
      expect(await life.sql(primary, entrants)).toBe("reader");
    });

    part("a rule of one's own without TLS has its command, too", async (life) => {
      await life.command("hba", "add", "host", "all", "all", "10.0.0.0/8", "scram-sha-256");
      await mend(life, "tls");
    });

    part("somebody is told by scraped metrics, or by a hook", async (life) => {
      const member = life.cluster.member("m2");
      for (const _ of [1, 2])
        expect((await fetch(`http://127.0.0.1:${healthPorts.get("m2")}/metrics`)).status).toBe(200);
      await untilLine(life, "somebody-told", false);
      const restart = async () => {
        await life.cluster.killMemberProcess(member);
        await life.cluster.start(member);
      };
      await restart();
      await untilLine(life, "somebody-told", true);
      const hook = join(member.directory, "on-event");
      writeFileSync(hook, "#!/bin/sh\n", { mode: 0o755 });
      appendFileSync(member.configPath, `\n[hooks]\non-event = "${hook}"\n`);
      await restart();
      await untilLine(life, "somebody-told", false);
      expect(await findings(life)).toMatchObject([{ state: "good" }]);
    });
  },
  PGBACKREST.refusal,
);
