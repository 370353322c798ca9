/** Programs of another Debian than this one: each lies in `.tools` with its libraries, behind a script. */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { ROOT } from "../source-tree.ts";

/** Runs in an empty directory, with the suite, the package and its program. One that starts itself again does so through the script. */
const RECIPE = `
mmdebstrap --variant=extract --include="$2" "$1" root
loader=$(find root -type f -name 'ld-linux*' | head -n 1)
libraries=$(find root -type d -path '*/lib/*-linux-gnu' | paste -s -d :)
mkdir lib
cp "root$3" lib/
cp "$loader" lib/loader
"$loader" --library-path "$libraries" --list "lib/$2" | sed -n 's/^\\tlib.* => \\(.*\\) (0x.*/\\1/p' | xargs cp -L -t lib
rm -rf root
cat > "$2" <<'END'
#!/bin/sh
self=$(readlink -f "$0")
lib=$(dirname "$self")/lib
exec "$lib/loader" --library-path "$lib" --argv0 "$self" "$lib/$(basename "$self")" "$@"
END
chmod -R a+rX . && chmod 755 "$2"
`;

/** Does nothing where it cannot be done. @param path in the package of the same name. @throws {Error} with what mmdebstrap says. */
export function fetchDebianProgram(suite: string, path: string): void {
  const name = basename(path);
  const directory = join(ROOT, ".tools", `${name}-${suite}`);
  if (existsSync(directory) || process.getuid?.() !== 0 || Bun.which("mmdebstrap") === null) return;
  const unfinished = `${directory}.${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  try {
    const command = ["sh", "-euc", RECIPE, "sh", suite, name, path];
    const done = Bun.spawnSync(command, { cwd: unfinished, stdin: "ignore" });
    if (!done.success) throw new Error(`no ${name} of ${suite}: ${done.stderr.toString().slice(-2000)}`);
    // Another run may have been faster.
    if (!existsSync(directory)) renameSync(unfinished, directory);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}
