/**
 * Recovers a backup to a target, and runs that copy until its time limit. Its server is sealed off like a restore test's, and only
 * PostgreSQL's system user reaches its socket. The copy lies where no restore looks, so it can never become the cluster's data.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { quoted } from "../../cluster/backup/archive-setting.ts";
import type { CopyRequest } from "../../cluster/backup/look-back.ts";
import type { AskedServer } from "../../postgres/backup/ask-catalog.ts";
import { SERVER } from "../../postgres/backup/check-copy.ts";
import { instructionsFor } from "../../postgres/backup/copy-instructions.ts";
import { startSealed } from "../../postgres/backup/recover-backup.ts";
import { controlOf } from "../../postgres/control-data.ts";
import { copyOf, inOwnPlace, NO_SPOOL, type RehearsalRun, withOwnSpool } from "./rehearse.ts";
import { CommandFailed, copyBackup, verifyCopy } from "./restore-copy.ts";
import { recoverCopy } from "./restore-recovery.ts";

/** A write that was meant for the cluster fails here. */
const SETTINGS = { ...SERVER, cluster_name: "guacamole-copy", default_transaction_read_only: "on" };

/** @param live the member's own server. @returns how the copy has ended. @throws {Error} with the reason. */
export async function openCopy(run: RehearsalRun, live: AskedServer, request: CopyRequest): Promise<string> {
  const { paths, clock, signal, onProgress } = run;
  const options = inOwnPlace(run);
  const logFile = join(paths.stateDirectory, "copy.log");
  await copyBackup(options, withOwnSpool(request.source), signal).catch((error: unknown) => {
    if (!(error instanceof CommandFailed)) throw error;
    // The output may have a key in it, and every viewer reads the message.
    writeFileSync(logFile, `${error.output}\n`, { mode: 0o600 });
    throw new Error(`${error.message}. ${logFile} has its output`);
  });
  if (request.skipsVerify !== true) await verifyCopy(options, request.source, signal);
  onProgress("recovering");
  // The member's own WAL makes up for what is not archived yet.
  const own = `cp ${quoted(join(paths.dataDirectory, "pg_wal"))}/%f %p 2>/dev/null`;
  const restoreCommand = `(${NO_SPOOL}${request.restoreCommand}\n) || ${own}`;
  const { reached, missing } = await recoverCopy(options, { ...request, restoreCommand }, signal);
  // The passwords and roles of that time count for nothing: the permissions of the socket decide.
  const access = { hba: "local all postgres trust", logFile, settings: SETTINGS };
  await using server = startSealed(copyOf(run, await controlOf(live, paths.restoreDirectory)), access);
  if (await server.untilReady(clock)) {
    const copy = { ...live, socket: { directory: paths.stateDirectory, port: Number(SERVER.port) } };
    const instructions = await instructionsFor(copy, live, request);
    const [until, over] = [new Date(clock.wallMs() + request.forMs).toISOString(), new AbortController()];
    const lack = missing === null ? "" : `; accepted as missing: ${missing}`;
    onProgress("open", `the copy is open until ${until}: ${reached}${lack}`, instructions);
    await Promise.race([server.ended, clock.sleep(request.forMs, over.signal)]).finally(() => over.abort());
  }
  if (!server.isRunning) throw new Error(`the copy's PostgreSQL has stopped; ${logFile} says why`);
  return "the copy was removed at its time limit";
}
