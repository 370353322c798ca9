/** What application hosts with the printed HAProxy cost a cluster, and how soon they hear of a failover: this build, and then a release. */

import { HAPROXY } from "../../support/applications/local-haproxy.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_8_0 } from "../../support/releases/releases.ts";
import { whyNoHaproxy } from "../../support/status/haproxy.ts";
import { openArena, until } from "../failover/arena.ts";
import { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { output, say } from "../program.ts";
import type { Stage } from "../stage.ts";
import { type Crowd, prepareHosts } from "./application-hosts.ts";
import {
  type BuildReport,
  type Cost,
  type Failover,
  type HostsReport,
  isFull,
  MOST_HOSTS,
  mostHostsThatFit,
} from "./hosts-report.ts";
import { failInTurn } from "./quick-failovers.ts";
import { watchCost } from "./watch-cost.ts";

export interface HostsEffort {
  /** The failovers of each kind. */
  readonly rounds: number;
  /** How long each number of hosts is watched. */
  readonly seconds: number;
}

/** After its failovers, a member compiles and collects garbage for a while. */
const REST_MS = 6_000;
const CROWDS: readonly Crowd[] = [
  // The row without hosts is subtracted from the others, so it keeps further away from the failovers.
  ...[1, 0, 10].map((hosts) => ({ hosts, isReal: true })),
  ...[10, 30, 100, MOST_HOSTS].map((hosts) => ({ hosts, isReal: false })),
];

/** @param beside the build to compare with. The default is 0.8.0. */
export async function measureHosts(stage: Stage, effort: HostsEffort, beside?: string): Promise<HostsReport> {
  const refusal = whyNoHaproxy ?? whyNoPgBouncer();
  if (refusal !== null) throw new Error(refusal);
  const peerBinary = beside ?? releasedBinary(RELEASE_0_8_0);
  const ours = await measureBuild(stage.ours.binary, stage, effort);
  const peer = await measureBuild(peerBinary, stage, effort);
  return { ...effort, haproxy: /version ([\d.]+)/.exec(output([HAPROXY, "-v"]))?.[1] ?? "", ours, peer };
}

async function measureBuild(
  binary: string,
  stage: Stage,
  { rounds, seconds }: HostsEffort,
): Promise<BuildReport> {
  const { cleanUps, directory } = stage;
  const { clock } = stage.common;
  const rival = new GuacamoleServers({ ...stage.ours, binary, pgbouncer: pgBouncerProgram() });
  const arena = await openArena(rival, cleanUps, clock);
  const starter = await prepareHosts(output([binary, "haproxy", "--config", rival.configPath]), directory);
  const among = async <T>(crowd: Crowd, work: (pids: readonly number[]) => Promise<T>): Promise<T> => {
    const { pids, remove } = await starter.start(crowd);
    return work(pids).finally(remove);
  };
  const fail = (kinds: readonly Failover["failure"][], jitterMs: number) => {
    const failures = Array.from({ length: rounds }, () => kinds).flat();
    return failInTurn({ failures, jitterMs, startHaproxy: starter.startHaproxy }, arena, clock);
  };

  say(`bench: ${rival.version}: ${rounds} crashes and switchovers`);
  const alone = await fail(["crash", "switchover"], starter.answerMs);

  await clock.sleep(REST_MS);
  const costs: Cost[] = [];
  for (const crowd of CROWDS) {
    // The largest crowd runs even so, to show whether an overload causes a failover.
    if (costs.some((cost) => !cost.isReal && isFull(cost, costs)) && crowd.hosts < MOST_HOSTS) continue;
    const before = await rival.failoverCount();
    const cost = await among(crowd, (pids) => watchCost(rival, pids, seconds, clock));
    await until(clock, "the cluster is at rest", () => rival.isSettled(null));
    costs.push({ ...crowd, ...cost, strays: (await rival.failoverCount()) - before });
    say(`bench: ${rival.version}: ${crowd.hosts} hosts, cores ${Math.round(100 * cost.busyShare)} % busy`);
  }

  costs.sort((a, b) => a.hosts - b.hosts);
  const hosts = mostHostsThatFit(costs);
  say(`bench: ${rival.version}: ${rounds} crashes with ${hosts} hosts`);
  // The many hosts are in all phases at once, so these crashes need no random wait.
  const crowded = await among({ hosts, isReal: false }, () => fail(["crash"], 0));
  await cleanUps.run();
  return { version: rival.version, group: starter.group, costs, alone, crowded: { ...crowded, hosts } };
}
