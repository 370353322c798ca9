/**
 * Runs a program of this repository in an enclosure: `bun test/support/runner/run-enclosed.ts test/bench/bench.ts …`. Its files are on the
 * disk, as those of the servers that it stands for, unless `--in-memory` stands before its name.
 */
import { resolve } from "node:path";
import { findEnclosure } from "./enclosure.ts";

const isInMemory = process.argv[2] === "--in-memory";
const [program = "", ...rest] = process.argv.slice(isInMemory ? 3 : 2);
const command = [process.execPath, resolve(program), ...rest];
const found = findEnclosure(isInMemory ? "in memory" : "on disk");
if ("refusal" in found)
  process.stderr.write(`not enclosed, and left running if this is killed: ${found.refusal}\n`);
// In a process group of its own: whoever ends this process, in whatever way, the program is told once, and removes its files.
const child = Bun.spawn([...("refusal" in found ? command : found.enclose(command, [process.cwd()]))], {
  stdio: ["inherit", "inherit", "inherit"],
  detached: true,
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
  process.on(signal, () => process.kill(-child.pid, signal));
process.exit(await child.exited);
