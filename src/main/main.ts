/**
 * The entry point of the binary. PostgreSQL runs `guacamole wal` for each WAL file, so that command loads no
 * code of the other commands.
 */
import { isWalCommand, runWal } from "./wal-command.ts";

const argv = process.argv.slice(2);

process.exit(isWalCommand(argv) ? runWal(argv) : await (await import("./command-line.ts")).main(argv));
