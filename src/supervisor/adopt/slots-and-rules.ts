/**
 * Reads the existing server's replication slots, its access rules and the history of its data, for the plan
 * of an adoption. Nothing is changed.
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { RuleFile } from "../../cluster/adopt/access-facts.ts";
import type { HostFacts } from "../../cluster/adopt/host.ts";
import { type RuleFileReader, resolveRules } from "../../cluster/adopt/resolve-rules.ts";
import { readHistory } from "../../postgres/adopt/existing-standby.ts";
import { type RuleFileStatus, readSlotsAndAccess } from "../../postgres/adopt/slots-and-access.ts";
import { ownUser } from "../../system/system-user.ts";
import { readPidFile } from "../postmaster.ts";
import { unavailable } from "../socket/refused.ts";

/**
 * Reads the history from the files, and the slots and rules from the running server.
 * @param isRunning whether a server runs in the directory and accepts guacamole's login.
 * @throws {RequestRefused} if that server does not answer after all, because a plan without its facts would
 * look complete.
 */
export async function readSlotsAndRules(
  binDirectory: string,
  dataDirectory: string,
  isRunning: boolean,
): Promise<Pick<HostFacts, "slots" | "access" | "history">> {
  const hasData = existsSync(join(dataDirectory, "global", "pg_control"));
  const history = hasData ? await readHistory(binDirectory, dataDirectory) : null;
  const socket = isRunning ? (readPidFile(dataDirectory)?.socket ?? null) : null;
  if (socket === null) return { slots: null, access: null, history };
  const result = await readSlotsAndAccess(binDirectory, socket);
  if (!result.ok) throw unavailable(`its slots and pg_hba.conf rules could not be read: ${result.error}`);
  const { slots, access, hba, ident, loadedAtMs } = result.value;
  return {
    slots,
    access: {
      ...access,
      hba: readRuleFile(hba, loadedAtMs),
      ident: readRuleFile(ident, loadedAtMs),
      systemUser: ownUser().username,
    },
    history,
  };
}

function readRuleFile({ path, errors }: RuleFileStatus, loadedAtMs: number): RuleFile {
  const { lines, faults, included } = resolveRules(path, LOCAL_RULE_FILE_READER);
  const serverFaults = errors.map(({ file, line, text }) => ({
    place: `${file ?? path}:${line}`,
    text: `PostgreSQL would not load this, and still uses the rules that it loaded earlier: ${text}`,
  }));
  const isEdited = (file: string) => (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0) > loadedAtMs;
  return {
    lines,
    faults: serverFaults.length > 0 ? serverFaults : faults,
    included,
    edited: [path, ...included].filter(isEdited),
  };
}

const LOCAL_RULE_FILE_READER: RuleFileReader = {
  pathOf: (name, from) => resolve(dirname(from), name),
  read: (path) => tryRead(() => (existsSync(path) ? readFileSync(path, "utf8") : null)),
  list: (path) =>
    tryRead(() =>
      readdirSync(path)
        .map((name) => join(path, name))
        .filter((file) => statSync(file, { throwIfNoEntry: false })?.isDirectory() !== true),
    ),
};

function tryRead<T>(read: () => T): Result<T, string> {
  try {
    return ok(read());
  } catch (error) {
    return err(messageOf(error));
  }
}
