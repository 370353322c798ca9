import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { isolateCopyFromSymlinks } from "../../../src/postgres/backup/cut-links.ts";
import { wording } from "../../support/wording/wording.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-links-"));
afterAll(() => rmSync(root, { recursive: true }));

function dataWith(name: string, tablespace: string): string {
  const links = join(root, name, "pg_tblspc");
  for (const directory of [links, resolve(links, tablespace)]) mkdirSync(directory, { recursive: true });
  symlinkSync(tablespace, join(links, "16384"));
  return join(root, name);
}

test("only a copy whose tablespaces have places of their own is recovered", async () => {
  const data = dataWith("data", join(root, "fast"));
  await expect(
    isolateCopyFromSymlinks(dataWith("own", join(root, "fast", "guacamole-1")), data),
  ).resolves.toBeUndefined();
  await expect(isolateCopyFromSymlinks(dataWith("shared", join(root, "fast")), data)).rejects.toThrow(
    wording("share-with-present-data"),
  );
  await expect(
    isolateCopyFromSymlinks(dataWith("inside", "../guacamole-tablespaces/16384"), data),
  ).rejects.toThrow(wording("lies-inside-data"));
});
