/**
 * Short sequences of faults that random histories hit too rarely. Each leads a healthy cluster to the point at which one safety rule is all that
 * prevents a loss. The seed still decides who leads, how long each message takes and when clients write.
 */
import { defined } from "../../../src/base/assert.ts";
import { leaseMsOf, memberById } from "../../../src/cluster/state.ts";
import { type Host, losePower } from "./host.ts";
import type { Simulation } from "./simulation.ts";

const HOUR_MS = 3_600_000;
/** This is long enough for a failover, also if it waits for a lease. */
const FAILOVER_MS = 8_000;

/** A healthy cluster as an ambush sees it: the primary, two of its standbys, and what can be done to them. */
export class Scene {
  readonly simulation: Simulation;
  readonly primary: Host;
  readonly one: Host;
  readonly other: Host;

  constructor(simulation: Simulation) {
    this.simulation = simulation;
    this.runUntil(() => simulation.isWhole() && simulation.world.latest.reign?.pendingCohort === null);
    const { hosts, latest } = simulation.world;
    const standbys = hosts.filter(({ id }) => id !== latest.reign?.primaryId);
    this.primary = defined(
      hosts.find((host) => !standbys.includes(host)),
      "a whole cluster has a primary",
    );
    this.one = defined(standbys[0], "there are standbys");
    this.other = defined(standbys.at(-1), "there are standbys");
  }

  run(durationMs: number): void {
    this.runUntil(() => false, durationMs);
  }

  /** With some seeds the moment never comes. The ambush then goes on, and provokes nothing. */
  runUntil(isThere: () => boolean, durationMsMax = FAILOVER_MS): void {
    const { world } = this.simulation;
    for (const endMs = world.nowMs + durationMsMax; world.nowMs < endMs && !isThere();)
      this.simulation.step(false);
  }

  cut(host: Host, ...others: readonly Host[]): void {
    const { network } = this.simulation.world;
    for (const { name } of others.filter((each) => each !== host)) {
      network.cut(host.name, name);
      network.cut(name, host.name);
    }
  }

  isolate(host: Host): void {
    this.cut(host, ...this.simulation.world.hosts);
  }

  /** The standby misses commits that the other one acknowledges. */
  leaveBehind(standby: Host): void {
    this.cut(standby, this.primary);
    this.run(400);
  }
}

export type Ambush = (scene: Scene) => void;

export function isolatedPrimary(scene: Scene): void {
  scene.isolate(scene.primary);
  scene.run(FAILOVER_MS);
}

export function isolatedPrimaryWithClockSetBack(scene: Scene): void {
  scene.isolate(scene.primary);
  scene.run(100);
  scene.primary.wallOffsetMs -= HOUR_MS;
  scene.run(FAILOVER_MS);
}

/** Copies of the last grant go on arriving at an isolated primary, each later than the one before. */
export function lateGrants(scene: Scene): void {
  const { primary } = scene;
  const { process, supervisor } = primary;
  if (process === null || supervisor.lease === null) return;
  const durationMs = leaseMsOf(scene.simulation.world.latest);
  const { epoch, leftMs } = supervisor.lease;
  const grant = { epoch, stampMs: Math.floor(supervisor.stampMs + leftMs - durationMs), durationMs };
  scene.isolate(primary);
  for (let count = 0; count < 8; count += 1) {
    process.enter(() => void process.takeLease(grant));
    scene.run(1_000);
  }
}

/** The new primary dies before the standby that is behind has caught up. The old primary comes back only to vote. */
export function secondFailoverTooSoon(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  scene.leaveBehind(other);
  losePower(primary);
  scene.runUntil(() => one.postgres.promotion !== "none");
  losePower(one);
  simulation.world.network.mendAll();
  primary.postgres.isDiskStuck = true;
  simulation.faults.boot(primary);
  scene.run(FAILOVER_MS);
}

/** A successor's supervisor restarts during a slow promotion, and the epoch ends before that promotion does. */
export function supervisorRestartsDuringPromotion(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  const successorOf = () => [one, other].find(({ postgres }) => postgres.promotion === "told");
  simulation.people.suspectNeedlessly();
  scene.runUntil(() => successorOf() !== undefined);
  const { supervisor } = successorOf() ?? primary;
  supervisor.slowWork = {
    work: "recovery",
    untilMs: simulation.world.nowMs + FAILOVER_MS / 2,
    advances: true,
  };
  supervisor.end();
  supervisor.begin();
  simulation.people.suspectNeedlessly();
  scene.run(FAILOVER_MS);
}

/** The standby with the most WAL has paused its replay, and a record that it has not replayed is damaged. */
function damageTheBestStandby(scene: Scene): void {
  const { postgres } = scene.one;
  postgres.pausedServer = postgres.server;
  scene.run(200);
  const at = postgres.wal.length;
  scene.run(200);
  scene.leaveBehind(scene.other);
  postgres.damage = { of: postgres.wal, at };
  losePower(scene.primary);
}

export function damageAheadOfReplay(scene: Scene): void {
  damageTheBestStandby(scene);
  scene.run(FAILOVER_MS);
}

/** After its restart, the damaged standby seems to have less WAL than the one that lacks commits. */
export function restartWithDamagedWal(scene: Scene): void {
  damageTheBestStandby(scene);
  scene.one.postgres.crash();
  scene.run(FAILOVER_MS);
}

export function failoversInACongestedNetwork(scene: Scene): void {
  const { simulation } = scene;
  simulation.world.network.isCongested = true;
  for (let count = 0; count < 6; count += 1) {
    simulation.people.suspectNeedlessly();
    scene.runUntil(() => simulation.isWhole());
  }
  simulation.world.network.isCongested = false;
}

/** The primary crashes with records that no standby has, is appointed again, and is isolated before it has sent them. */
export function promotedWithUnsentRecords(scene: Scene): void {
  const { simulation, primary } = scene;
  const standbys = simulation.world.hosts.filter((host) => host !== primary);
  for (const { postgres } of standbys) postgres.isFrozen = true;
  scene.run(400);
  primary.postgres.crash();
  scene.runUntil(() => primary.postgres.kind === "standby");
  scene.run(500);
  for (const { postgres } of standbys) postgres.thaw();
  scene.runUntil(() => primary.postgres.promotion !== "none");
  scene.isolate(primary);
  scene.run(FAILOVER_MS);
}

export function failoverWhileTheToolIsAway(scene: Scene): void {
  const { simulation } = scene;
  scene.run(3_000);
  simulation.isToolAway = true;
  scene.run(12_000);
  losePower(scene.primary);
  scene.run(FAILOVER_MS);
  simulation.isToolAway = false;
  scene.run(1_000);
}

export function cloneWhileAStandbyIsBehind(scene: Scene): void {
  const { simulation, one, other } = scene;
  scene.leaveBehind(other);
  const operationId = simulation.world.newOperationId();
  simulation.agree({ kind: "reinitialize-member", memberId: one.id, operationId });
  scene.run(FAILOVER_MS);
}

/** A history about volumes ends with a power cut, after which the primary has a snapshot. Here its standbys are slow to start then. */
export function slowStandbysAfterThePowerCut(scene: Scene): void {
  const { simulation, primary } = scene;
  simulation.heal();
  scene.runUntil(() => primary.supervisor.otherVolume !== null);
  for (const host of simulation.world.hosts) if (host !== primary) host.supervisor.failingStarts = 3;
  scene.run(FAILOVER_MS);
}

/** The only standby that has the last commits comes back with an old volume, while the primary is down. */
export function bestStandbyIsSetBack(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  const snapshot = one.supervisor.volume();
  scene.run(1_000);
  // The leader notes each member's data once a minute. Only a snapshot that is older than such a note can be recognized.
  for (const host of simulation.world.hosts) host.wallOffsetMs += HOUR_MS;
  scene.run(2_000);
  const noted = memberById(simulation.world.latest, one.id)?.noted;
  if (noted === undefined || noted.position.lsn <= snapshot.data.wal.length) return;
  scene.leaveBehind(other);
  losePower(one);
  losePower(primary);
  one.supervisor.mount(snapshot);
  one.supervisor.otherVolume = "noticed";
  simulation.faults.boot(one);
  scene.run(FAILOVER_MS);
}

/** The cohort shrinks to the standby that is behind, and the primary dies before it has heard of that. The other standby cannot pledge. */
export function failoverWhileTheCohortShrinks(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  const { epoch } = defined(simulation.world.latest.reign ?? undefined, "a whole cluster has a reign");
  primary.process?.freeze();
  scene.leaveBehind(other);
  simulation.agree({ kind: "change-cohort", epoch, cohort: { standbyIds: [other.id], k: 1 } });
  scene.runUntil(() => simulation.world.latest.reign?.pendingCohort === null, 200);
  simulation.people.suspectNeedlessly();
  one.supervisor.end();
  losePower(primary);
  scene.run(FAILOVER_MS);
}

/** The primary is healthy, but its frozen member does not hear that it is being replaced. Its commits go on while standbys pledge. */
export function failoverBesideAWritingPrimary(scene: Scene): void {
  scene.primary.process?.freeze();
  scene.simulation.people.suspectNeedlessly();
  scene.run(FAILOVER_MS);
}

export function failoverToAnOutsiderThatIsBehind(scene: Scene): void {
  scene.leaveBehind(scene.other);
  scene.simulation.people.nameOutsider();
  scene.run(FAILOVER_MS);
}

/** A replaced member's PostgreSQL goes on streaming, because its member is frozen. So is the primary's member when its epoch is revoked. */
export function replacedStandbyStreamsOn(scene: Scene): void {
  const { simulation, primary, one } = scene;
  one.process?.freeze();
  scene.run(1_000);
  simulation.people.replace(one.id);
  const newcomer = simulation.world.hosts.at(-1);
  scene.runUntil(
    () => simulation.world.latest.reign?.cohort.standbyIds.some((id) => id === newcomer?.id) === true,
  );
  primary.process?.freeze();
  simulation.people.suspectNeedlessly();
  scene.run(FAILOVER_MS);
}
