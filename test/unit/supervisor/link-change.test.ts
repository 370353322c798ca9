/** The data directory's symbolic link changes after the supervisor has resolved it. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { linkChangeOf, statePaths } from "../../../src/supervisor/state-directory.ts";

const root = realpathSync(mkdtempSync(join(tmpdir(), "link-")));
afterAll(() => rmSync(root, { recursive: true, force: true }));

test("a link is a change when it appears or leads elsewhere, and not when its target is merely missing", () => {
  const [data, large] = [join(root, "data"), join(root, "large")];
  const relink = (target: string) => {
    rmSync(data, { force: true });
    symlinkSync(target, data);
  };
  mkdirSync(data);
  const plain = statePaths(data);
  renameSync(data, large);
  expect(linkChangeOf(plain)).toBeNull();
  relink(large);
  expect(linkChangeOf(plain)).toEqual({ target: large, isUsable: true });

  const linked = statePaths(data);
  expect(linkChangeOf(linked)).toBeNull();
  rmSync(large, { recursive: true });
  expect(linkChangeOf(linked)).toBeNull();
  relink("unmounted/data");
  expect(linkChangeOf(linked)).toEqual({ target: join(root, "unmounted/data"), isUsable: false });
  relink(data);
  expect(linkChangeOf(linked)).toBeNull();
});
