/**
 * A Bun macro that compiles `hold-cancel.c`. It runs while guacamole is compiled, and its result becomes a
 * constant in the executable.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NEWEST_TESTED_MAJOR } from "../../cluster/members/tested-majors.ts";

/** Without a C library the module needs no version of one, and without a build id it is reproducible. */
const FLAGS = [
  ...[
    "-std=c11",
    "-O2",
    "-Wall",
    "-ffreestanding",
    "-fno-stack-protector",
    "-fPIC",
    "-shared",
    "-nostdlib",
    "-s",
  ],
  ...["-Wl,--build-id=none,-z,noexecstack,-z,now,-z,relro", `-DNEWEST_TESTED_MAJOR=${NEWEST_TESTED_MAJOR}`],
];

/**
 * Returns the module in base64. The variable `CC` names the compiler, as for another architecture.
 * @throws {Error} with the compiler's message.
 */
export function compileHoldCancel(): string {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-module-"));
  try {
    const output = join(directory, "hold-cancel.so");
    const compiler = (process.env["CC"] ?? "cc").split(" ");
    const { success, stderr } = Bun.spawnSync([...compiler, ...FLAGS, "-o", output, "hold-cancel.c"], {
      cwd: import.meta.dir,
    });
    if (!success) throw new Error(`hold-cancel.c cannot be compiled: ${stderr}`);
    return readFileSync(output).toString("base64");
  } finally {
    rmSync(directory, { recursive: true });
  }
}
