/** With `--container`, the logs of PostgreSQL, the pooler and the archive reach the supervisor's output, whoever reads it. */
import { expect } from "bun:test";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { addPgBackRest, DEBIANS, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { OutputPipe } from "../../support/monitoring/output-pipe.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { bareEnvironment, testedBinary } from "../../support/tested-binary.ts";

const [IN_ENVIRONMENT, IN_COMMAND] = ["Hush-of-environment-1", "Hush-of-command-2"];
const FLOOD = 30_000;

let output: OutputPipe;
let supervisor: Bun.Subprocess;

function make(): LocalCluster {
  const cluster = makeCluster(1, DEBIANS);
  cluster.addPooler(cluster.member("m1"), nextPort(), pgBouncerProgram());
  addPgBackRest(cluster);
  appendFileSync(join(cluster.root, "pgbackrest.conf"), "archive-async=y\n");
  output = new OutputPipe(join(cluster.root, "output"));
  return cluster;
}

async function supervise(life: ClusterLife): Promise<void> {
  const { dataDirectory } = life.cluster.member("m1");
  const { uid, gid } = postgresUser();
  const places = [
    "--socket",
    statePaths(dataDirectory).socketFile,
    "--data-dir",
    dataDirectory,
    "--bin-dir",
    life.binDirectory,
  ];
  const before = output.lines.length;
  supervisor = Bun.spawn([testedBinary(), "supervise", "--container", ...places], {
    ...{ uid, gid, cwd: "/", stdout: output.writer },
    env: { ...bareEnvironment(), AWS_SECRET_ACCESS_KEY: IN_ENVIRONMENT },
  });
  await life.until("it listens", async () =>
    output.read().some(({ event }, index) => index >= before && event === "supervisor.listening"),
  );
}

const shown = (life: ClusterLife, source: string, words: string) =>
  life.until(`${source} says '${words}'`, async () => output.count(source, words) > 0);

const raise = (life: ClusterLife, words: string, count = 1) =>
  life.sql(
    life.cluster.member("m1"),
    `DO $$BEGIN FOR n IN 1..${count} LOOP RAISE LOG '%', ${words}; END LOOP; END$$; SELECT 'done'`,
  );

describeLife(
  "the logs of a container",
  make,
  (part) => {
    part("PostgreSQL, the pooler, pgBackRest and a rehearsal each reach the output", async (life) => {
      await supervise(life);
      await life.bringUp();
      await shown(life, "postgresql", "database system is ready to accept connections");
      await shown(life, "pooler", "process up: PgBouncer");
      await life.command("backup", "set", "--archive-stanza", "orders", "--restart");
      await life.untilWhole();
      await life.command("backup", "create");
      await shown(life, "pgbackrest", "archive-push:async command begin");
      await shown(life, "pgbackrest", "backup command end: completed successfully");
      await life.command("backup", "rehearse");
      await shown(life, "pgbackrest", "restore command end: completed successfully");
      await shown(life, "rehearsal", "archive recovery complete");
    });

    part("keys stay in the file", async (life) => {
      const m1 = life.cluster.member("m1");
      const command = `export API_TOKEN=${IN_COMMAND}; echo refused $API_TOKEN and $AWS_SECRET_ACCESS_KEY; false %p`;
      await life.command("config", "set", `archive_command=${command}`, "--yes");
      await life.sql(m1, "CREATE TABLE written (); SELECT pg_switch_wal()");
      await shown(life, "postgresql", "refused *** and ***");
      await shown(life, "postgresql", "The failed archive command was: ***");
      expect(readFileSync(statePaths(m1.dataDirectory).postgresLogFile, "utf8")).toContain(IN_ENVIRONMENT);
      expect(output.lines.filter((line) => JSON.stringify(line).includes("Hush"))).toEqual([]);
      await life.command("config", "set", "archive_command=true %p", "--yes");
    });

    part("a reader that stops holds up nobody, and hears how many lines it has missed", async (life) => {
      const m1 = life.cluster.member("m1");
      await life.command("config", "set", "log_error_verbosity=terse", "--yes");
      await raise(life, "'before the' || ' flood'");
      await shown(life, "postgresql", "before the flood");
      expect(await raise(life, "'flooding ' || n || repeat(' x', 300)", FLOOD)).toBe("done");
      const { postgresLogFile } = statePaths(m1.dataDirectory);
      await life.until("it is rotated", async () => existsSync(`${postgresLogFile}.1`));
      // Both threads of the supervisor have a part in this.
      const pid = life.cluster.postmasterPid(m1);
      life.cluster.killPostmaster(m1);
      await life.until("it runs again", async () => (life.cluster.postmasterPid(m1) ?? pid) !== pid);
      await life.until("it writes", async () => (await life.sql(m1, "INSERT INTO written SELECT")) === "");
      await raise(life, "'after the' || ' flood'");
      await life.until("it has caught up", async () =>
        output.read().some(({ text }) => text?.endsWith("after the flood")),
      );
      const own = output.lines.filter(({ source }) => source === "postgresql");
      const dropped = own.reduce((sum, { lines = 0 }) => sum + lines, 0);
      const files = [`${postgresLogFile}.1`, postgresLogFile].map((file) => readFileSync(file, "utf8"));
      const linesIn = (log: string) =>
        log.slice(log.indexOf("before the flood"), log.indexOf("after the flood")).split("\n").length;
      expect(dropped).toBeGreaterThan(0);
      expect(dropped + linesIn(own.flatMap(({ text }) => text ?? []).join("\n"))).toBe(
        linesIn(files.join("")),
      );
    });

    part("the shutdown checkpoint appears, and the next container repeats nothing", async (life) => {
      // Here it would start a supervisor of its own.
      await life.cluster.killMemberProcess(life.cluster.member("m1"));
      const before = output.lines.length;
      supervisor.kill("SIGTERM");
      await life.until("it has ended", async () => output.read().at(-1)?.event === "supervisor.ended");
      expect(await supervisor.exited).toBe(0);
      const last = JSON.stringify(output.lines.slice(before));
      expect(last).toMatch(/checkpoint starting: shutdown.*database system is shut down/);
      await supervise(life);
      await life.cluster.start(life.cluster.member("m1"));
      await life.untilWhole();
      await raise(life, "'in the next' || ' container'");
      await shown(life, "postgresql", "in the next container");
      expect(output.count("postgresql", "after the flood")).toBe(1);
    });

    part("the logging collector's messages appear once, with what commands print", async (life) => {
      const m1 = life.cluster.member("m1");
      const settings = ["logging_collector=on", "log_destination=jsonlog", "archive_command=echo pushed %f"];
      await life.command("config", "set", ...settings, "--restart", "--yes");
      await life.untilWhole();
      await raise(life, "'collected' || ' once'");
      await life.sql(m1, "INSERT INTO written SELECT; SELECT pg_switch_wal()");
      await shown(life, "postgresql", '"message":"collected once"');
      await shown(life, "postgresql", '"text":"pushed 0');
      expect(output.count("postgresql", "collected once")).toBe(1);
    });

    part("it ends though nobody reads", async (life) => {
      await raise(life, "repeat('x ', 300)", 1_000);
      await life.cluster.killMemberProcess(life.cluster.member("m1"));
      supervisor.kill("SIGTERM");
      expect(await supervisor.exited).toBe(0);
    });
  },
  PGBACKREST.refusal ?? whyNoPgBouncer(),
);
