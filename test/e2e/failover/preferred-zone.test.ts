/** A preferred zone on real members: m3 alone is in it, and m2 would win without it. */
import { expect } from "bun:test";
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import type { LocalCluster } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const objectionOf = (cluster: LocalCluster) => join(cluster.member("m1").directory, "objection");

function makeHookedCluster(): LocalCluster {
  const cluster = makeCluster(3);
  for (const { directory, configPath } of cluster.members) {
    const hook = join(directory, "before-switchover");
    const script = `#!/bin/sh\n[ ! -e ${objectionOf(cluster)} ] || { echo "a batch runs" >&2; exit 1; }\n`;
    writeFileSync(hook, script, { mode: 0o755 });
    appendFileSync(configPath, `\n[hooks]\nbefore-switchover = "${hook}"\n`);
  }
  return cluster;
}

const outside = async (life: ClusterLife) =>
  (await life.now()).warnings.find(({ code }) => code === "outside-preferred-zone")?.text ?? "";

const untilSaid = (life: ClusterLife, words: string) =>
  life.until(`status says '${words}'`, async () => (await outside(life)).includes(words));

async function returns(life: ClusterLife): Promise<readonly string[]> {
  const all = JSON.parse(await life.command("operation", "list", "--output", "json")) as OperationDocument[];
  return all.filter(({ by }) => by === "preferred zone").map(({ status }) => status);
}

async function switchOver(life: ClusterLife, ...words: readonly string[]): Promise<string> {
  await life.command("switchover", "--yes", ...words);
  await life.untilWhole();
  return (await life.primary()).name;
}

describeLife("a preferred zone", makeHookedCluster, (part) => {
  part("is refused without a member, and status says that the primary is outside", async (life) => {
    await life.bringUp("zones");
    await life.command("member", "set", "m1", "--zone", "b");
    await life.command("member", "set", "m2", "--zone", "b", "--failover-priority", "9");
    const refused = await life.ask(await life.primary(), "topology", "set", "--preferred-zone", "a");
    expect(refused.stderr).toContain(
      `${wording("no-member-with-postgresql", "a")}${wording("only-in", "b")}`,
    );
    await life.command("member", "set", "m3", "--zone", "a");
    expect(await life.command("topology", "set", "--preferred-zone", "a")).toContain(
      wording("primary-should", "a"),
    );
    expect(await life.command("status")).toContain(
      wording(
        "and-preferred-zone-is",
        "m1",
        wording("is-in-zone", "b"),
        "a",
        wording("placement-does-not-return"),
      ),
    );
  });

  // Without a writer both standbys have the same WAL.
  part("gets the primary at a failover", async (life) => {
    const m1 = await life.primary();
    await life.cluster.killEverything(m1);
    expect((await life.successorOf(m1)).name).toBe("m3");
    await life.cluster.start(m1);
    await life.untilWhole();
    expect(await outside(life)).toBe("");
  });

  part("gets it at a switchover, and on request", async (life) => {
    await life.startWriting();
    expect(await life.command("switchover", "--preferred-zone")).toContain(
      wording("is-in-zone-already", "m3", "a"),
    );
    expect(await switchOver(life, "m1")).toBe("m1");
    expect(await switchOver(life)).toBe("m3");
    expect(await switchOver(life, "--zone", "b")).toBe("m2");
    expect(await switchOver(life, "--preferred-zone")).toBe("m3");
    expect(await switchOver(life, "m1")).toBe("m1");
  });

  part(
    "does not get it back while paused, and not again at once after the hook has refused",
    async (life) => {
      await life.command("pause", "--reason", "network work");
      await life.command("topology", "set", "--return-after", "2s");
      await untilSaid(
        life,
        wording("it-returns-by-itself", "yet", wording("unattended-automatic-failover-is-paused")),
      );
      expect(await returns(life)).toEqual([]);
      writeFileSync(objectionOf(life.cluster), "");
      await life.command("resume");
      await untilSaid(life, wording("last-return-is-too-recent"));
      expect(await outside(life)).toMatch(
        regex`${wording("it-returns-by-itself-but-not", wording("placement-before"))}\d{4}-.* ${wording("last-return-failed")} .*a batch runs`,
      );
      expect(await returns(life)).toEqual(["failed"]);
      rmSync(objectionOf(life.cluster));
    },
  );

  part("gets it back by itself, also across zones, and nothing is lost", async (life) => {
    await life.command("topology", "set", "--return-after", "3s", "--across-zones", "yes");
    expect((await life.successorOf(life.cluster.member("m1"))).name).toBe("m3");
    await life.untilWhole();
    await life.untilWritesGoOn();
    expect((await returns(life)).toSorted()).toEqual(["failed", "succeeded"]);
    expect(await life.command("spec", "export")).toContain("preferredZone: a");
    await life.command("topology", "set", "--return-after", "never", "--across-zones", "no");
    await life.untilWhole();
    await switchOver(life, "m1");
    await life.sql(await life.primary(), "CREATE UNLOGGED TABLE carts AS SELECT 1");
    await life.command("topology", "set", "--return-after", "1s");
    await life.until("status names the table that holds the return", async () =>
      (await life.now()).warnings.some(
        ({ code, text }) => code === "return-would-lose" && text.includes("carts"),
      ),
    );
    expect((await life.primary()).name).toBe("m1");
    expect(await life.command("topology", "set", "--preferred-zone", "")).not.toContain(
      wording("primary-should-be-in-it-returns"),
    );
    await life.expectNothingLost();
  });
});
