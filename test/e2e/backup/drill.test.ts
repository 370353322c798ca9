/** A cluster from a backup beside the one that made it: as a drill, and as a recovery whose operator has not said that it is one. */
import { expect } from "bun:test";
import { appendFileSync, existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { FromBackupDocument } from "../../../src/api/backup/from-backup-documents.ts";
import { KEEP_PROTECTIONS_HEADER } from "../../../src/api/http/keep-protections.ts";
import { readKeyFile } from "../../../src/cli/backup/key-file.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { archiveOf, makeOwned, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { keyFileOf, ROWS, recovered, wipe, writeArchived } from "../../support/backup/lost-hosts.ts";
import { type ClusterLife, describeLife, socketOf } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

let host: LocalMember;
let lastWal = "";

const placeOf = ({ cluster }: ClusterLife, name: string) => join(cluster.root, name);
const storageOf = (life: ClusterLife) =>
  [archiveOf(life), placeOf(life, "backups")].map((each) => readdirSync(each).sort());
const warningsOf = async ({ cluster }: ClusterLife) => (await cluster.cluster(host))?.warnings ?? [];

/** A `restore_command` by which the last file comes when the search for the end begins. */
function growing(life: ClusterLife, name: string): string {
  const mark = join(placeOf(life, "told"), name);
  return `case %f in 7FFFFFF0*) touch ${mark};; ${lastWal}) test -e ${mark} || exit 1;; esac; cp ${archiveOf(life)}/%f %p`;
}

async function succeed(life: ClusterLife, ...words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await life.ask(host, ...words);
  expect({ exitCode, stderr: exitCode === 0 ? "" : stderr }).toEqual({ exitCode: 0, stderr: "" });
  return stdout;
}

describeLife("a drill of a lost cluster", OWN_BACKUPS.makeCluster, (part) => {
  part(
    "has a living cluster, with a retention and a token that is revoked after the backup",
    async (life) => {
      await life.bringUp("orders");
      await life.command("backup", "set", "--archive-dir", makeOwned(archiveOf(life)), "--restart");
      await life.untilWhole();
      const primary = await life.primary();
      await life.sql(primary, "create table ledger (entry int)");
      await life.command("backup", "key", "create", keyFileOf(life));
      await life.command("backup", "set", "--keep-full", "1");
      await life.command("token", "create", "leaked", "--scope", "admin");
      await OWN_BACKUPS.backUp(life);
      await life.command("token", "revoke", "leaked");
      writeFileSync(placeOf(life, "live.yaml"), await life.command("spec", "export"));
      await writeArchived(life);
      lastWal = await writeArchived(life);
      host = life.cluster.members.findLast((each) => each !== primary) as LocalMember;
      await wipe(life, [host]);
    },
  );

  part("has the data, and writes no file to the storage and runs no hook", async (life) => {
    const [hook, told] = [placeOf(life, "hook"), join(makeOwned(placeOf(life, "told")), "told")];
    writeFileSync(hook, `#!/bin/sh\ntouch ${told}\n`, { mode: 0o755 });
    appendFileSync(host.configPath, `\n[hooks]\non-role-change = "${hook}"\non-event = "${hook}"\n`);
    await life.cluster.start(host);
    const [archived = [], backups] = storageOf(life);
    const { notes, isDrill, cluster } = await recovered(
      life,
      host,
      "--drill",
      "--archive-dir",
      archiveOf(life),
    );
    expect([isDrill, cluster]).toEqual([true, "orders-copy"]);
    expect(await succeed(life, "token", "list")).not.toContain("leaked");
    expect(notes.join("\n")).not.toContain(wording("could-not-be-listed"));
    expect(await life.sql(host, ROWS)).toBe("1,2");
    expect(await life.sql(host, "show archive_mode")).toBe("off");
    expect(await succeed(life, "status")).toContain("DRILL");
    expect((await warningsOf(life)).map(({ code }) => code)).not.toContain("protection-ended");
    const [after = [], backupsAfter] = storageOf(life);
    // The living cluster goes on with its own timeline.
    const isForeign = (name: string) => !archived.includes(name) && !name.startsWith(lastWal.slice(0, 8));
    expect(after.filter(isForeign)).toEqual([]);
    expect(backupsAfter).toEqual(backups);
    expect(existsSync(told)).toBe(false);
  });

  part("refuses all that would end it, and takes other changes", async (life) => {
    for (const words of [
      ["apply", "--file", placeOf(life, "live.yaml")],
      ["config", "set", "archive_mode=on"],
      ["config", "reset", "archive_mode"],
      ["backup", "set", "--archive-dir", archiveOf(life)],
      ["backup", "set", "--keep-full", "1"],
      ["backup", "create"],
      ["backup", "list"],
      ["recover", "confirm", "orders-copy"],
    ]) {
      const { exitCode, stderr } = await life.ask(host, ...words);
      expect({ words, isRefused: exitCode !== 0, stderr }).toEqual({
        words,
        isRefused: true,
        stderr: expect.stringContaining("drill"),
      });
    }
    await succeed(life, "config", "set", "work_mem=7MB");
    writeFileSync(placeOf(life, "drill.yaml"), await succeed(life, "spec", "export"));
    await succeed(life, "apply", "--file", placeOf(life, "drill.yaml"));
  });

  part("accepts a file that arrives during its recovery, and ends before it", async (life) => {
    await wipe(life, life.cluster.members);
    await life.cluster.start(host);
    const { notes } = await recovered(life, host, "--drill", "--restore-command", growing(life, "drill"));
    expect(notes.join("\n")).toContain(wording("archive-has-by-now", lastWal));
    expect(await life.sql(host, ROWS)).toBe("1");
  });

  part("without --drill asks while the archive grows, and starts with the retention paused", async (life) => {
    await wipe(life, life.cluster.members);
    await life.cluster.start(host);
    const restoreCommand = growing(life, "real");
    const body = { keys: await readKeyFile(keyFileOf(life)), restoreCommand, acceptShorter: true };
    const request = (more: RequestInit = {}) =>
      fetch("http://member/v1/recover", { unix: socketOf(host), ...more });
    const headers = { "content-type": "application/json", [KEEP_PROTECTIONS_HEADER]: "true" };
    expect((await request({ method: "POST", headers, body: JSON.stringify(body) })).status).toBe(202);
    await life.until("it asks", async () => {
      const { question = "", failure } = (await (await request()).json()) as FromBackupDocument;
      expect(failure).toBeNull();
      return question.includes(wording("old-cluster-may-still-run", lastWal));
    });
    expect(await life.cluster.cluster(host)).toBeNull();

    const { notes } = await recovered(life, host, "--restore-command", restoreCommand, "--accept-shorter");
    for (const words of [
      wording("may-still-run"),
      wording("could-not-be-listed"),
      wording("retention-is-paused-so-no-backup"),
    ])
      expect(notes.join("\n")).toContain(words);
    expect(await succeed(life, "backup", "expire", "--dry-run")).toContain(wording("retention-is-paused"));
    const own = async () =>
      (await warningsOf(life)).filter(({ code }) => /^(tokens-recovered|retention-paused)$/.test(code));
    expect((await own()).map(({ text }) => text.includes("leaked"))).toEqual([true, false]);
    await succeed(life, "token", "revoke", "leaked");
    expect((await own()).map(({ text }) => text).join()).not.toContain("leaked");
    await succeed(life, "confirm", "recovered-tokens", "recovered-retention");
    expect(await own()).toEqual([]);
    expect(await succeed(life, "backup", "expire", "--dry-run")).not.toContain("paused");
  });
});
