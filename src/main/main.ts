/**
 * The entry point of the binary. PostgreSQL runs `guacamole wal` for each WAL file, so that command loads no
 * code of the other commands.
 */
import { isDaemonCommand } from "../cli/program/daemon-command.ts";
import { isWalCommand, runWal } from "./wal-command.ts";

const argv = process.argv.slice(2);

if (isWalCommand(argv)) process.exit(runWal(argv));

// The settings come before all other code. With its default sizes, the runtime can lack the memory for its
// compiler, without which the C library cannot be loaded.
const { applyRuntimeSettings, limitRuntimeSizes } = await import("./process/runtime-settings.ts");
if (isDaemonCommand(argv)) applyRuntimeSettings(argv[0] === "run");
else limitRuntimeSizes();

process.exit(await (await import("./command-line.ts")).main(argv));
