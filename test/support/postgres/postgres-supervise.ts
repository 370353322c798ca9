/**
 * The supervisor as a process, for tests that need no compiled binary: `supervise --socket … --data-dir … --bin-dir …`. Its release is
 * what `SUPERVISOR_RELEASE` says.
 */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { parseWatchdogMode } from "../../../src/supervisor/failover/watchdog.ts";
import { watchdogInUse } from "../../../src/supervisor/process/started-with.ts";
import { runSupervisor } from "../../../src/supervisor/supervise.ts";
import { realClock } from "./postgres-clock.ts";

const { values } = parseArgs({
  args: process.argv.slice(2),
  options: {
    socket: { type: "string" },
    "data-dir": { type: "string" },
    "bin-dir": { type: "string" },
    watchdog: { type: "string" },
    "watchdog-device": { type: "string" },
    replace: { type: "boolean" },
  },
});
const shutdown = new AbortController();
process.on("SIGTERM", () => shutdown.abort());
try {
  await runSupervisor({
    dataDirectory: values["data-dir"] ?? "",
    binDirectory: values["bin-dir"] ?? "",
    socketPath: values.socket ?? null,
    clock: realClock,
    diskThreadUrl: new URL("./postgres-disk-thread.ts", import.meta.url).href,
    shutdown: shutdown.signal,
    isContainer: false,
    stopMs: 20_000,
    startedWith: {
      binDirectory: values["bin-dir"] ?? null,
      watchdog: watchdogInUse({
        mode: parseWatchdogMode(values.watchdog ?? "off") ?? "off",
        device: values["watchdog-device"] ?? "/dev/null",
      }),
      environment: null,
    },
    release: process.env["SUPERVISOR_RELEASE"] ?? "of the tests",
    rehearsalCommand: [
      process.execPath,
      resolve(import.meta.dir, "../../../src/main/main.ts"),
      "rehearsal-job",
    ],
    isReplacement: values.replace === true,
  });
  process.exit(0);
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(1);
}
