/**
 * Keeps a container's supervisor from writing beside the data of a cluster that needs the migration, so that
 * the former image can be put back. The supervisor cannot read the member's store. But a member of this release
 * connects only if it can run, so the first supervisor of this release on a volume waits for that.
 */
import { chmodSync, existsSync, rmSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import { OLDEST_LEVEL } from "../../cluster/feature-level.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { readJson } from "../json-file.ts";
import { connectSupervisor } from "../socket/client.ts";
import { LineFraming } from "../socket/line-framing.ts";
import { parseEnvelope } from "../socket/parse-request.ts";
import { CONTAINER_SOCKET_MODE } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";

/** The cluster of this volume has at least this feature level. */
interface LevelRecord {
  readonly leastLevel: number;
}

function isLevelKnown({ levelFile }: StatePaths): boolean {
  const read = readJson(levelFile);
  return read.ok && ((read.value as LevelRecord | null)?.leastLevel ?? 0) >= OLDEST_LEVEL;
}

/** Checks whether a supervisor has run on this volume, and none of this release has. */
export function mustAwaitMember(paths: StatePaths): boolean {
  return existsSync(paths.lockFile) && !isLevelKnown(paths);
}

/**
 * Records that later supervisors need not wait.
 * @throws {Error} if the file cannot be written.
 */
export function recordLevel(paths: StatePaths): void {
  const record: LevelRecord = { leastLevel: OLDEST_LEVEL };
  if (!isLevelKnown(paths)) writeDurably(paths.levelFile, `${JSON.stringify(record)}\n`);
}

/**
 * Listens on the supervisor's socket until the first request arrives, and closes the connection without an
 * answer. A member then connects again, as after any restart of its supervisor.
 *
 * @returns false if the supervisor must exit instead, after a signal or `guacamole shutdown`. No PostgreSQL runs
 * in the container yet, so there is nothing to stop.
 */
export async function awaitMember(socketPath: string, shutdown: AbortSignal, clock: Clock): Promise<boolean> {
  const other = await connectSupervisor({ socketPath, clock });
  if (other.ok) {
    // That supervisor keeps its socket, and its lock refuses this one.
    other.value.close();
    return true;
  }
  if (shutdown.aborted) return false;
  const isWanted = Promise.withResolvers<boolean>();
  shutdown.addEventListener("abort", () => isWanted.resolve(false), { once: true });
  rmSync(socketPath, { force: true });
  const listener = Bun.listen<LineFraming>({
    unix: socketPath,
    socket: {
      open: (socket) => {
        socket.data = new LineFraming();
      },
      data: (socket, chunk) => {
        for (const envelope of socket.data.push(chunk).map(parseEnvelope))
          if (envelope.ok) isWanted.resolve(envelope.value.request.kind !== "end-host");
      },
    },
  });
  try {
    chmodSync(socketPath, CONTAINER_SOCKET_MODE);
    return await isWanted.promise;
  } finally {
    listener.stop(true);
  }
}
