/**
 * Runs programs for arm64 under QEMU, and changes nothing on this machine. Debian's package would register the emulator with the kernel for
 * everybody, so it is only unpacked.
 */
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { release, tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "../../../src/packaging/package-tree.ts";
import { ROOT } from "../source-tree.ts";

/** Below the clone. */
export const EMULATOR_DIRECTORY = ".tools/qemu-arm64-trixie";
const EXECUTABLE = "dist/arm64/guacamole";

const RECIPE = `
mmdebstrap --variant=extract --include=qemu-user,libc6-arm64-cross trixie root
mv root/usr/bin/qemu-aarch64 root/usr/aarch64-linux-gnu/lib .
rm -rf root
chmod -R a+rX .
`;

/** An ELF file for AArch64, by its header. With `P` the interpreter gets the program's path, and then all its arguments. */
const RULE = (interpreter: string) => String.raw`:guacamole-arm64:M:18:\xb7\x00::${interpreter}:P`;

/** Whether a run includes the test that emulates. */
export function needsArm64({ path }: { readonly path: string }): boolean {
  return "test/packages/arm64.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** For the runner, since tests have no network. Does nothing where it cannot be done. @throws {Error} with what a program says. */
export function prepareArm64(): void {
  if (process.arch !== "x64" || process.getuid?.() !== 0 || Bun.which("mmdebstrap") === null) return;
  run(["make", "--silent", "-C", ROOT, "build-arm64"]);
  const directory = join(ROOT, EMULATOR_DIRECTORY);
  if (existsSync(directory)) return;
  const unfinished = `${directory}.${process.pid}`;
  mkdirSync(unfinished);
  try {
    run(["sh", "-euc", `cd "$1"${RECIPE}`, "sh", unfinished]);
    // Another run may have been faster.
    if (!existsSync(directory)) renameSync(unfinished, directory);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}

/** Why nothing can be emulated. Null: it can. */
export function whyNoArm64(): string | null {
  return [EMULATOR_DIRECTORY, EXECUTABLE].every((path) => existsSync(join(ROOT, path)))
    ? null
    : "there is no emulator of arm64 in .tools: root on amd64 gets it with the package mmdebstrap";
}

/** Why emulated programs cannot start each other, as a member and its supervisor do. Null: they can. */
export function whyNoOwnFormats(): string | null {
  const [major = 0, minor = 0] = release().split(".", 2).map(Number);
  if (major < 6 || (major === 6 && minor < 7)) return "before Linux 6.7, binfmt_misc is the whole machine's";
  if (process.getuid?.() !== 0) return "only root can give a user namespace all users";
  const mount = ["mount", "-t", "binfmt_misc", "none", "/mnt"];
  const tried = Bun.spawnSync(["unshare", "--user", "--map-root-user", "--mount", ...mount]);
  return tried.success ? null : `a user namespace gets no binfmt_misc: ${tried.stderr.toString().trim()}`;
}

/** The emulator and the executable, where every user can run them. */
export class Arm64 {
  readonly directory = mkdtempSync(join(tmpdir(), "guacamole-arm64-"));
  readonly executable = join(this.directory, "guacamole");
  /** A prefix that runs one program, which cannot start another for arm64. */
  readonly emulate = [join(this.directory, "qemu-aarch64"), "-L", this.directory];
  #holder: Bun.Subprocess | null = null;

  constructor() {
    cpSync(`${join(ROOT, EMULATOR_DIRECTORY)}/`, this.directory, { recursive: true, dereference: true });
    cpSync(join(ROOT, EXECUTABLE), this.executable);
    run(["chmod", "-R", "a+rX", this.directory]);
  }

  /**
   * Makes a user namespace with this machine's users, in which the kernel starts the emulator by itself. It has a binfmt_misc of its own,
   * which goes with it.
   *
   * @returns a prefix that runs a command there.
   */
  async enterable(): Promise<readonly string[]> {
    const refusal = whyNoOwnFormats();
    if (refusal !== null) throw new Error(refusal);
    const holder = Bun.spawn(["unshare", "--user", "--mount", "sh", "-c", "echo; exec cat"], {
      stdin: "pipe",
    });
    this.#holder = holder;
    await holder.stdout.getReader().read();
    for (const map of ["uid_map", "gid_map"]) writeFileSync(`/proc/${holder.pid}/${map}`, "0 0 65536\n");
    const [interpreter, formats] = [join(this.directory, "interpreter"), join(this.directory, "formats")];
    const script = `#!/bin/sh\nfile=$1 name=$2\nshift 2\nexec ${this.emulate.join(" ")} -0 "$name" "$file" "$@"\n`;
    writeFileSync(interpreter, script);
    chmodSync(interpreter, 0o755);
    mkdirSync(formats);
    const enter = ["nsenter", `--target=${holder.pid}`, "--user", "--mount", "--"];
    // The machine's own is never mounted here: a kernel that has no other refuses the mount in a user namespace.
    const register = `mount -t binfmt_misc none "$1"; printf %s "$2" > "$1/register"`;
    run([...enter, "sh", "-euc", register, "sh", formats, RULE(interpreter)]);
    return enter;
  }

  async remove(): Promise<void> {
    this.#holder?.kill();
    await this.#holder?.exited;
    rmSync(this.directory, { recursive: true, force: true });
  }
}
