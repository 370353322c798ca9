import type { MemberId } from "../../../../src/base/ids.ts";
import { ok } from "../../../../src/base/result.ts";
import type { PoolerReport, PoolerStatus } from "../../../../src/cluster/pooler/pooler.ts";
import { type Fake, living, M1, M2, M3, observed, PRIMARY, STANDBY, statusOf } from "../fixture.ts";

/** Gives a member a pooler that serves, unless `over` says otherwise. */
export function setPooler(
  fake: Fake,
  id: MemberId,
  over: Partial<PoolerStatus> = {},
  isConnected = true,
): void {
  const pooler: PoolerStatus = {
    state: "serving",
    address: `m${id.at(-1)}.test:6432`,
    version: "1.24.1",
    primary: "m1",
    standby: "m2",
    clients: 7,
    waiting: 1,
    ...over,
  };
  if (id === M1) fake.local = statusOf(M1, PRIMARY, { pooler });
  else fake.observations.set(id, observed(statusOf(id, STANDBY, { pooler }), { isConnected }));
}

/** Three members, each with a pooler that serves. */
export function pooled(): Fake {
  const fake = living();
  for (const id of [M1, M2, M3]) setPooler(fake, id);
  fake.hosts["describe-pooler"] = () => ok(REPORT);
  return fake;
}

export const REPORT: PoolerReport = {
  state: "serving",
  clients: 7,
  waiting: 1,
  settingsId: "1",
  pools: [
    {
      database: "orders",
      role: "app",
      activeClients: 6,
      waitingClients: 1,
      activeServers: 4,
      idleServers: 2,
      longestWaitMs: 250,
    },
  ],
  counts: { pauses: 3, expiredPauses: 1, crashes: 0 },
};
