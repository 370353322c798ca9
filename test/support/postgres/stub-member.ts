/**
 * What a member does for a lease, and nothing else: says who it is, and has each stamp confirmed at once.
 * `--socket … --epoch … --lease-ms …`
 */
import { parseArgs } from "node:util";
import type { Epoch } from "../../../src/base/ids.ts";
import { processStartTicks } from "../../../src/supervisor/process/process-table.ts";
import { connectSupervisor } from "../../../src/supervisor/socket/client.ts";
import { patientClock, realClock } from "./postgres-clock.ts";

const { values } = parseArgs({
  args: process.argv.slice(2),
  options: { socket: { type: "string" }, epoch: { type: "string" }, "lease-ms": { type: "string" } },
});
const durationMs = Number(values["lease-ms"]);

const connected = await connectSupervisor({ socketPath: values.socket ?? "", clock: patientClock });
if (!connected.ok) throw new Error(connected.error);
const supervisor = connected.value;
const startTicks = processStartTicks(process.pid) ?? 0;
await supervisor.request({ kind: "hello", pid: process.pid, startTicks });
process.stdout.write(`member ${process.pid}\n`);
for (;;) {
  const seen = await supervisor.request({ kind: "look" });
  if (seen.ok) {
    const { stampMs = 0 } = seen.look;
    const epoch = Number(values.epoch) as Epoch;
    await supervisor.request({ kind: "extend-lease", epoch, stampMs, durationMs });
  }
  await realClock.sleep(durationMs / 12);
}
