/** The WAL and the backups of two majors never mix, and each major gets a backup that restores. With both tools. */
import { expect } from "bun:test";
import {
  appendFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { defined } from "../../../src/base/assert.ts";
import {
  addPgBackRest,
  archiveByCp,
  archiveOf,
  makeOwned,
  PGBACKREST,
} from "../../support/backup/backup-tools.ts";
import { LATER_PGBACKREST } from "../../support/backup/later-pgbackrest.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NEWEST, UpgradedLife, upgradedFrom } from "../../support/major-upgrade/upgraded-life.ts";
import { wording } from "../../support/wording/wording.ts";

const FROM = upgradedFrom(15);
/** The machine's own, or the newest, which a run on Debian's newest PostgreSQL has first in `PATH`. */
const IN_PATH = Bun.which("pgbackrest") ?? LATER_PGBACKREST;
const RELEASES = [IN_PATH, LATER_PGBACKREST];
const knowsNewest = (program: string) =>
  Number(/ 2\.(\d+)/.exec(`${Bun.spawnSync([program, "version"]).stdout}`)?.[1]) >=
  (NEWEST.major < 19 ? 55 : 60);
const OLD_PGBACKREST = RELEASES.find((program) => !knowsNewest(program));
const newPgBackRest = () => defined(RELEASES.findLast(knowsNewest), "a pgBackRest knows the newest major");

const programOf = ({ cluster }: UpgradedLife) => join(cluster.root, "pgbackrest");

function install(life: UpgradedLife, program: string): void {
  rmSync(programOf(life), { force: true });
  symlinkSync(program, programOf(life));
}

const listed = async (life: UpgradedLife): Promise<BackupsDocument> =>
  JSON.parse(await life.command("backup", "list", "-o", "json"));

const commandsOf = (place: string) => [
  ...["--archive-command", `test ! -f ${place}/%f && cp %p ${place}/%f`],
  ...["--restore-command", `cp ${place}/%f %p`],
];

/** The system identifiers in the headers of its segments. */
function systemsIn(archive: string): ReadonlySet<bigint> {
  const segments = readdirSync(archive).filter((name) => /^[0-9A-F]{24}(?:\.partial)?$/.test(name));
  return new Set(segments.map((name) => readFileSync(join(archive, name)).readBigUInt64LE(24)));
}

/** The backups, oldest first, are of the present major or not. The newest has come by itself, and reaches a commit after it. */
async function expectBackups(life: UpgradedLife, arePresent: readonly boolean[]): Promise<void> {
  await life.until(`there are ${arePresent.length} backups`, async () => {
    await Bun.sleep(500);
    return (await listed(life)).backups.length >= arePresent.length;
  });
  await life.seen("the backup has ended", ({ runningOperations }) => runningOperations.length === 0);
  await life.until("a moment after it is restorable", async () => {
    const primary = await life.primary();
    await life.sql(primary, "SELECT pg_logical_emit_message(true, 'test', '')");
    await life.sql(primary, "SELECT pg_switch_wal()");
    await Bun.sleep(2_000);
    const { backups, restorable } = await listed(life);
    const own = backups.filter(({ isOfOtherMajor }) => isOfOtherMajor !== true);
    expect(backups.map((each) => own.includes(each))).toEqual([...arePresent]);
    if (restorable === null) return false;
    expect(Date.parse(restorable.from)).toBeGreaterThanOrEqual(Date.parse(own[0]?.endedAt ?? ""));
    return restorable.until > (own.at(-1)?.endedAt ?? "");
  });
  await life.seen(
    "no warning is left",
    ({ warnings }) => !warnings.some(({ code }) => /archive|backup-failed/.test(code)),
  );
}

async function bringUp(life: UpgradedLife, setUp: (life: UpgradedLife) => Promise<void>): Promise<void> {
  await life.bringUp();
  await setUp(life);
  await life.sql(await life.primary(), "CREATE TABLE kept AS SELECT 'old' AS major");
  await life.command("backup", "create");
  await expectBackups(life, [true]);
}

async function rollBack(life: UpgradedLife): Promise<void> {
  await life.command("postgres", "rollback", "--accept-loss");
  await life.untilWhole();
  await expectBackups(life, [true, false, true]);
  await life.command("backup", "rehearse");
}

/** From the backup that has followed the second upgrade, and the WAL after it. */
async function restore(life: UpgradedLife): Promise<void> {
  expect((await life.now()).rehearsal?.succeeded ?? null).toBeNull();
  await life.sql(await life.primary(), "INSERT INTO kept VALUES ('new')");
  await expectBackups(life, [false, false, false, true]);
  await life.command("restore", "begin", "--latest", "--yes");
  await life.untilWhole();
  expect(await life.sql(await life.primary(), "SELECT string_agg(major, ',') FROM kept")).toBe("old,new");
}

describeStory(
  "backups of pg_basebackup across a major upgrade",
  () => {
    const life = new UpgradedLife(FROM);
    const key = `backup-dir = "${makeOwned(join(life.cluster.root, "backups"))}"\n`;
    for (const { configPath } of life.cluster.members) {
      writeFileSync(
        configPath,
        readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${key}`),
      );
      appendFileSync(configPath, `\n[backup]\nwal-dir = "${archiveOf(life)}"\n`);
    }
    return life;
  },
  (part) => {
    part("an archive that would mix, or that does not work, is refused", async (life) => {
      await bringUp(life, archiveByCp);
      const refusal = async (...options: readonly string[]) => {
        const { exitCode, stderr } = await life.upgrade(...options);
        expect(exitCode).not.toBe(0);
        return stderr;
      };
      expect(await refusal()).toContain("--archive-command");
      expect(await refusal(...commandsOf(`${archiveOf(life)}/.`))).toContain(wording("name-empty-place"));
      expect(await refusal(...commandsOf(`${archiveOf(life)}-missing`))).toContain(
        wording("new-archive-failure", wording("run-archive-command-archive-command-failed")),
      );
    });

    part("a backup follows the upgrade without a schedule", async (life) => {
      const place = makeOwned(`${archiveOf(life)}-new`);
      const old = `test ! -f ${archiveOf(life)}/%f && cp %p ${archiveOf(life)}/%f`;
      // Slower than a planned stop waits.
      const slow = `test -f ${place}/00000002.history || sleep 4; ${old}`;
      await life.command("config", "set", `archive_command=${slow}`);
      const lastWal = await life.sql(
        await life.primary(),
        "SELECT pg_walfile_name(pg_logical_emit_message(true, 'test', ''))",
      );
      const { exitCode, stderr } = await life.upgrade(...commandsOf(place));
      expect({ exitCode, stderr }).toEqual({
        exitCode: 0,
        stderr: expect.stringContaining(wording("wal-dir-under-backup")),
      });
      expect(readdirSync(archiveOf(life))).toContain(lastWal);
      for (const change of [
        ["set", `archive_command=${slow}`],
        ["rollback", "2"],
        ["reset", "archive_command"],
      ])
        expect((await life.ask(life.anyMember, "config", ...change)).stderr).toContain(
          wording("their-wal-would-mix"),
        );
      await expectBackups(life, [false, true]);
      expect(await life.command("backup", "list")).toContain(wording("other-major", "full"));
      expect(readdirSync(place)).toContain((await life.now()).archive?.lastWal ?? "");
    });

    part("a warning lasts while wal-dir names the old archive, and one command ends it", async (life) => {
      const isWarned = ({ warnings }: ClusterDocument) =>
        warnings.some(({ code }) => code === "expiry-failed");
      await life.command("backup", "set", "--keep-full", "1");
      await life.seen("the retention warns", isWarned);
      await life.command("backup", "set", "--archive-dir", `${archiveOf(life)}-new`);
      await life.seen("the warning has ended", (seen) => !isWarned(seen));
      await life.command("backup", "set", "--keep-full", "off");
    });

    part("one follows a rollback", rollBack);

    part("the new major is restored, and its retention leaves the other backups", async (life) => {
      const place = makeOwned(`${archiveOf(life)}-newer`);
      makeOwned(`${place}/.incoming`);
      expect(await life.upgrade("--way-back", "0s", "--archive-dir", place)).toMatchObject({ exitCode: 0 });
      await life.untilWhole();
      await expectBackups(life, [false, false, false, true]);
      await restore(life);
      const { backups } = await listed(life);
      await life.command("backup", "set", "--keep-full", "1");
      await life.ask(life.anyMember, "backup", "expire");
      expect((await listed(life)).backups).toEqual(backups);
      const systems = ["", "-new", "-newer"].map((ending) => [...systemsIn(`${archiveOf(life)}${ending}`)]);
      expect(systems.map(({ length }) => length)).toEqual([1, 1, 1]);
      expect(new Set(systems.flat()).size).toBe(3);
    });
  },
);

describeStory(
  "backups of pgBackRest across a major upgrade",
  () => {
    const life = new UpgradedLife(FROM);
    install(life, OLD_PGBACKREST ?? newPgBackRest());
    addPgBackRest(life.cluster, programOf(life));
    return life;
  },
  (part) => {
    const upgrade = (life: UpgradedLife, ...options: readonly string[]) =>
      life.command("postgres", "upgrade", "--to", `${NEWEST.major}`, ...options);

    part("one that does not know the new major is refused", async (life) => {
      await bringUp(life, PGBACKREST.setUp);
      if (OLD_PGBACKREST === undefined) return;
      expect((await life.upgrade()).stderr).toContain(wording("pgbackrest-cannot-read-data"));
      install(life, newPgBackRest());
    });

    part("a backup follows the upgrade", async (life) => {
      await upgrade(life);
      await expectBackups(life, [false, true]);
    });

    part("one follows a rollback", rollBack);

    part("the new major is restored, and its retention leaves the other backups", async (life) => {
      await upgrade(life, "--way-back", "0s");
      await life.untilWhole();
      await expectBackups(life, [false, false, false, true]);
      await restore(life);
      await life.command("backup", "create");
      await expectBackups(life, [false, false, false, true, true]);
      const names = async () => (await listed(life)).backups.map(({ name }) => name);
      const before = await names();
      await life.command("backup", "set", "--keep-full", "1");
      await life.until("one has expired", async () => (await names()).length < before.length);
      expect(await names()).toEqual(before.toSpliced(3, 1));
    });
  },
  existsSync(LATER_PGBACKREST)
    ? null
    : "there is no later pgBackRest in .tools: root gets it with the package mmdebstrap",
);
