/** Where empty hosts look for a backup of their cluster, what they find there, and what they make of it. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ResolvedSiteSpec } from "../../../src/bootstrap/bootstrapper-options.ts";
import { holdIfStorageWasUsed, storageLocationsOf } from "../../../src/bootstrap/former-cluster.ts";
import { directoryArchiveCommands } from "../../../src/cluster/backup/archive-setting.ts";
import type { ConfiguredBackupTool } from "../../../src/cluster/backup/backup-tool.ts";
import type { MemberProcessOptions } from "../../../src/host/member-options.ts";
import { BackupStorageProbe } from "../../../src/host/members/storage-probe.ts";
import { findFormerData } from "../../../src/supervisor/backup/former-data.ts";
import { findPostgres } from "../../support/postgres/find-postgres.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const planOf = (sections: object, follow: ResolvedSiteSpec["follow"] = null) =>
  ({ sections, follow }) as ResolvedSiteSpec;
const BASEBACKUP = { kind: "pg_basebackup", directory: "/b/base", walDirectory: null } as const;
const PGBACKREST = {
  kind: "pgbackrest",
  program: "/bin/p",
  configFile: "/c",
  stanza: null,
  repository: null,
} as const;

const placesOf = (tool: ConfiguredBackupTool | null, plan: ResolvedSiteSpec | null) =>
  storageLocationsOf(tool, plan, "orders");

test("where no place is named, the stanza of the cluster's name is tried", () => {
  expect(placesOf(null, null)).toMatchObject({
    stanzas: [{ program: "pgbackrest", stanza: "orders" }],
    isGuess: true,
  });
  expect(placesOf(PGBACKREST, planOf({})).stanzas).toEqual([{ ...PGBACKREST, stanza: "orders" }]);
  expect(placesOf(BASEBACKUP, null)).toEqual({ directories: ["/b/base"], stanzas: [] });
  expect(placesOf(null, planOf({}, { source: {} })).stanzas).toEqual([]);
});

test("the places are those of the host's file and of the spec, and none for a cluster that follows", () => {
  const archive = (setting: object) => planOf({ backups: { archive: setting } });
  expect(placesOf(BASEBACKUP, archive({ directory: "/b/wal" })).directories).toEqual(["/b/base", "/b/wal"]);
  const commands = planOf({ postgres: { parameters: { cluster: directoryArchiveCommands("/b/wal") } } });
  expect(placesOf(null, commands).directories).toEqual(["/b/wal"]);
  expect(placesOf(PGBACKREST, archive({ stanza: "s" })).stanzas).toEqual([{ ...PGBACKREST, stanza: "s" }]);
  expect(placesOf({ ...PGBACKREST, stanza: "s" }, archive({ stanza: "s" })).stanzas).toHaveLength(1);
  expect(placesOf(BASEBACKUP, planOf({}, { source: {} })).directories).toEqual([]);
});

test("only storage that is known to be empty lets a cluster begin", () => {
  const config = { clusterName: "orders", backup: null };
  const [unread, found] = [
    { place: "/a", problem: "away" },
    { place: "/b", has: "WAL" },
  ];
  expect(holdIfStorageWasUsed(config, [])).toBeNull();
  expect(holdIfStorageWasUsed(config, null)).toEqual({
    kind: "wait",
    why: expect.stringContaining("guacamole form"),
  });
  expect(holdIfStorageWasUsed(config, [unread])?.why).toMatch(
    regex`${wording("not-known-whether", "/a")}.*away.*form --name orders`,
  );
  expect(holdIfStorageWasUsed(config, [unread, found])?.why).toMatch(
    /\/b has WAL.*from-backup.*form --name orders/,
  );
  expect(holdIfStorageWasUsed({ ...config, backup: "on tape" }, [])?.why).toContain("(on tape)");
});

describe("a look into the storage", () => {
  const root = mkdtempSync(join(tmpdir(), "guacamole-former-"));
  afterAll(() => rmSync(root, { recursive: true }));
  const fstab = join(root, "fstab");
  writeFileSync(
    fstab,
    `# nfs:/a ${root} nfs\nnfs:/b ${root}/late/ nfs defaults 0 0\na / ext4\nproc /proc proc\n`,
  );
  const look = (made: string, directory: string) => {
    mkdirSync(join(root, made), { recursive: true });
    return findFormerData({ directories: [join(root, directory)], stanzas: [] }, root, fstab);
  };

  test.each(["2026-01-02T030405Z-m1", "000000010000000000000002.gz", "major-18"])(
    "finds %s",
    async (name) => {
      expect(await look(`of-${name}/${name}`, `of-${name}`)).toMatchObject([{ has: name }]);
    },
  );

  test("finds nothing in new storage, also before the directory is made", async () => {
    expect(await look("new/.incoming", "new")).toEqual([]);
    expect(await look("disk/lost+found", "disk/orders/base")).toEqual([]);
  });

  test("does not take the place of a disk for an empty one", async () => {
    expect(await look("late", "late")).toMatchObject([
      { problem: expect.stringContaining(wording("is-not-mounted")) },
    ]);
    expect(await look("bare", "bare/base")).toMatchObject([
      { problem: expect.stringContaining(wording("is-empty-mount-its-disk")) },
    ]);
  });

  test("finds nothing on a disk that is mounted as fstab says", async () => {
    const directories = ["/proc/sys", "/proc/backups/base"];
    expect(await findFormerData({ directories, stanzas: [] }, root, fstab)).toEqual([]);
  });

  test("follows a link to the place of a disk", async () => {
    symlinkSync(join(root, "late"), join(root, "to-late"));
    symlinkSync(join(root, "late/orders"), join(root, "into-late"));
    expect(await look("late", "to-late")).toMatchObject([
      { problem: expect.stringContaining(wording("is-not-mounted")) },
    ]);
    for (const directory of ["into-late", "into-late/", "into-late/base"])
      expect(await look("late", directory)).toMatchObject([
        { problem: expect.stringContaining(wording("leads-to-nothing")) },
      ]);
  });

  test("does not take a program that fails for an empty repository", async () => {
    const stanzas = [{ ...PGBACKREST, program: "/bin/false", stanza: "s" }];
    expect(await findFormerData({ directories: [], stanzas }, root)).toMatchObject([
      { problem: expect.any(String) },
    ]);
  });

  test("is not held up by a stanza that nothing names and that cannot be read", async () => {
    const postgres = { binDir: findPostgres()[0]?.binDirectory, dataDir: join(root, "data") };
    const options = {
      clock: realClock,
      environment: {},
      selfCommand: [],
      config: { postgres, watchdog: { mode: "off" } },
    };
    const storage = new BackupStorageProbe(options as unknown as MemberProcessOptions);
    const findingsOf = async (stanza: string | null) => {
      const places = placesOf({ ...PGBACKREST, program: "/bin/false", stanza }, null);
      while (storage.findingsIn(places) === null) await Bun.sleep(10);
      return storage.findingsIn(places);
    };
    expect(await findingsOf(null)).toEqual([]);
    expect(await findingsOf("orders")).toMatchObject([{ place: "pgBackRest's stanza orders" }]);
  });
});
