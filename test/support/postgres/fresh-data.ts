/** `initdb` takes more of a processor than most tests do. So each process runs it once for each installation, and copies the result. */
import { mkdtempSync, renameSync } from "node:fs";
import { join } from "node:path";
import { removeAfterExit } from "../runner/janitor.ts";

const originals = new Map<string, string>();

/** @param key the same for all whose `initdb` makes the same data. They get one system identifier. */
export async function makeFreshData(
  key: string,
  dataDirectory: string,
  initdb: () => Promise<unknown>,
): Promise<void> {
  const original = originals.get(key);
  if (original !== undefined) {
    copyWhole(original, dataDirectory);
    return;
  }
  await initdb();
  const place = mkdtempSync("/tmp/gcm-fresh-");
  removeAfterExit(place);
  copyWhole(dataDirectory, join(place, "data"));
  originals.set(key, join(place, "data"));
}

/** A supervisor may look at any moment, and must not find half of it. */
function copyWhole(from: string, to: string): void {
  const copied = Bun.spawnSync(["cp", "-a", from, `${to}.copying`]);
  if (!copied.success) throw new Error(`${from} was not copied: ${copied.stderr.toString()}`);
  renameSync(`${to}.copying`, to);
}
