/**
 * The only code that queries a server through `psql`. It is needed because the supervisor loads no SQL
 * driver, and because only a process can be ended while it computes a login.
 */
import { join } from "node:path";
import { err, ok, type Result } from "../base/result.ts";
import { type ProgramFailure, type ProgramOptions, runProgram } from "../system/program.ts";
import type { Limit } from "../system/program-limit.ts";
import { type ReplicationConnection, renderConninfo } from "./conninfo.ts";
import { programSessionSettings, renderPgOptions } from "./session-settings.ts";

/** A session over a Unix socket of this host. */
export interface SuperuserSession {
  readonly kind: "superuser";
  readonly socket: { readonly directory: string; readonly port: number };
  /** A role with fewer privileges than the superuser, for statements that may run code that users wrote. */
  readonly user?: string;
  /** The database to connect to. The default is `postgres`. */
  readonly database?: string;
  /** The session's settings. The default is the result of `programSessionSettings`. */
  readonly settings?: Readonly<Record<string, string>>;
}

export type Session =
  | SuperuserSession
  /**
   * An SQL session on another server, whose administrators may have set any parameter for the role and the
   * database.
   */
  | { readonly kind: "guest"; readonly server: ReplicationConnection }
  /**
   * A session for commands of the replication protocol. It overrides no settings, so `SHOW` returns the
   * server's values.
   */
  | { readonly kind: "replication"; readonly server: ReplicationConnection; readonly mode?: "database" }
  /**
   * A session with the pooler's login, given as libpq's environment variables. It overrides no settings, so
   * it is read-only if the pooler's sessions are.
   */
  | { readonly kind: "pooler"; readonly login: Readonly<Record<string, string>> };

export type PsqlRun = {
  readonly binDirectory: string;
  readonly session: Session;
  /**
   * The commands to run. `psql` reads a single string as it would read a file. Each entry of a list is one
   * statement or one meta-command, whatever it contains. The first error stops the script.
   */
  readonly script: string | readonly string[];
} & Pick<ProgramOptions, "environment" | "directory" | "isBackground" | "keepsAllOutput" | "onOutputLine"> &
  Limit;

export interface PsqlAnswer {
  /** The lines of the output, without the empty ones. */
  readonly lines: readonly string[];
  readonly stdout: string;
}

export interface PsqlFailure extends ProgramFailure {
  /** A one-line description of the failure, for users. */
  readonly why: string;
  /** The lines that `psql` printed before the failure. */
  readonly lines: readonly string[];
}

export type PsqlResult = Result<PsqlAnswer, PsqlFailure>;

const ERROR_CHARACTERS_MAX = 400;
/**
 * The most lines that are collected from a session other than a local superuser's. A timeline history has two
 * lines for each timeline.
 */
const LINES_MAX = 100_000;

/** Returns the path of `psql`, which not every installation has. */
export function psqlIn(binDirectory: string): string {
  return join(binDirectory, "psql");
}

/** Runs a script with `psql`, which never prompts for a password and reads no `psqlrc`. */
export async function psql({ binDirectory, session, script, ...run }: PsqlRun): Promise<PsqlResult> {
  const lines: string[] = [];
  const { conninfo, environment } = loginOf(session);
  const result = await runProgram({
    ...run,
    command: [
      ...[psqlIn(binDirectory), "-XAtqw", "--set=ON_ERROR_STOP=on"],
      ...(conninfo === undefined ? [] : [`--dbname=${conninfo}`]),
      ...(typeof script === "string" ? [] : script.flatMap((each) => ["-c", each])),
    ],
    input: typeof script === "string" ? `${script}\n` : "",
    environment: { ...environment, ...run.environment },
    onOutputLine(line) {
      if (session.kind === "superuser" || lines.length < LINES_MAX) lines.push(line);
      run.onOutputLine?.(line);
    },
  });
  if (result.ok) return ok({ lines, stdout: result.value.stdout });
  const errorOutput = result.error.stderr.replace(/^psql: error: /, "").replace(/\s+/g, " ");
  return err({
    ...result.error,
    why: (errorOutput.trim() || result.error.message).slice(0, ERROR_CHARACTERS_MAX),
    lines,
  });
}

/**
 * Checks whether the server accepts connections in general, even if it refuses this session's login. It
 * accepts none while it starts or stops, which `pg_isready` recognizes by the SQLSTATE.
 */
export async function isAccepting(run: Pick<PsqlRun, "binDirectory" | "session"> & Limit): Promise<boolean> {
  const { conninfo = "", environment = {} } = loginOf(run.session);
  const command = [join(run.binDirectory, "pg_isready"), `--dbname=${conninfo}`];
  return (await runProgram({ ...run, command, environment })).ok;
}

function loginOf(session: Session): { conninfo?: string; environment?: Readonly<Record<string, string>> } {
  switch (session.kind) {
    case "superuser":
      return { environment: superuserEnvironment(session) };
    case "guest":
      return {
        conninfo: renderConninfo(session.server),
        environment: { PGOPTIONS: renderPgOptions(programSessionSettings(null)) },
      };
    case "replication":
      return { conninfo: `${renderConninfo(session.server)} replication=${session.mode ?? "true"}` };
    case "pooler":
      return { environment: session.login };
  }
}

/**
 * Returns libpq's environment variables for a local session, for `psql` and PostgreSQL's other programs. A
 * database name in `PGDATABASE`, unlike one in an argument, is never taken for a connection string.
 */
export function superuserEnvironment(session: SuperuserSession): Readonly<Record<string, string>> {
  const { socket, user = "postgres", database, settings } = session;
  return {
    PGHOST: socket.directory,
    PGPORT: String(socket.port),
    PGUSER: user,
    ...(database === undefined ? {} : { PGDATABASE: database }),
    PGOPTIONS: renderPgOptions(settings ?? programSessionSettings(null)),
  };
}
