/** Where pgBackRest writes its logs in a container, whose /var/log may be read-only. */
import { accessSync, constants, readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { StatePaths } from "../supervisor/state-directory.ts";

type Environment = Record<string, string | undefined>;

/** The directory of pgBackRest's logs. */
export interface PgBackRestLogs {
  readonly directory: string;
  /** Otherwise the user has named it, and rotates what is in it. */
  readonly isOurs: boolean;
}

/**
 * A directory that the user has named stays. Otherwise pgBackRest is given one in `environment`, which counts before its files. That is not on
 * the data's volume: each command fails that cannot write its log, and a full volume is when archiving and expiry are needed most.
 */
export function placePgBackRestLogs(paths: StatePaths, environment: Environment): PgBackRestLogs {
  const named = environment["PGBACKREST_LOG_PATH"] || namedInFiles(paths, environment);
  if (named !== undefined) return { directory: named, isOurs: false };
  const name = `pgbackrest-logs-${Bun.hash(paths.stateDirectory).toString(16)}`;
  const directory = join(environment["TMPDIR"] || tmpdir(), name);
  environment["PGBACKREST_LOG_PATH"] = directory;
  return { directory, isOurs: true };
}

/** A `log-path` that cannot be written has no logs to lose. */
function namedInFiles({ configFile }: StatePaths, environment: Environment): string | undefined {
  const base = environment["PGBACKREST_CONFIG_PATH"] || "/etc/pgbackrest";
  const included = environment["PGBACKREST_CONFIG_INCLUDE_PATH"] || join(base, "conf.d");
  const found = (file: string, form: RegExp) =>
    [...(ifPossible(() => readFileSync(file, "utf8")) ?? "").matchAll(form)].map(([, each = ""]) => each);
  return [
    ...found(configFile, /pgbackrest\b.*? --config[= ]['"\\]*([^\s'"\\]+)/g),
    environment["PGBACKREST_CONFIG"] || join(base, "pgbackrest.conf"),
    "/etc/pgbackrest.conf",
    ...(ifPossible(() => readdirSync(included)) ?? [])
      .filter((name) => name.endsWith(".conf"))
      .map((name) => join(included, name)),
  ]
    .flatMap((file) => found(file, /^[ \t]*log-path[ \t]*=[ \t]*(.*\S)/gm))
    .find((directory) => ifPossible(() => accessSync(directory, constants.W_OK) ?? true));
}

/** pgBackRest runs as the same user, and says itself what it needs and cannot use. */
function ifPossible<T>(look: () => T): T | null {
  try {
    return look();
  } catch {
    return null;
  }
}
