/**
 * Debian's Patroni and etcd, unpacked in `.tools` with what they need. Installed, their files in /etc would look to a takeover like those of
 * a manager. Tests have no network, so the runner fetches them first.
 */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../source-tree.ts";

/** Runs in an empty directory. */
const RECIPE = `
mkdir -p packages/partial
apt-get install -qq --download-only --reinstall --no-install-recommends -o Dir::Cache::archives="$PWD/packages" -o Debug::NoLocking=1 \\
  patroni python3-etcd etcd-server
for package in packages/*.deb; do dpkg -x "$package" .; done
rm -rf packages
chmod -R a+rX .
`;

/** It can be copied as a whole. */
export const PATRONI_DIRECTORY = join(ROOT, ".tools/patroni");
/** The packages' own, whichever else is on the path. */
export const PYTHON = "/usr/bin/python3";

/** Null: it is here. */
export function whyNoPatroni(): string | null {
  return existsSync(PATRONI_DIRECTORY) ? null : "there is no Patroni in .tools: root gets it with apt-get";
}

/** Does nothing where it cannot be done. @throws {Error} with what apt says. */
export function fetchPatroni(): void {
  const canFetch = process.getuid?.() === 0 && Bun.which("apt-get") !== null && existsSync(PYTHON);
  if (whyNoPatroni() === null || !canFetch) return;
  const unfinished = `${PATRONI_DIRECTORY}.${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  try {
    const done = Bun.spawnSync(["sh", "-euc", RECIPE], { cwd: unfinished, stdin: "ignore" });
    if (!done.success) throw new Error(`no Patroni: ${done.stderr.toString().slice(-2000)}`);
    // Another run may have been faster.
    if (!existsSync(PATRONI_DIRECTORY)) renameSync(unfinished, PATRONI_DIRECTORY);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}
