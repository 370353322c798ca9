/**
 * Debian's builds of PgBouncer, whichever Debian this is: each lies in `.tools` with its libraries, behind a script. Tests have no
 * network, so the runner makes them first. `bun test/support/pooler/pgbouncer.ts` does so too, and prints the program of Debian 13.
 */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../source-tree.ts";

/** Debian 13 has 1.24. Debian 12 has 1.18, which is too old. */
export const SUITES = ["trixie", "bookworm"] as const;
type Suite = (typeof SUITES)[number];

/** Runs in an empty directory. */
const RECIPE = `
mmdebstrap --variant=extract --include=pgbouncer "$1" root
loader=$(find root -type f -name 'ld-linux*' | head -n 1)
libraries=$(find root -type d -path '*/lib/*-linux-gnu' | paste -s -d :)
mkdir lib
cp root/usr/sbin/pgbouncer lib/
cp "$loader" lib/loader
"$loader" --library-path "$libraries" --list lib/pgbouncer | sed -n 's/^\\tlib.* => \\(.*\\) (0x.*/\\1/p' | xargs cp -L -t lib
rm -rf root
cat > pgbouncer <<'END'
#!/bin/sh
lib=$(dirname "$(readlink -f "$0")")/lib
exec "$lib/loader" --library-path "$lib" "$lib/pgbouncer" "$@"
END
chmod -R a+rX . && chmod 755 pgbouncer
`;

/** Below the clone. It can be copied as a whole. */
export const pgBouncerDirectory = (suite: Suite = "trixie"): string => `.tools/pgbouncer-${suite}`;

export const pgBouncerProgram = (suite: Suite = "trixie"): string =>
  join(ROOT, pgBouncerDirectory(suite), "pgbouncer");

/** Why the tests of the pooler cannot run. Null: they can. */
export function whyNoPgBouncer(): string | null {
  return SUITES.every((suite) => existsSync(pgBouncerProgram(suite)))
    ? null
    : "there is no PgBouncer in .tools: root gets it with the package mmdebstrap";
}

/** Does nothing where it cannot be done. @throws {Error} with what mmdebstrap says. */
export function fetchPgBouncers(): void {
  if (process.getuid?.() !== 0 || Bun.which("mmdebstrap") === null) return;
  for (const suite of SUITES.filter((each) => !existsSync(pgBouncerProgram(each)))) {
    const directory = join(ROOT, pgBouncerDirectory(suite));
    const unfinished = `${directory}.${process.pid}`;
    mkdirSync(unfinished, { recursive: true });
    try {
      const done = Bun.spawnSync(["sh", "-euc", RECIPE, "sh", suite], { cwd: unfinished, stdin: "ignore" });
      if (!done.success) throw new Error(`no PgBouncer of ${suite}: ${done.stderr.toString().slice(-2000)}`);
      // Another run may have been faster.
      if (!existsSync(directory)) renameSync(unfinished, directory);
    } finally {
      rmSync(unfinished, { recursive: true, force: true });
    }
  }
}

if (import.meta.main) {
  fetchPgBouncers();
  process.stdout.write(`${whyNoPgBouncer() ?? pgBouncerProgram()}\n`);
}
