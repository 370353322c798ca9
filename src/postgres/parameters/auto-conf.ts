/** Reads and edits `postgresql.auto.conf`, the file that ALTER SYSTEM writes. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { mayCarrySecret } from "../../cluster/spec/secrets.ts";
import type { AlterSystemValues } from "../../cluster/status/start-failure.ts";
import { writeDataFile } from "../data-files.ts";
import { quoteSetting } from "./render-config.ts";
import { WAL_KEEP_RAISING_LINE } from "./wal-keep-size-query.ts";

/**
 * Returns the text of `postgresql.auto.conf` without the lines that set a parameter in `owned`. All other
 * lines stay. PostgreSQL always reads this file last, so removing a line is the only way to keep ALTER SYSTEM
 * from overriding guacamole's value.
 */
export function withoutOwnedSettings(text: string, owned: ReadonlySet<string>): string {
  return text
    .split("\n")
    .filter((line) => {
      const name = parameterNameIn(line);
      return name === null || !owned.has(name);
    })
    .join("\n");
}

/** Returns the parameters in `owned` that the text of a configuration file sets. */
export function ownedSettingsIn(text: string, owned: ReadonlySet<string>): readonly string[] {
  const names = text.split("\n").flatMap((line) => parameterNameIn(line) ?? []);
  return [...new Set(names.filter((name) => owned.has(name)))];
}

/**
 * Maps each parameter whose value may contain a secret to the last line that sets it. Parameters with an
 * empty value are left out.
 */
export function secretsIn(text: string): ReadonlyMap<string, string> {
  const lastLines = new Map(text.split("\n").map((line) => [parameterNameIn(line) ?? "", line]));
  return new Map(
    [...lastLines].filter(([name, line]) => mayCarrySecret(name) && !/^[^']*''(?!')/.test(line)),
  );
}

function parameterNameIn(line: string): string | null {
  return /^\s*([A-Za-z_][A-Za-z0-9_.$]*)/.exec(line)?.[1]?.toLowerCase() ?? null;
}

/**
 * Removes the parameters in `owned` from the data directory's `postgresql.auto.conf`. The file is written
 * only if it sets any of them.
 *
 * @returns the names of the removed parameters.
 */
export function removeFromAutoConf(dataDirectory: string, owned: ReadonlySet<string>): readonly string[] {
  const file = autoConfOf(dataDirectory);
  if (!existsSync(file)) return [];
  const text = readFileSync(file, "utf8");
  const foundNames = ownedSettingsIn(text, owned);
  if (foundNames.length > 0) writeDataFile(file, withoutOwnedSettings(text, owned), file);
  return foundNames;
}

/** Sets a parameter in `postgresql.auto.conf`, replacing any earlier value. The file must exist. */
export function setInAutoConf(dataDirectory: string, name: string, value: string): void {
  const file = autoConfOf(dataDirectory);
  const otherLines = withoutOwnedSettings(readFileSync(file, "utf8"), new Set([name])).trimEnd();
  writeDataFile(file, `${otherLines}\n${name} = ${quoteSetting(value).replaceAll("\n", "\\n")}\n`, file);
}

/**
 * Returns the last value that `postgresql.auto.conf` sets for a parameter, or null if the parameter is not
 * set or its last value is not quoted.
 */
export function valueInAutoConf(dataDirectory: string, name: string): string | null {
  return valueInFile(autoConfOf(dataDirectory), name);
}

/**
 * Returns the last value that a configuration file sets for a parameter, or null if the parameter is not set
 * or its last value is not quoted. Included files are not read.
 */
export function valueInFile(file: string, name: string): string | null {
  const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n") : [];
  return quotedValueIn(lines.findLast((each) => parameterNameIn(each) === name) ?? "");
}

function quotedValueIn(line: string): string | null {
  const quoted = /^[^'#]*'((?:[^'\\]|\\.|'')*)'/.exec(line)?.[1];
  return (
    quoted?.replaceAll(/''|\\(.)/g, (_all, escaped: string = "'") => (escaped === "n" ? "\n" : escaped)) ??
    null
  );
}

const REPORTED_VALUE_LENGTH_MAX = 200;

/**
 * Tracks the values that ALTER SYSTEM has set. `postgresql.auto.conf` is read again only when its inode,
 * modification time or size has changed.
 */
export class AutoConfWatch {
  #fileVersion = "";
  #values: AlterSystemValues = [];

  /** All values that the file had at the last call of `find`. A value that may contain a secret is null. */
  get values(): AlterSystemValues {
    return this.#values;
  }

  /** Returns the parameters in `names` that `postgresql.auto.conf` sets. */
  find(dataDirectory: string, names: ReadonlySet<string>): readonly string[] {
    const file = autoConfOf(dataDirectory);
    const stat = statSync(file, { throwIfNoEntry: false });
    const fileVersion = stat === undefined ? "" : `${stat.ino} ${stat.mtimeMs} ${stat.size}`;
    if (fileVersion !== this.#fileVersion)
      this.#values = stat === undefined ? [] : alteredValuesIn(readFileSync(file, "utf8"));
    this.#fileVersion = fileVersion;
    return this.#values.flatMap(([name]) => (names.has(name) ? [name] : []));
  }
}

function alteredValuesIn(text: string): AlterSystemValues {
  const lines = text.replace(WAL_KEEP_RAISING_LINE, "").split("\n");
  return [...new Map(lines.map((line) => [parameterNameIn(line), line]))].flatMap(([name, line]) =>
    name === null
      ? []
      : [
          [
            name,
            mayCarrySecret(name) ? null : (quotedValueIn(line)?.slice(0, REPORTED_VALUE_LENGTH_MAX) ?? null),
          ] as const,
        ],
  );
}

/** Returns the path of `postgresql.auto.conf` in a data directory. */
export function autoConfOf(dataDirectory: string): string {
  return join(dataDirectory, "postgresql.auto.conf");
}
