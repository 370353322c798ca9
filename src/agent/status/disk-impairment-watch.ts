/**
 * Measures for how long a stalled or full disk has kept a primary's PostgreSQL from working. The member's
 * test login and test commit touch no table, so they pass on a dead data volume if the WAL has a separate
 * volume. The clients are therefore observed too: a disk that hangs makes them wait, and a disk that refuses
 * writes makes their transactions fail.
 */
import type { DiskImpairment, DiskStatus, HealthCheckStatus } from "../../cluster/observation.ts";
import type { CheckResult } from "../../cluster/probed-server.ts";

/** What is known about one uninterrupted period of disk problems. */
interface DiskIncident {
  /** True if a disk is full or refuses writes, and false if the disks only hang. */
  isRefusing: boolean;
  /** When the last successful test started, or else when the disk problem began. */
  passedAtMs: number;
  /** True if the last test has passed. */
  isPassing: boolean;
  /** Since when each waiting statement has waited, by the statement's name in `ClientSymptoms`. */
  waitingSinceMs: ReadonlyMap<string, number>;
  /** The server's count of rollbacks at the last test during which the disk refused writes. */
  rollbacks: number | null;
  /** When the count of rollbacks was first seen to rise, and when last. Null if it has not risen. */
  rolledBack: { readonly firstAtMs: number; readonly lastAtMs: number } | null;
}

export class DiskImpairmentWatch {
  #incident: DiskIncident | null = null;

  /** True while a disk has a problem, so that each test also observes the clients. */
  get isWatching(): boolean {
    return this.#incident !== null;
  }

  /**
   * Updates the incident from the state of the disks.
   * @param disks the disks of a primary, and an empty list on other members.
   * @returns the `hindrance` field of the member's status.
   */
  update(disks: readonly DiskStatus[], nowMs: number): Pick<HealthCheckStatus, "hindrance"> {
    const failingDisks = disks.filter(
      ({ place, isFull, pendingMs }) => place !== "state" && (isFull || pendingMs !== null),
    );
    if (failingDisks.length === 0) {
      this.#incident = null;
      return {};
    }
    this.#incident ??= newIncident(nowMs - Math.max(...failingDisks.map(({ pendingMs }) => pendingMs ?? 0)));
    const incident = this.#incident;
    incident.isRefusing = failingDisks.some(({ isFull, isRefusing }) => isFull || isRefusing === true);
    // On a busy server some statement waits at any moment. So a wait is reported only once a later test has
    // seen it again.
    const waitsSinceMs = [...incident.waitingSinceMs.values()].filter(
      (sinceMs) => sinceMs < incident.passedAtMs,
    );
    const { rolledBack } = incident;
    const symptoms: DiskImpairment[] = waitsSinceMs.map((sinceMs) => ({
      sign: "waits",
      forMs: Math.round(nowMs - sinceMs),
    }));
    if (!incident.isPassing) symptoms.push({ sign: "test", forMs: Math.round(nowMs - incident.passedAtMs) });
    // A single rollback proves little, so rollbacks are reported only for the time in which their count has
    // kept rising.
    if (rolledBack !== null)
      symptoms.push({ sign: "rollbacks", forMs: Math.round(rolledBack.lastAtMs - rolledBack.firstAtMs) });
    const [longest = null] = symptoms.sort((one, other) => other.forMs - one.forMs);
    return { hindrance: longest };
  }

  recordTest({ write, clients }: CheckResult, startedAtMs: number): void {
    const incident = this.#incident;
    if (incident === null) return;
    incident.isPassing = write === "works";
    if (incident.isPassing) incident.passedAtMs = startedAtMs;
    if (clients === undefined) return;
    const previousWaits = incident.waitingSinceMs;
    // A disk that refuses writes makes nobody wait, so any wait has another cause then.
    const waiting = incident.isRefusing ? [] : clients.waiting;
    incident.waitingSinceMs = new Map(waiting.map((name) => [name, previousWaits.get(name) ?? startedAtMs]));
    // Many applications roll back each read-only transaction, so rollbacks prove nothing about a disk that
    // only hangs.
    if (!incident.isRefusing) return;
    if (clients.rollbacks > (incident.rollbacks ?? clients.rollbacks))
      incident.rolledBack = {
        firstAtMs: incident.rolledBack?.firstAtMs ?? startedAtMs,
        lastAtMs: startedAtMs,
      };
    incident.rollbacks = clients.rollbacks;
  }
}

function newIncident(beganAtMs: number): DiskIncident {
  return {
    isRefusing: false,
    passedAtMs: beganAtMs,
    isPassing: false,
    waitingSinceMs: new Map(),
    rollbacks: null,
    rolledBack: null,
  };
}
