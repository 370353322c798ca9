/**
 * Handles changes to the keys of the host's configuration file by which a member finds its supervisor:
 * `[postgres] data-dir`, `[supervisor] socket` and `[tags] witness`.
 *
 * With new values the member would lose track of its running server, and start a second one beside it. So the
 * member records the values in `supervisor.json`, and accepts new ones only while that server is stopped.
 */
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type Environment, environmentName, type MemberConfig } from "../../config/config.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { readJson } from "../../supervisor/json-file.ts";
import { findServer } from "../../supervisor/postmaster.ts";
import { findLockHolder } from "../../supervisor/process/lock-holder.ts";
import { isSameProcess } from "../../supervisor/process/process-table.ts";
import { statePaths } from "../../supervisor/state-directory.ts";
import { signalProcess } from "../../system/own-processes.ts";
import { CannotStart, type MemberProcessOptions } from "../member-options.ts";
import { endPoolerOf } from "../pooler/stop-pooler.ts";

/** The contents of `supervisor.json`. */
interface Noted {
  /**
   * The member's own directory. If the directory was copied elsewhere, the record in the copy describes
   * another member's server.
   */
  readonly of: string;
  readonly dataDir: string;
  readonly socket: string;
}

const END_MS_MAX = 20_000;
const POLL_MS = 50;

const fileOf = ({ dataDir }: MemberConfig) => join(dataDir, "supervisor.json");

/**
 * Returns the recorded values if the configuration differs from them. `setBack` is the former setting, as it
 * would be written in the file. Null if nothing has changed, or nothing was recorded.
 */
function changeOf(config: MemberConfig): (Omit<Noted, "of"> & { readonly setBack: string }) | null {
  const read = readJson(fileOf(config));
  const { of, dataDir, socket } = ((read.ok ? read.value : null) ?? {}) as Partial<Noted>;
  if (of !== config.dataDir || typeof dataDir !== "string" || typeof socket !== "string") return null;
  const { postgres, supervisorSocket } = config;
  if (postgres === null) return { dataDir, socket, setBack: "[tags] witness = false" };
  if (postgres.dataDir !== dataDir) return { dataDir, socket, setBack: `[postgres] data-dir = "${dataDir}"` };
  return supervisorSocket === socket
    ? null
    : { dataDir, socket, setBack: `[supervisor] socket = "${socket}"` };
}

/**
 * Returns why the changed configuration cannot take effect: PostgreSQL is still running with the recorded
 * values. Null if it can take effect.
 */
export function whyServerIsLost(config: MemberConfig): string | null {
  const change = changeOf(config);
  if (change === null || findServer(change.dataDir) === null) return null;
  return `${change.setBack} stays in effect, because PostgreSQL is still running with it: to make the change, run 'guacamole maintenance on ${config.name}', and restart guacamole`;
}

/**
 * Returns the configuration to run with: `config`, with the recorded values put back if PostgreSQL is still
 * running with them. The member does not refuse to start instead, because that would stop a primary that
 * depends on a lease.
 */
export function keepingServer(
  config: MemberConfig,
  load: (overrides: Environment) => Result<MemberConfig, readonly string[]>,
): Result<MemberConfig, readonly string[]> {
  const [change, notInForce] = [changeOf(config), whyServerIsLost(config)];
  if (change === null || notInForce === null) return ok(config);
  const kept = load({
    [environmentName("tags.witness")]: "false",
    [environmentName("postgres.data-dir")]: change.dataDir,
    [environmentName("supervisor.socket")]: change.socket,
  });
  return kept.ok ? ok({ ...kept.value, notInForce }) : err([notInForce, ...kept.error]);
}

/**
 * Stops the supervisor and the pooler that run with the former values, because they occupy the host's ports.
 * Then records the current values.
 * @throws {CannotStart} if either keeps running.
 */
export async function leaveFormerSupervisor({ config, clock, log }: MemberProcessOptions): Promise<void> {
  const change = changeOf(config);
  // The new data directory is checked too, because the supervisor's files may have been moved with the data.
  for (const dataDir of change === null
    ? []
    : new Set([change.dataDir, config.postgres?.dataDir ?? change.dataDir])) {
    const paths = statePaths(dataDir);
    const holder = findLockHolder(paths);
    if (holder?.isOfMember !== true || findServer(dataDir) !== null) continue;
    log.info("supervisor.ending", { pid: holder.pid, why: "data-dir or socket has changed" });
    signalProcess(holder, "SIGTERM");
    const untilMs = clock.nowMs() + END_MS_MAX;
    while (isSameProcess(holder.pid, holder.startTicks)) {
      if (clock.nowMs() > untilMs)
        throw new CannotStart(`the former supervisor, process ${holder.pid}, has not ended yet`);
      await clock.sleep(POLL_MS);
    }
    const ended = await endPoolerOf(dataDir, paths.socketFile);
    if (!ended.ok) throw new CannotStart(ended.error);
  }
  if (config.postgres === null) return;
  const noted: Noted = {
    of: config.dataDir,
    dataDir: config.postgres.dataDir,
    socket: config.supervisorSocket,
  };
  const before = readJson(fileOf(config));
  if (before.ok && Bun.deepEquals(before.value, noted)) return;
  try {
    writeDurably(fileOf(config), `${JSON.stringify(noted)}\n`);
  } catch (error) {
    // A full disk must not prevent a member from starting.
    log.warn("member.supervisor-not-noted", { problem: messageOf(error) });
  }
}
