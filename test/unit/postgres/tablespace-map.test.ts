import { expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  linkMappedTablespaces,
  tablespaceLocationsOf,
} from "../../../src/postgres/backup/backup-tablespaces.ts";
import { describeRecoveryFailure } from "../../../src/postgres/backup/recovery-log.ts";
import { regex, wording } from "../../support/wording/wording.ts";

test("a backup that was unpacked from tar gets its links before it is recovered", () => {
  const backup = mkdtempSync(join(tmpdir(), "guacamole-map-"));
  try {
    mkdirSync(join(backup, "pg_tblspc"));
    writeFileSync(join(backup, "backup_label"), "");
    writeFileSync(join(backup, "tablespace_map"), "16385 /fast/guacamole-2\n16386 /a b\\\\c\n");
    linkMappedTablespaces(backup);
    expect(Object.fromEntries(tablespaceLocationsOf(backup))).toEqual({
      16385: "/fast/guacamole-2",
      16386: "/a b\\c",
    });
    expect(existsSync(join(backup, "tablespace_map"))).toBe(false);
  } finally {
    rmSync(backup, { recursive: true });
  }
});

test("only a replayed CREATE TABLESPACE gets the advice to clear its directory", () => {
  const start = "2027-01-31 14:02:59.500 UTC postgres";
  const why = 'could not create symbolic link "pg_tblspc/16385": Permission denied';
  const log = `${start} FATAL:  ${why}\n`;
  expect(describeRecoveryFailure(log, "Clear it")).toBe(why);
  const replayed = `${log}${start} CONTEXT:  WAL redo at 0/3000028 for Tablespace/CREATE: 16385 "/fast"\n`;
  expect(describeRecoveryFailure(replayed, "Clear it")).toMatch(
    regex`${wording("its-directory-may-have-files", "/fast")}.* Clear it$`,
  );
});
