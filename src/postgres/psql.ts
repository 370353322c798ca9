/** The one way to ask a server through `psql`. The supervisor has no driver, and the driver has no channel binding. */
import { join } from "node:path";
import { err, ok, type Result } from "../base/result.ts";
import { type ProgramFailure, type ProgramOptions, runProgram } from "../system/program.ts";
import type { Limit } from "../system/program-limit.ts";
import { type ReplicationConnection, renderConninfo } from "./conninfo.ts";
import { programSession, renderOptions } from "./session-settings.ts";

/** Over a Unix socket of this host. */
export interface SuperuserSession {
  readonly kind: "superuser";
  readonly socket: { readonly directory: string; readonly port: number };
  /** A role with fewer powers, for statements that may run other people's code. */
  readonly user?: string;
  /** Absent: `postgres`. */
  readonly database?: string;
  /** Absent: `programSession`. */
  readonly settings?: Readonly<Record<string, string>>;
}

export type Session =
  | SuperuserSession
  /** SQL at another server, whose people may have set anything for the role and the database. */
  | { readonly kind: "guest"; readonly server: ReplicationConnection }
  /** Commands of the replication protocol. It has no settings, so `SHOW` tells the server's. */
  | { readonly kind: "replication"; readonly server: ReplicationConnection; readonly mode?: "database" }
  /** With the pooler's login as libpq's variables. It has no settings, so it is read-only where the pooler's sessions are. */
  | { readonly kind: "pooler"; readonly login: Readonly<Record<string, string>> };

export type PsqlRun = {
  readonly binDirectory: string;
  readonly session: Session;
  /** A text is read as a file is. Each entry of a list is one statement or one meta-command, whatever it contains. The first error ends it. */
  readonly script: string | readonly string[];
} & Pick<ProgramOptions, "environment" | "directory" | "isBackground" | "onOutputLine"> &
  Limit;

export interface PsqlAnswer {
  /** Without the empty ones. */
  readonly lines: readonly string[];
  readonly stdout: string;
}

export interface PsqlFailure extends ProgramFailure {
  /** One line, for people. */
  readonly why: string;
  /** What was answered before. */
  readonly lines: readonly string[];
}

export type PsqlResult = Result<PsqlAnswer, PsqlFailure>;

const TOLD_CHARACTERS = 400;
/** Of another host's answer. A history has two for each timeline. */
const LINES_MAX = 100_000;

/** Not every installation has it. */
export function psqlIn(binDirectory: string): string {
  return join(binDirectory, "psql");
}

/** It never asks for a password, and reads no `psqlrc`. */
export async function psql({ binDirectory, session, script, ...run }: PsqlRun): Promise<PsqlResult> {
  const lines: string[] = [];
  const { conninfo, environment } = loginOf(session);
  const asked = await runProgram({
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
  if (asked.ok) return ok({ lines, stdout: asked.value.stdout });
  const said = asked.error.stderr.replace(/^psql: error: /, "").replace(/\s+/g, " ");
  return err({ ...asked.error, why: (said.trim() || asked.error.message).slice(0, TOLD_CHARACTERS), lines });
}

/** Whether the server takes sessions, if not this one. It does not while it starts or stops, which `pg_isready` tells by the SQLSTATE. */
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
        environment: { PGOPTIONS: renderOptions(programSession(null)) },
      };
    case "replication":
      return { conninfo: `${renderConninfo(session.server)} replication=${session.mode ?? "true"}` };
    case "pooler":
      return { environment: session.login };
  }
}

/** Also for PostgreSQL's other programs. Unlike an argument, a database's name here is never taken for a connection string. */
export function superuserEnvironment(session: SuperuserSession): Readonly<Record<string, string>> {
  const { socket, user = "postgres", database, settings } = session;
  return {
    PGHOST: socket.directory,
    PGPORT: String(socket.port),
    PGUSER: user,
    ...(database === undefined ? {} : { PGDATABASE: database }),
    PGOPTIONS: renderOptions(settings ?? programSession(null)),
  };
}
