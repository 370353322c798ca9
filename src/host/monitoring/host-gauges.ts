/**
 * Measures this host when metrics are requested. At other times these gauges cause no query of PostgreSQL and
 * no disk access.
 */

import type { DiskSpaceWatch } from "../../agent/status/disk-space-watch.ts";
import type { ThisMember } from "../../agent/this-member.ts";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { BACKUPS } from "../../cluster/backup/calls.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import type { HostMeasures } from "../../cluster/monitoring/host-measures.ts";
import { PrimaryLsnHistory } from "../../cluster/monitoring/wal-times.ts";
import type { Probe } from "../../postgres/probe.ts";

export interface HostGaugesOptions extends ThisMember {
  readonly roomWatch: Pick<DiskSpaceWatch, "disks">;
  /** Null on a witness. */
  readonly probe: Pick<Probe, "allSlots"> | null;
  readonly ask: CallHost;
}

/**
 * How long a scrape waits for a reading. A server or storage that hangs must not keep the other metrics from
 * reaching Prometheus.
 */
const READING_WAIT_MS_MAX = 500;
const SLOTS_DEADLINE_MS = 2_000;
const SLOTS_CACHE_MS = 5_000;
const BACKUPS_CACHE_MS = 30_000;

/**
 * Returns the side loop for metrics. It measures the host on request, and continuously records when the
 * primary was seen at which LSN.
 */
export function hostGauges(options: HostGaugesOptions) {
  const { selfId, consensus, roomWatch, probe, ask, clock, log } = options;
  const times = new PrimaryLsnHistory();
  const recordPrimaryLsn = () => {
    const { reign, following } = consensus.state;
    const walSourceId = following?.headId ?? reign?.primaryId;
    const status = walSourceId === undefined ? undefined : consensus.observations.get(walSourceId)?.status;
    const lsn =
      status?.postgres.kind === "primary" ? status.postgres.writtenLsn : status?.source?.primary?.lsn;
    if (lsn != null) times.record(lsn, clock.nowMs());
  };

  const slots = cachedReading<HostMeasures["slots"]>(clock, SLOTS_CACHE_MS, async () => {
    try {
      return (await probe?.allSlots(SLOTS_DEADLINE_MS)) ?? [];
    } catch (error) {
      log.debug("metrics.slots-not-read", { problem: messageOf(error) });
      return [];
    }
  });
  const lastBackup = cachedReading(clock, BACKUPS_CACHE_MS, async () => {
    const report = await ask(selfId, BACKUPS, { isNew: false });
    if (!report.ok) {
      log.debug("metrics.backups-not-read", { problem: report.error });
      return 0;
    }
    if (report.value === null) return null;
    const clusterBackups = report.value.backups.filter(
      (each) => each.systemIdentifier === consensus.state.systemIdentifier,
    );
    return clusterBackups.at(-1)?.endedAtMs ?? 0;
  });

  const measure = async (): Promise<HostMeasures> => {
    const [currentSlots, lastBackupAtMs] = await Promise.all([slots(), lastBackup()]);
    return { disks: roomWatch.disks, slots: currentSlots ?? [], lastBackupAtMs };
  };
  return { name: "metrics", onChange: recordPrimaryLsn, measure, times };
}

/**
 * Caches the result of `read` for `cacheMs`, and runs only one reading at a time, however many callers ask.
 * Callers wait at most `READING_WAIT_MS_MAX` for a reading. A slower one continues, and until it finishes
 * they get the previous result, or null if there is none.
 *
 * @param read must never reject.
 */
function cachedReading<T>(clock: Clock, cacheMs: number, read: () => Promise<T>): () => Promise<T | null> {
  let value: T | null = null;
  let dueAtMs = Number.NEGATIVE_INFINITY;
  let boundedWait: Promise<unknown> = Promise.resolve();
  return async () => {
    if (clock.nowMs() >= dueAtMs) {
      dueAtMs = Number.POSITIVE_INFINITY;
      const reading = read().then((result) => {
        value = result;
        dueAtMs = clock.nowMs() + cacheMs;
      });
      boundedWait = Promise.race([reading, clock.sleep(READING_WAIT_MS_MAX)]);
    }
    await boundedWait;
    return value;
  };
}
