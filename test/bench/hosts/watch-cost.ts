/** What the members and the application hosts take from the machine while nothing but the checks happens. */
import { readFileSync } from "node:fs";
import { defined } from "../../../src/base/assert.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { mean, sum } from "../measured.ts";
import { busyShareSince, memoryOf, ofLiving, processorSeconds, processorTicks } from "../resources.ts";
import type { Cost, MemberCost } from "./hosts-report.ts";

const LOOKS = 5;
const ESTABLISHED = "01";

/** @param pids the processes of the application hosts. */
export async function watchCost(
  rival: GuacamoleServers,
  pids: readonly number[],
  seconds: number,
  clock: Clock,
): Promise<Pick<Cost, "members" | "hostsPercent" | "busyShare">> {
  const watches = rival.servers.map(({ name }, index) => watchMember(rival, name, index));
  const [beganMs, ticks, before] = [clock.nowMs(), processorTicks(), secondsOf(pids)];
  for (let look = 0; look < LOOKS; look++) {
    await clock.sleep((1_000 * seconds) / LOOKS);
    for (const watch of watches) watch.look();
  }
  const elapsed = (clock.nowMs() - beganMs) / 1_000;
  return {
    members: watches.map((watch) => watch.end(elapsed)),
    hostsPercent: (100 * (secondsOf(pids) - before)) / elapsed,
    busyShare: busyShareSince(ticks),
  };
}

function watchMember(rival: GuacamoleServers, name: string, index: number) {
  const pids = rival.agents(index);
  const network = `/proc/${defined(pids[0], `a process of ${name}`)}/net`;
  const apiPort = Number(new URL(rival.access(name).origin).port);
  const before = { seconds: secondsOf(pids), accepted: acceptedCount(network) };
  const [open, memories]: [number[], number[]] = [[], []];
  return {
    look(): void {
      open.push(openCount(network, apiPort));
      memories.push(sum(ofLiving(pids, memoryOf).map(({ anonymousMb }) => anonymousMb)));
    },
    end: (elapsed: number): MemberCost => ({
      percent: (100 * (secondsOf(pids) - before.seconds)) / elapsed,
      connectionsPerSecond: (acceptedCount(network) - before.accepted) / elapsed,
      openConnections: mean(open),
      anonymousMb: mean(memories),
    }),
  };
}

function secondsOf(pids: readonly number[]): number {
  return sum(pids.map((pid) => processorSeconds(pid, "without children")));
}

/** The host's `PassiveOpens`, on all its ports. */
function acceptedCount(network: string): number {
  return Number(/^Tcp:(?: -?\d+){5} (\d+)/m.exec(readFileSync(`${network}/snmp`, "utf8"))?.[1]);
}

function openCount(network: string, port: number): number {
  const sockets = ["tcp", "tcp6"].flatMap((file) => readFileSync(`${network}/${file}`, "utf8").split("\n"));
  return sockets.filter((line) => {
    const [, local = "", , state] = line.trim().split(/\s+/);
    return state === ESTABLISHED && Number.parseInt(local.slice(-4), 16) === port;
  }).length;
}
