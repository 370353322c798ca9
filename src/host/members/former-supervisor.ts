/**
 * Handles changes to the keys of the host's configuration file by which a member finds its supervisor:
 * `[postgres] data-dir`, `[supervisor] socket` and `[tags] witness`.
 *
 * With new values the member would lose track of its running server, and start a second one beside it. So the
 * member records the values in `supervisor.json`, and accepts new ones only while that server is stopped. A
 * new data directory with a copy of the data is accepted only if that is a copy of the stopped server.
 */
import { join } from "node:path";
import { EPOCH_ZERO } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { nullOnError } from "../../base/on-error.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { CopyVerdict } from "../../cluster/members/data-copy.ts";
import type { FencingState } from "../../cluster/observation.ts";
import { type Environment, environmentName, type MemberConfig } from "../../config/config.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { readJson } from "../../supervisor/json-file.ts";
import { findServer } from "../../supervisor/postmaster.ts";
import { findLockHolder } from "../../supervisor/process/lock-holder.ts";
import { isSameProcess } from "../../supervisor/process/process-table.ts";
import { statePaths } from "../../supervisor/state-directory.ts";
import { directoryId, signalProcess } from "../../system/own-processes.ts";
import { CannotStart, type MemberProcessOptions } from "../member-options.ts";
import { stopPoolerOfDataDirectory } from "../pooler/stop-pooler.ts";
import { inspectCopy, recordVerdict } from "./inspect-copy.ts";

/** The contents of `supervisor.json`. */
interface SupervisorRecord {
  /**
   * The member's own directory. If the directory was copied elsewhere, the record in the copy describes
   * another member's server.
   */
  readonly of: string;
  readonly dataDir: string;
  readonly socket: string;
}

const SUPERVISOR_EXIT_MS_MAX = 20_000;
const POLL_MS = 50;

const recordPathOf = ({ dataDir }: MemberConfig) => join(dataDir, "supervisor.json");

/**
 * Returns the recorded values if the configuration differs from them. `setBack` is the former setting, as it
 * would be written in the file. Null if nothing has changed, or nothing was recorded.
 */
export function changedSettingsOf(
  config: MemberConfig,
): (Omit<SupervisorRecord, "of"> & { readonly setBack: string }) | null {
  const read = readJson(recordPathOf(config));
  const { of, dataDir, socket } = ((read.ok ? read.value : null) ?? {}) as Partial<SupervisorRecord>;
  if (of !== config.dataDir || typeof dataDir !== "string" || typeof socket !== "string") return null;
  const { postgres, supervisorSocket } = config;
  if (postgres === null) return { dataDir, socket, setBack: "[tags] witness = false" };
  if (postgres.dataDir !== dataDir) return { dataDir, socket, setBack: `[postgres] data-dir = "${dataDir}"` };
  return supervisorSocket === socket
    ? null
    : { dataDir, socket, setBack: `[supervisor] socket = "${socket}"` };
}

/** Why the recorded values stay in effect. */
interface Refusal {
  readonly text: string;
  readonly recorded: Omit<SupervisorRecord, "of">;
}

/** Returns the verdict on the copy in a new data directory, or null if there is no such copy. */
function copyVerdictOf(config: MemberConfig): CopyVerdict | null {
  const [change, newDirectory] = [changedSettingsOf(config), config.postgres?.dataDir];
  return change === null || newDirectory === undefined ? null : inspectCopy(change.dataDir, newDirectory);
}

function refusalOf(config: MemberConfig, verdict: CopyVerdict | null): Refusal | null {
  const recorded = changedSettingsOf(config);
  if (recorded === null) return null;
  const { name } = config;
  const { setBack, dataDir: oldDirectory } = recorded;
  const newDirectory = config.postgres?.dataDir ?? oldDirectory;
  const refusal = (text: string): Refusal => ({ recorded, text });
  if (findServer(oldDirectory) !== null) {
    const steps =
      directoryId(newDirectory) === directoryId(oldDirectory)
        ? `run 'guacamole maintenance on ${name}', and restart guacamole`
        : stepsToCopy(name, oldDirectory, newDirectory);
    return refusal(
      `${setBack} stays in effect, because PostgreSQL is still running with it: to make the change, ${steps}`,
    );
  }
  if (verdict === null || !("why" in verdict) || wasFencingStateMoved(config)) return null;
  const steps = stepsToCopy(name, oldDirectory, newDirectory);
  return refusal(
    `${setBack} stays in effect, because ${newDirectory} is no copy of the stopped server (${verdict.why}): to make the change, ${steps}`,
  );
}

/** Returns the advice on how to move the data. None of its steps deletes anything. */
function stepsToCopy(name: string, from: string, to: string): string {
  return (
    `run 'guacamole maintenance on ${name}' first, because only a stopped server can be copied. ` +
    `Then stop guacamole, move any earlier ${to} and ${to}.guacamole away, run 'cp -a ${from}/. ${to}' and 'cp -a ${from}.guacamole/. ${to}.guacamole', start guacamole, and run 'guacamole maintenance off ${name}'. ` +
    `For a clone instead, copy nothing, give that command --no-wait, and run 'guacamole member reinit ${name}'`
  );
}

/**
 * Checks whether the fencing state was moved from beside the old directory to beside the new one. The old
 * directory cannot serve without it, so a bad copy is then left to the supervisor to refuse.
 */
function wasFencingStateMoved(config: MemberConfig): boolean {
  const [change, newDirectory] = [changedSettingsOf(config), config.postgres?.dataDir];
  if (change === null || newDirectory === undefined) return false;
  return !hasFencingState(change.dataDir) && hasFencingState(newDirectory);
}

/** Checks for a fencing state that belongs to data, as a new supervisor's empty one does not. */
function hasFencingState(dataDirectory: string): boolean {
  const read = readJson(statePaths(dataDirectory).promisesFile);
  return read.ok && ((read.value as Partial<FencingState> | null)?.walEpoch ?? EPOCH_ZERO) !== EPOCH_ZERO;
}

/**
 * Returns why the changed configuration cannot take effect: PostgreSQL is still running with the recorded
 * values, or the new data directory has a bad copy of the old one. Null if it can take effect.
 */
export function whyServerWouldBeLost(config: MemberConfig): string | null {
  return refusalOf(config, copyVerdictOf(config))?.text ?? null;
}

/**
 * Returns the configuration to run with: `config`, with the recorded values put back if the new ones cannot
 * take effect. The member does not refuse to start instead, because that would stop a primary that depends on
 * a lease. A bad copy is marked as such.
 */
export function configForRunningServer(
  config: MemberConfig,
  load: (overrides: Environment) => Result<MemberConfig, readonly string[]>,
): Result<MemberConfig, readonly string[]> {
  const [verdict, newDirectory] = [copyVerdictOf(config), config.postgres?.dataDir];
  const refusal = refusalOf(config, verdict);
  // A copy that has filled its disk must not prevent a member from starting.
  if (verdict !== null && newDirectory !== undefined) nullOnError(() => recordVerdict(newDirectory, verdict));
  if (refusal === null) return ok(config);
  const { recorded: change, text: notInForce } = refusal;
  const reloaded = load({
    [environmentName("tags.witness")]: "false",
    [environmentName("postgres.data-dir")]: change.dataDir,
    [environmentName("supervisor.socket")]: change.socket,
  });
  return reloaded.ok ? ok({ ...reloaded.value, notInForce }) : err([notInForce, ...reloaded.error]);
}

/**
 * Stops the supervisor and the pooler that run with the former values, because they occupy the host's ports.
 * Then records the current values.
 * @throws {CannotStart} if either keeps running.
 */
export async function stopFormerSupervisor({ config, clock, log }: MemberProcessOptions): Promise<void> {
  const change = changedSettingsOf(config);
  // The new data directory is checked too, because the supervisor's files may have been moved with the data.
  for (const dataDir of change === null
    ? []
    : new Set([change.dataDir, config.postgres?.dataDir ?? change.dataDir])) {
    const paths = statePaths(dataDir);
    const holder = findLockHolder(paths);
    if (holder?.isOfMember !== true || findServer(dataDir) !== null) continue;
    log.info("supervisor.ending", { pid: holder.pid, why: "data-dir or socket has changed" });
    signalProcess(holder, "SIGTERM");
    const untilMs = clock.nowMs() + SUPERVISOR_EXIT_MS_MAX;
    while (isSameProcess(holder.pid, holder.startTicks)) {
      if (clock.nowMs() > untilMs)
        throw new CannotStart(`the former supervisor, process ${holder.pid}, has not ended yet`);
      await clock.sleep(POLL_MS);
    }
    const poolerStopped = await stopPoolerOfDataDirectory(dataDir, paths.socketFile);
    if (!poolerStopped.ok) throw new CannotStart(poolerStopped.error);
  }
  if (config.postgres === null) return;
  const record: SupervisorRecord = {
    of: config.dataDir,
    dataDir: config.postgres.dataDir,
    socket: config.supervisorSocket,
  };
  const previous = readJson(recordPathOf(config));
  if (previous.ok && Bun.deepEquals(previous.value, record)) return;
  try {
    writeDurably(recordPathOf(config), `${JSON.stringify(record)}\n`);
  } catch (error) {
    // A full disk must not prevent a member from starting.
    log.warn("member.supervisor-not-noted", { problem: messageOf(error) });
  }
}
