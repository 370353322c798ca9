import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { mayCarrySecret } from "../../cluster/spec/secrets.ts";
import type { AlteredValues } from "../../cluster/status/start-failure.ts";
import { writeDataFile } from "../data-files.ts";
import { RAISING_LINE } from "./keep-query.ts";
import { quoteSetting } from "./render-config.ts";

/**
 * PostgreSQL reads `postgresql.auto.conf` (ALTER SYSTEM) after every other file, and nothing can change that. So parameters that
 * guacamole owns are removed from it. Everything else stays.
 */
export function withoutOwnedSettings(text: string, owned: ReadonlySet<string>): string {
  return text
    .split("\n")
    .filter((line) => {
      const name = settingOf(line);
      return name === null || !owned.has(name);
    })
    .join("\n");
}

/** Which of the `owned` parameters the file sets. */
export function ownedSettingsIn(text: string, owned: ReadonlySet<string>): readonly string[] {
  const names = text.split("\n").flatMap((line) => settingOf(line) ?? []);
  return [...new Set(names.filter((name) => owned.has(name)))];
}

/** The parameters whose values may hold a secret, each with its last line. An empty value holds none. */
export function secretsIn(text: string): ReadonlyMap<string, string> {
  const last = new Map(text.split("\n").map((line) => [settingOf(line) ?? "", line]));
  return new Map([...last].filter(([name, line]) => mayCarrySecret(name) && !/^[^']*''(?!')/.test(line)));
}

function settingOf(line: string): string | null {
  return /^\s*([A-Za-z_][A-Za-z0-9_.$]*)/.exec(line)?.[1]?.toLowerCase() ?? null;
}

/**
 * Removes `owned` parameters from the data directory's `postgresql.auto.conf`. It writes only if there are some.
 *
 * @returns their names.
 */
export function cleanAutoConf(dataDirectory: string, owned: ReadonlySet<string>): readonly string[] {
  const file = autoConfOf(dataDirectory);
  if (!existsSync(file)) return [];
  const text = readFileSync(file, "utf8");
  const found = ownedSettingsIn(text, owned);
  if (found.length > 0) writeDataFile(file, withoutOwnedSettings(text, owned), file);
  return found;
}

/** Gives a parameter another value in a file that exists. */
export function setInAutoConf(dataDirectory: string, name: string, value: string): void {
  const file = autoConfOf(dataDirectory);
  const others = withoutOwnedSettings(readFileSync(file, "utf8"), new Set([name])).trimEnd();
  writeDataFile(file, `${others}\n${name} = ${quoteSetting(value).replaceAll("\n", "\\n")}\n`, file);
}

/** The last value that the file gives a parameter. Null: it gives none in quotes. */
export function valueInAutoConf(dataDirectory: string, name: string): string | null {
  return valueInFile(autoConfOf(dataDirectory), name);
}

/** The same for any configuration file, without what that includes. */
export function valueInFile(file: string, name: string): string | null {
  const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n") : [];
  return quotedIn(lines.findLast((each) => settingOf(each) === name) ?? "");
}

function quotedIn(line: string): string | null {
  const quoted = /^[^'#]*'((?:[^'\\]|\\.|'')*)'/.exec(line)?.[1];
  return (
    quoted?.replaceAll(/''|\\(.)/g, (_all, escaped: string = "'") => (escaped === "n" ? "\n" : escaped)) ??
    null
  );
}

const TOLD_LENGTH_MAX = 200;

/** Finds ALTER SYSTEM's values. It reads the file only after a change. */
export class AutoConfWatch {
  #key = "";
  #told: AlteredValues = [];

  /** All that the last `find` has seen. */
  get told(): AlteredValues {
    return this.#told;
  }

  /** Those of `names` that the file sets. */
  find(dataDirectory: string, names: ReadonlySet<string>): readonly string[] {
    const file = autoConfOf(dataDirectory);
    const stat = statSync(file, { throwIfNoEntry: false });
    const key = stat === undefined ? "" : `${stat.ino} ${stat.mtimeMs} ${stat.size}`;
    if (key !== this.#key) this.#told = stat === undefined ? [] : toldIn(readFileSync(file, "utf8"));
    this.#key = key;
    return this.#told.flatMap(([name]) => (names.has(name) ? [name] : []));
  }
}

function toldIn(text: string): AlteredValues {
  const lines = text.replace(RAISING_LINE, "").split("\n");
  return [...new Map(lines.map((line) => [settingOf(line), line]))].flatMap(([name, line]) =>
    name === null
      ? []
      : [[name, mayCarrySecret(name) ? null : (quotedIn(line)?.slice(0, TOLD_LENGTH_MAX) ?? null)] as const],
  );
}

/** The file of ALTER SYSTEM. */
export function autoConfOf(dataDirectory: string): string {
  return join(dataDirectory, "postgresql.auto.conf");
}
