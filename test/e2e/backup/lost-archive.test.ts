/** A new cluster from a backup where not all is well: a wrong key, data on the host, a gap in the archive, a crash, and a second loss. */
import { expect } from "bun:test";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSecretKey } from "../../../src/api/backup/encrypted-state.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { archiveOf, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import {
  keyFileOf,
  ROWS,
  recovered,
  recoverOn,
  refused,
  wipe,
  writeArchived,
} from "../../support/backup/lost-hosts.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { wording, wordingLike } from "../../support/wording/wording.ts";

const wals: string[] = [];
/** With one entry, with three, and with what the second cluster has written. */
const times: string[] = [];
const firstOf = ({ cluster }: ClusterLife) => cluster.members[0] as LocalMember;

async function noteTime(life: ClusterLife): Promise<void> {
  times.push(await life.sql(await life.primary(), "select now()"));
}

async function loseAll(life: ClusterLife): Promise<LocalMember> {
  await wipe(life, life.cluster.members);
  await life.cluster.start(firstOf(life));
  return firstOf(life);
}

describeLife("a lost cluster in trouble", OWN_BACKUPS.makeCluster, (part) => {
  part("is backed up, and lost", async (life) => {
    await life.bringUp("orders");
    await OWN_BACKUPS.setUp(life);
    await life.sql(await life.primary(), "create table ledger (entry int)");
    await life.command("backup", "key", "create", keyFileOf(life));
    await OWN_BACKUPS.backUp(life);
    for (let entry = 1; entry <= 4; entry += 1) {
      wals.push(await writeArchived(life));
      if (entry % 2 === 1) await noteTime(life);
    }
    await loseAll(life);
  });

  part("refuses another key, a backup that does not exist, and a host with data", async (life) => {
    const [host, other] = [firstOf(life), join(life.cluster.root, "other.key")];
    writeFileSync(other, await createSecretKey());
    expect(await refused(life, host, "--key", other)).toMatch(
      wordingLike("needs-key-and-file-has", /\w{12}/, /\w{12}/),
    );
    expect(await refused(life, host, "--backup", "../archive")).toContain(wording("has-no-backup"));
    expect(await refused(life, host, "--to", "2020-01-01 00:00")).toContain(wording("ended-before-target"));
    mkdirSync(host.dataDirectory, { mode: 0o755 });
    writeFileSync(join(host.dataDirectory, "mine"), "kept");
    expect((await recoverOn(life, host)).stderr).toContain(wording("is-not-empty", host.dataDirectory));
    expect(readFileSync(join(host.dataDirectory, "mine"), "utf8")).toBe("kept");
    rmSync(host.dataDirectory, { recursive: true });
  });

  part("takes neither a gap nor a command that fails for the end of the archive", async (life) => {
    const file = join(archiveOf(life), wals[2] ?? "");
    renameSync(file, `${file}.away`);
    expect(await refused(life, firstOf(life))).toContain(
      wording("archive-has-gap-it-lacks", wals[2], wals[3]),
    );
    renameSync(`${file}.away`, file);
    const said = await refused(life, firstOf(life), "--restore-command", "cp /not-mounted/%f %p");
    expect(said).toContain(wording("restore-command-returned-no-wal"));
    expect(said).toContain(wording("command-said", "cp: cannot stat '/not-mounted/"));
  });

  part("goes back to a time after a crash in the middle, and the others join by themselves", async (life) => {
    const { cluster } = life;
    const addresses = JSON.stringify(cluster.members.map(({ apiPort }) => `127.0.0.1:${apiPort}`));
    const section = `\n[cluster]\nname = "orders"\nmembers = ${addresses}\nsecret = "${"s".repeat(32)}"\n`;
    await wipe(life, cluster.members);
    for (const member of cluster.members)
      writeFileSync(member.configPath, `init = "auto"\n${readFileSync(member.configPath, "utf8")}${section}`);
    for (const member of cluster.members) await cluster.start(member);
    const host = firstOf(life);
    await life.until("the hosts wait", async () =>
      readFileSync(host.logPath, "utf8").includes("recover from-backup --key"),
    );
    const mark = join(archiveOf(life), "asked");
    const hanging = `case %f in ${wals[0]}) touch ${mark}; sleep 600;; esac; cp ${archiveOf(life)}/%f %p`;
    const interrupted = recoverOn(life, host, "--restore-command", hanging);
    await life.until("it recovers", async () => existsSync(mark));
    expect((await recoverOn(life, host)).stderr).toContain(wording("with-other-options"));
    await cluster.killMemberProcess(host);
    expect((await interrupted).stderr).toContain(wording("run-same-command-again"));
    await cluster.start(host);
    expect(await recovered(life, host, "--to", times[0] ?? "")).toMatchObject({
      joinsByItself: true,
      joinCommands: [],
    });
    await life.seen("all have joined", ({ members }) => members.length === 3);
    await life.untilWhole();
    expect(await life.sql(host, ROWS)).toBe("1");
    expect((await recoverOn(life, host, "--to", times[0] ?? "")).stderr).toContain(
      wording("belongs-to-cluster-already"),
    );
    await life.sql(host, "insert into ledger values (20)");
    await writeArchived(life);
    await life.command("confirm", "recovered-tokens");
    await life.seen("nothing is wrong with the archive", ({ warnings }) => warnings.length === 0);
  });

  part("follows the second cluster's timeline after a second loss", async (life) => {
    const host = await loseAll(life);
    const { notes } = await recovered(life, host);
    expect(await life.sql(host, ROWS)).toBe("1,3,20");
    expect(notes.join("\n")).toMatch(
      wordingLike("not-replayed", wordingLike("timeline-goes-on-in-archive", /\d+/)),
    );
  });

  part("asks for the timeline where two histories have the target", async (life) => {
    const host = await loseAll(life);
    const said = await refused(life, host, "--to", times[1] ?? "");
    const [, timeline = ""] = wordingLike("timeline-goes-on-in-archive", /(\d+)/).exec(said) ?? [];
    await recovered(life, host, "--to", times[1] ?? "", "--timeline", timeline);
    expect(await life.sql(host, ROWS)).toBe("1,2,3");
    await writeArchived(life);
  });
});
