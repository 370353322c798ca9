import { afterEach, beforeEach } from "bun:test";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/**
 * Returns the path of a file in a directory that is empty at the start of each test. The directory is in memory if possible: that a sync is enough is tested
 * in `test/unit/disk`.
 */
export function fileOfEachTest(name: string): () => string {
  let directory = "";
  beforeEach(() => {
    directory = mkdtempSync(join(existsSync("/dev/shm") ? "/dev/shm" : tmpdir(), "guacamole-state-"));
  });
  afterEach(() => rmSync(directory, { recursive: true, force: true }));
  return () => join(directory, name);
}
