/** A cluster is formed more than ten years ago, and switched on today. It recovers by the steps that `status` names. */

import { afterAll, expect } from "bun:test";
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fakeTimeOf, findFakeTime } from "../../faults/setups.ts";
import { describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";

const library = findFakeTime();
const directory = mkdtempSync(join(tmpdir(), "guacamole-past-"));
const clockFile = join(directory, "clock");
afterAll(() => rmSync(directory, { recursive: true }));

/** The supervisor hands its programs nothing of its environment, so those that use TLS are started by scripts. */
function clusterInThePast() {
  const fakeTime = ["env", ...fakeTimeOf(library ?? "", clockFile)];
  const installation = newestPostgres();
  chmodSync(directory, 0o755);
  writeFileSync(clockFile, "-3700d\n");
  for (const name of readdirSync(installation.binDirectory)) {
    const [program, path] = [join(installation.binDirectory, name), join(directory, name)];
    if (["postgres", "psql", "pg_basebackup", "pg_rewind"].includes(name))
      writeFileSync(path, `#!/bin/sh\nexec ${fakeTime.join(" ")} ${program} "$@"\n`, { mode: 0o755 });
    else symlinkSync(program, path);
  }
  const host = { address: "127.0.0.1", enter: fakeTime };
  return makeCluster(3, { ...installation, binDirectory: directory }, [host, host, host]);
}

async function recover(...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await guacamole("recover", ...args);
  expect([exitCode, stderr]).toEqual([0, ""]);
  return stdout;
}

describeLife(
  "an expired CA",
  clusterInThePast,
  (part) => {
    part("status names the way out", async (life) => {
      const { cluster } = life;
      await life.bringUp();
      await life.sql(await life.primary(), "create table kept as select generate_series(1, 1000)");
      for (const each of [...(await life.standbys()), await life.primary()])
        await cluster.killEverything(each);
      writeFileSync(clockFile, "+0\n");
      for (const each of cluster.members) await cluster.start(each);
      await life.until("status has the advice", async () => {
        const { stdout } = await life.ask(cluster.member("m1"), "status");
        return /authority expired.*recover force-new-group --make-primary/.test(stdout);
      });
      expect((await life.ask(cluster.member("m1"), "certificates", "rotate-authority")).exitCode).not.toBe(0);
    });

    part("its steps keep every row, and the others keep their data", async (life) => {
      const { cluster } = life;
      for (const each of cluster.members) await cluster.killEverything(each);
      const files = cluster.members.map(({ name }) => join(directory, `${name}.json`));
      for (const { name, configPath } of cluster.members)
        writeFileSync(
          join(directory, `${name}.json`),
          await recover("inspect", "--config", configPath, "--output", "json"),
        );
      const [, name = ""] =
        /CA has expired, recover from (\w+)/.exec(await recover("compare", ...files)) ?? [];
      const survivor = cluster.member(name);
      await recover(
        "force-new-group",
        "--config",
        survivor.configPath,
        "--make-primary",
        "--yes-i-lose-the-others",
        "e2e",
      );
      await cluster.start(survivor);
      await life.seen("it takes writes", ({ isWritable }) => isWritable);
      expect((await life.ask(survivor, "certificates", "rotate-authority", "--hold")).exitCode).toBe(0);
      expect((await life.ask(survivor, "certificates", "resume")).exitCode).toBe(0);
      await life.until("the CA is replaced", async () => {
        const shown = await life.ask(survivor, "certificates", "show", "--output", "json");
        return JSON.parse(shown.stdout).change === null;
      });

      const others = cluster.members.filter((each) => each !== survivor);
      const clones = () => others.map((each) => life.countEvents(each, "supervisor.clone.started"));
      const clonesBefore = clones();
      for (const each of others) {
        renameSync(join(each.directory, "member"), join(each.directory, "member.old"));
        mkdirSync(join(each.directory, "member"), { mode: 0o700 });
        await cluster.start(each);
        await cluster.join(each, survivor);
      }
      await life.seen("all are members", ({ members }) => members.length === 3);
      await life.untilWhole();
      for (const each of cluster.members)
        expect(await life.sql(each, "select count(*) from kept")).toBe("1000");
      expect(clones()).toEqual(clonesBefore);
      expect((await life.ask(survivor, "status")).stdout).not.toContain("authority expired");
    });
  },
  library === undefined ? "there is no libfaketime" : null,
);
