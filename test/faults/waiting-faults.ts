/** Commits wait on an isolated primary, and something ends their sessions. No client may then find their rows there. */

import { WAIT_MS_MAX } from "../support/limits.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import type { Fault, Injected, Scene } from "./fault.ts";
import { isolate } from "./network-faults.ts";
import { PINNED_LOGIN, PINNED_WRITERS } from "./pinned-writers.ts";

/** Within this time the isolated member has dealt with its clients, and they have looked their rows up. */
const LASTS_MS = 8_000;
/** Within this time each writer has sent its next insert. */
const NEXT_INSERT_MS = 300;
const NO_LIMIT = -1;

async function cutOffWhileWriting(scene: Scene): Promise<Injected> {
  const { cluster, primary } = scene;
  const { acknowledged } = cluster.pinnedWriters;
  const before = acknowledged.size;
  await cluster.until("the pinned writers write", WAIT_MS_MAX, async () => acknowledged.size > before);
  const beganMs = performance.now();
  isolate(scene, primary, cluster.othersThan(primary));
  return { what: primary.name, beganMs, lastsMs: LASTS_MS, mend: () => cluster.network.mend() };
}

async function limitConnections({ cluster }: Scene, limit: number): Promise<void> {
  const statement = `alter role ${PINNED_LOGIN.username} connection limit ${limit}`;
  const refusal = await cluster.sql(await cluster.primary(), statement);
  if (refusal !== "") throw new Error(`${statement}: ${refusal}`);
}

/** The waiting commits take every connection that their role may have. */
async function cutOffCrowded(scene: Scene): Promise<Injected> {
  await limitConnections(scene, PINNED_WRITERS);
  const injected = await cutOffWhileWriting(scene);
  return {
    ...injected,
    mend: async () => {
      await injected.mend?.();
      await limitConnections(scene, NO_LIMIT);
    },
  };
}

/** The next start of PostgreSQL replays the waiting commits. */
function cutOffAnd(strike: (scene: Scene) => unknown): Fault["inject"] {
  return async (scene) => {
    const injected = await cutOffWhileWriting(scene);
    await realClock.sleep(NEXT_INSERT_MS);
    await strike(scene);
    return injected;
  };
}

const WAITING = { expects: "failover", isQuiet: false } as const;

export const WAITING_FAULTS: readonly Fault[] = [
  { ...WAITING, name: "commits wait on an isolated primary that is crowded", inject: cutOffCrowded },
  {
    ...WAITING,
    name: "commits wait on an isolated primary whose PostgreSQL is killed",
    inject: cutOffAnd(({ cluster, primary }) => cluster.signal(primary, "postgres", "SIGKILL")),
  },
  {
    ...WAITING,
    name: "commits wait on an isolated primary whose host restarts",
    inject: cutOffAnd(async ({ cluster, primary }) => {
      await cluster.killAllOf(primary);
      await cluster.boot(primary);
    }),
  },
];
