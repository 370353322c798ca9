/**
 * The types in which a member reports the parameters of its PostgreSQL, and the result of testing new
 * parameters.
 */
import type { Result } from "../../base/result.ts";

/** A server's row of `pg_settings`. */
export interface ServerSetting {
  readonly name: string;
  /** The value in effect, in `unit`. */
  readonly setting: string;
  readonly unit: string | null;
  readonly type: "bool" | "integer" | "real" | "string" | "enum";
  /**
   * The `context` column: `internal`, `postmaster`, `sighup`, `superuser-backend`, `backend`, `superuser` or
   * `user`.
   */
  readonly context: string;
  readonly min: string | null;
  readonly max: string | null;
  readonly choices: readonly string[] | null;
  /**
   * The source of the value as PostgreSQL names it, such as `default`, `configuration file`, `command line`
   * or `database`.
   */
  readonly source: string;
  readonly sourceFile: string | null;
  readonly pendingRestart: boolean;
  /**
   * For a standby limit, such as `max_connections`, the value in the configuration files. Other parameters
   * have none.
   */
  readonly wanted?: number | null;
  /** For `max_prepared_transactions`, the number of prepared transactions. It is null for other parameters. */
  readonly inUse: number | null;
  readonly description: string;
}

/** A line of a configuration file that PostgreSQL refuses. */
export interface ConfigFileError {
  readonly file: string;
  readonly line: number;
  readonly name: string | null;
  readonly error: string;
}

/**
 * The values that ALTER ROLE and ALTER DATABASE have set for one parameter. New sessions start with these
 * values.
 */
export interface ParameterOverrides {
  readonly count: number;
  /**
   * The first few overrides, sorted by role and database. A null role or database means that the override
   * applies to all roles or all databases.
   */
  readonly first: readonly {
    readonly role: string | null;
    readonly database: string | null;
    readonly value: string;
  }[];
}

export interface ServerSettings {
  readonly settings: readonly ServerSetting[];
  /** The overrides of ALTER ROLE and ALTER DATABASE, by lower-case parameter name. */
  readonly overrides: Readonly<Record<string, ParameterOverrides>>;
  /** The values in `postgresql.auto.conf`, whether or not they are in effect, with lower-case names. */
  readonly altered: readonly { readonly name: string; readonly value: string }[];
  /** The prefixes (the part before the dot) of the extension parameters that this server knows. */
  readonly prefixes: readonly string[];
  readonly fileErrors: readonly ConfigFileError[];
  /**
   * The parameters that ALTER SYSTEM had set, and that the supervisor has removed from `postgresql.auto.conf`
   * since the supervisor started.
   */
  readonly takenOut: readonly string[];
  /**
   * The files of guacamole that somebody had edited, and that the supervisor has rewritten since it started.
   */
  readonly rewritten: readonly string[];
}

/** The definition of a parameter: which values it accepts, and when a change takes effect. */
export type SettingDefinition = Pick<
  ServerSetting,
  "name" | "unit" | "type" | "context" | "min" | "max" | "choices"
>;

/**
 * What a temporary PostgreSQL reports about the requested parameters after it has loaded the libraries of a
 * configuration.
 */
export interface LibraryAnswer {
  readonly settings: readonly SettingDefinition[];
  /** The prefixes (the part before the dot) of the parameters that the preloaded libraries define. */
  readonly prefixes: readonly string[];
  /** The parameters whose value in the tested configuration is rejected by their library. */
  readonly rejected: readonly string[];
  /**
   * Maps a parameter to an installed library that is not preloaded, and whose file contains the parameter's
   * name.
   */
  readonly unloaded: Readonly<Record<string, string>>;
}

/**
 * The result of testing whether a server would start with new parameters. `fits` means that it would,
 * `refused` carries PostgreSQL's message, and `unknown` means that the test could not run.
 */
export type ParameterTestResult =
  /**
   * `libraries` is absent if the request named no parameters for the libraries, or if querying the libraries
   * failed.
   */
  | { readonly kind: "fits"; readonly libraries?: LibraryAnswer }
  | { readonly kind: "refused"; readonly why: string }
  | { readonly kind: "unknown"; readonly why: string };

/** Converts a member's answer into a test result. If the member did not answer, the result is `unknown`. */
export function testResultOf(answer: Result<ParameterTestResult, string>): ParameterTestResult {
  return answer.ok ? answer.value : { kind: "unknown", why: answer.error };
}
