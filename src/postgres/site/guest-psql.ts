/** Questions to a server outside the cluster. They go through `psql`: the driver has no channel binding. */
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { MEMBER_DATABASES } from "../../cluster/hba/hba-own.ts";
import { runProgram } from "../../outside/program.ts";
import { type ReplicationConnection, renderConninfo } from "../conninfo.ts";
import { PSQL_SESSION } from "../session-settings.ts";

export interface Guest {
  readonly binDirectory: string;
  readonly server: ReplicationConnection;
  readonly signal: AbortSignal;
}

export interface GuestFailure {
  /** One line, for people. */
  readonly why: string;
  /** What was answered before. */
  readonly lines: readonly string[];
  readonly wasCancelled: boolean;
}

type Answer = Result<readonly string[], GuestFailure>;

const TOLD_CHARACTERS = 400;
/** A history has two for each timeline. */
const LINES_MAX = 100_000;

/** Commands of the replication protocol, which need only the attribute REPLICATION. The first line of the answer is the server's version. */
export function askAsStandby(guest: Guest, commands: readonly string[]): Promise<Answer> {
  const script = ["\\echo :SERVER_VERSION_NUM", ...commands.map((command) => `${command};`)].join("\n");
  return run(guest, `${renderConninfo(guest.server)} replication=true`, script, {});
}

/** A script for `psql`, in the first database that lets the login in. */
export async function askBySql(guest: Guest, script: string): Promise<Answer> {
  const [first, second] = MEMBER_DATABASES;
  const answer = await askInDatabase(guest, first, script);
  return answer.ok ? answer : askInDatabase(guest, second, script);
}

/** The same in this database. */
export function askInDatabase(guest: Guest, database: string, script: string): Promise<Answer> {
  return run(guest, renderConninfo({ ...guest.server, database }), script, PSQL_SESSION);
}

async function run(
  { binDirectory, signal }: Guest,
  conninfo: string,
  script: string,
  environment: Readonly<Record<string, string>>,
): Promise<Answer> {
  const lines: string[] = [];
  const asked = await runProgram({
    command: [join(binDirectory, "psql"), "-XAtqw", "-v", "ON_ERROR_STOP=1", `--dbname=${conninfo}`],
    input: `${script}\n`,
    environment,
    onOutputLine: (line) => {
      if (lines.length < LINES_MAX) lines.push(line);
    },
    signal,
  });
  if (asked.ok) return ok(lines);
  const { stderr, message, wasCancelled } = asked.error;
  const said = stderr
    .replace(/^psql: error: /, "")
    .replace(/\s+/g, " ")
    .trim();
  return err({ why: (said || message).slice(0, TOLD_CHARACTERS), lines, wasCancelled });
}
