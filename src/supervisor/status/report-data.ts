import type { DiskStatus } from "../../cluster/observation.ts";
import { isStandby } from "../../postgres/data-directory.ts";
import type { LocalData } from "../local-data.ts";
import { adviceForBrokenWalLink } from "../replication/separate-wal.ts";
import type { ObservationRequest, WalExtent } from "../replication/wal-extent.ts";
import type { DataDirectory } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";

export interface DataReportSources {
  readonly path: string;
  readonly data: LocalData;
  readonly walReach: WalExtent;
  readonly disks: readonly DiskStatus[];
  readonly isRunning: () => boolean;
  /**
   * While `pg_upgrade` works on the data, the files cannot be read, and this field describes the data
   * directory as it was before. Null at any other time.
   */
  readonly lent: DataDirectory | null;
}

/** Creates the part of the supervisor's report that concerns the data directory and its WAL. */
export async function reportData(sources: DataReportSources, request: ObservationRequest) {
  try {
    return await readDataAndWal(sources, request);
  } catch (error) {
    const advice = adviceForBrokenWalLink(sources.path);
    throw advice === null ? error : unavailable(`${sources.path}/pg_wal is a broken link. ${advice}`);
  }
}

async function readDataAndWal(sources: DataReportSources, request: ObservationRequest) {
  const { path, data, walReach, disks, lent } = sources;
  const dataDirectory = lent ?? (await data.inspect());
  const isPresent = dataDirectory.kind === "present";
  const isRunning = sources.isRunning();
  const wal = lent === null && (isRunning || isPresent) ? await walReach.observe(request, isRunning) : {};
  const lacksWalRoom = isPresent && isStandby(path) && (await walReach.lacksSpaceForSegment(disks));
  const history = isPresent ? data.history(dataDirectory.timeline) : { ancestors: [], ancestorsOf: null };
  const timelineMark = lent === null ? await data.timelineMark(history) : null;
  return {
    dataDirectory,
    ...wal,
    ...(lacksWalRoom ? ({ lacksWalRoom } as const) : {}),
    ...(data.confirmedWal === null ? {} : { confirmedWal: data.confirmedWal }),
    ...history,
    ...(timelineMark === null ? {} : { timelineMark }),
  };
}
