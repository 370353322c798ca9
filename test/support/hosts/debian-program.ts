/** Programs of another Debian than this one, unpacked into `.tools` with their libraries. Nothing is installed on the machine. */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { ROOT } from "../source-tree.ts";

/**
 * Unpacks packages and all that they depend on into `root`. Its arguments are those of mmdebstrap. The lists of unstable expire within a week, so the
 * machine's own setting decides whether those of a mirror that lags are accepted.
 */
const UNPACK = `
unpack() {
  apt-config dump Acquire::Check-Valid-Until > apt.conf
  mmdebstrap --variant=extract --aptopt=./apt.conf "$@"
  rm apt.conf
  loader=$(find root -type f -name 'ld-linux*' | head -n 1)
  libraries=$(find root -type d -path '*/lib/*-linux-gnu' | paste -s -d :)
}`;

/** Takes the suite, the package and its program. A program that starts itself again does so through the script. */
const BEHIND_A_SCRIPT = `
unpack --include="$2" "$1" root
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

/** Takes the package, the directory of its programs, and where the result will lie. Only what is built from the package's source may come from experimental. */
const AS_A_TREE = `
printf 'Package: src:%s\\nPin: release a=experimental\\nPin-Priority: 500\\n' "$1" > preferences
add_experimental='sed -i "p; s/ unstable / experimental /" "$1/etc/apt/sources.list"'
unpack --include="$1,patchelf" --setup-hook='copy-in preferences /etc/apt' --setup-hook="$add_experimental" unstable root
for program in "root$2"/*; do
  "$loader" --library-path "$libraries" root/usr/bin/patchelf --set-interpreter "$3/\${loader#root/}" \\
    --force-rpath --set-rpath "$3/$(dirname "\${loader#root/}")" "$program"
done
mv root/usr . && rm -rf root preferences
chmod -R a+rX .
`;

/**
 * Takes the packages, the sources that may come from experimental, and the programs. Each program gets a script that tells it where its
 * libraries and modules are.
 */
const WITH_INTERPRETERS = `
for source in $2; do printf 'Package: src:%s\\nPin: release a=experimental\\nPin-Priority: 500\\n\\n' "$source"; done > preferences
add_experimental='sed -i "p; s/ unstable / experimental /" "$1/etc/apt/sources.list"'
list_versions='for each in "$1"/var/cache/apt/archives/*.deb; do dpkg-deb --show "$each"; done > versions'
unpack --include="$1" --setup-hook='copy-in preferences /etc/apt' --setup-hook="$add_experimental" \\
  --extract-hook="$list_versions" unstable root
ln -s "\${loader#root/}" loader
mv root/usr . && rm -rf root preferences usr/share/doc usr/share/locale
for name in $3; do
  cat > "$name" <<'END'
#!/bin/sh
self=$(readlink -f "$0")
usr=$(dirname "$self")/usr
lib=$(dirname "$(readlink -f "$usr/../loader")")
list() { IFS=:; echo "$*"; }
export PYTHONHOME="$usr" PYTHONPATH="$usr/lib/python3/dist-packages"
export RUBYLIB="$(list "$usr"/lib/ruby/vendor_ruby "$usr"/lib/ruby/[0-9]* "$lib"/ruby/[0-9]*)"
export GEM_PATH="$(list "$usr"/share/rubygems-integration/all "$lib"/rubygems-integration/* "$usr"/lib/ruby/gems/*)"
exec "$usr/../loader" --library-path "$lib" --argv0 "$self" "$usr/bin/$(basename "$self")" "$@"
END
  chmod 755 "$name"
done
chmod -R a+rX .
`;

/**
 * Makes `.tools/<program>-<suite>/<program>`, a script that runs it with its own libraries. The directory can be copied as a whole. Does nothing
 * where it cannot be done.
 *
 * @param suite such as `trixie` or `unstable`.
 * @param path in the package of the same name.
 * @throws {Error} with what mmdebstrap says.
 */
export function fetchDebianProgram(suite: string, path: string): void {
  const name = basename(path);
  make(join(ROOT, ".tools", `${name}-${suite}`), BEHIND_A_SCRIPT, [suite, name, path]);
}

/**
 * Makes `<directory>/usr` with a package of unstable, or else of experimental, whose programs start each other or load modules. They are real executables
 * that name their libraries by the full path, so the directory cannot be moved. Does nothing where it cannot be done.
 *
 * @param programs their directory in the package.
 * @throws {Error} with what mmdebstrap says.
 */
export function fetchDebianTree(directory: string, name: string, programs: string): void {
  make(directory, AS_A_TREE, [name, programs, directory]);
}

export interface DebianPackages {
  readonly packages: readonly string[];
  /** The source packages whose version in experimental is taken, if there is one. */
  readonly experimental?: readonly string[];
  /** The programs of `/usr/bin` that get a script of the same name in the directory, such as `python3`. */
  readonly programs: readonly string[];
}

/**
 * Makes `<directory>/usr` with packages of unstable that are written in Python, Ruby or another language, and `<directory>/versions` with their
 * versions. The directory can be copied as a whole. Does nothing where it cannot be done.
 *
 * @throws {Error} with what mmdebstrap says.
 */
export function fetchDebianPackages(
  directory: string,
  { packages, experimental = [], programs }: DebianPackages,
): void {
  make(directory, WITH_INTERPRETERS, [packages.join(","), experimental.join(" "), programs.join(" ")]);
}

/** Runs the recipe in an empty directory, which gets its name only when it is complete. */
function make(directory: string, recipe: string, args: readonly string[]): void {
  if (existsSync(directory) || process.getuid?.() !== 0 || Bun.which("mmdebstrap") === null) return;
  const unfinished = join(dirname(directory), `unfinished-${basename(directory)}.${process.pid}`);
  mkdirSync(unfinished, { recursive: true });
  try {
    const command = ["sh", "-euc", UNPACK + recipe, "sh", ...args];
    const done = Bun.spawnSync(command, { cwd: unfinished, stdin: "ignore" });
    if (!done.success) throw new Error(`no ${basename(directory)}: ${done.stderr.toString().slice(-2000)}`);
    // Another run may have been faster.
    if (!existsSync(directory)) renameSync(unfinished, directory);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}
