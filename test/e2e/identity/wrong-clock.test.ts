/** Hosts boot with a wrong clock. One that is behind keeps nobody out, and `status` quotes every refusal. */

import { afterAll, expect } from "bun:test";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fakeTimeOf, findFakeTime } from "../../faults/setups.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";

const library = findFakeTime();
const directory = mkdtempSync(join(tmpdir(), "guacamole-clocks-"));
afterAll(() => rmSync(directory, { recursive: true }));

const fakeTime = (clock: string) => ["env", ...fakeTimeOf(library ?? "", join(directory, `${clock}.clock`))];

function setClocks(offset: string, ...clocks: readonly string[]): void {
  for (const clock of clocks) writeFileSync(join(directory, `${clock}.clock`), `${offset}\n`);
}

/** Each member has its own clock. The servers share one, and get it from a script in place of `postgres`. */
function clusterWithClocks() {
  const installation = newestPostgres();
  chmodSync(directory, 0o755);
  setClocks("+0", "m1", "m2", "m3", "servers");
  for (const name of readdirSync(installation.binDirectory)) {
    const [program, path] = [join(installation.binDirectory, name), join(directory, name)];
    const script = `#!/bin/sh\nexec ${fakeTime("servers").join(" ")} ${program} "$@"\n`;
    if (name === "postgres") writeFileSync(path, script, { mode: 0o755 });
    else symlinkSync(program, path);
  }
  const hosts = ["m1", "m2", "m3"].map((name) => ({ address: "127.0.0.1", enter: fakeTime(name) }));
  return makeCluster(3, { ...installation, binDirectory: directory }, hosts);
}

async function untilPrinted(life: ClusterLife, name: string, command: string, pattern: RegExp) {
  let printed = "";
  await life.until(`${command} on ${name} prints ${pattern}`, async () => {
    printed = (await life.ask(life.cluster.member(name), command)).stdout;
    return pattern.test(printed);
  });
  return printed;
}

describeLife(
  "wrong clocks",
  clusterWithClocks,
  (part) => {
    part("the cluster starts although all clocks are 400 days behind", async (life) => {
      const { cluster } = life;
      await life.bringUp();
      for (const each of [...(await life.standbys()), await life.primary()])
        await cluster.killEverything(each);
      setClocks("-400d", "m1", "m2", "m3", "servers");
      for (const each of cluster.members) await cluster.start(each);
      await life.untilWhole();
      setClocks("+0", "m1", "m2", "m3", "servers");
    });

    part(
      "a member whose clock is far behind admits a host with a certificate that is valid",
      async (life) => {
        const { cluster } = life;
        const [admitter, joiner] = await life.standbys();
        if (admitter === undefined || joiner === undefined) throw new Error("there are no two standbys");
        // A running process notices its new clock only after a while.
        await cluster.killMemberProcess(admitter);
        setClocks("-400d", admitter.name);
        await cluster.start(admitter);
        await life.untilWhole();
        await life.command("member", "remove", joiner.name, "--yes");
        await cluster.killEverything(joiner);
        rmSync(join(joiner.directory, "member"), { recursive: true });
        mkdirSync(join(joiner.directory, "member"), { mode: 0o700 });
        await cluster.start(joiner);
        await cluster.join(joiner, admitter);
        await life.seen("all are members", ({ members }) => members.length === 3);
        await life.untilWhole();
        setClocks("+0", admitter.name);
      },
    );

    part("both sides say why a host that refuses the others' certificates is not reached", async (life) => {
      const [odd] = await life.standbys();
      if (odd === undefined) throw new Error("there is no standby");
      const { name: other } = await life.primary();
      await life.cluster.killEverything(odd);
      await untilPrinted(life, other, "status", /failed: connection refused\./);

      setClocks("+400d", odd.name);
      await life.cluster.start(odd);
      for (const command of ["status", "explain"]) {
        const there = await untilPrinted(life, odd.name, command, /failed: certificate has expired/);
        expect(there.split("guacamole recover")[0]).toMatch(/certificate has expired.*compare the clocks/s);
        const elsewhere = await untilPrinted(life, other, command, /probably refuses the certificate/);
        expect(elsewhere).toContain("compare the clocks");
        expect(elsewhere).not.toMatch(/member replace|connection refused/);
      }

      setClocks("+0", odd.name);
      await life.untilWhole();
      await life.cluster.killEverything(odd);
      expect(await untilPrinted(life, other, "status", /cannot be reached\./)).not.toContain("certificate");
    });
  },
  library === undefined ? "there is no libfaketime" : null,
);
