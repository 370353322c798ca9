/** Servers whose messages are translated. PostgreSQL picks the language by a locale's name, so a copy of C.UTF-8 serves for each. */

import { chmodSync, cpSync, existsSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { allMajors } from "./postgres-majors.ts";

export const [GERMAN, JAPANESE, RUSSIAN] = ["de_DE.UTF-8", "ja_JP.UTF-8", "ru_RU.UTF-8"] as const;

/** Debian's builds have translations, and conda-forge's have none. Absent: the machine has no such build. */
export const TRANSLATED = allMajors().findLast(
  ({ binDirectory, major }) =>
    binDirectory.startsWith("/usr/") && existsSync(`/usr/share/locale/ru/LC_MESSAGES/postgres-${major}.mo`),
);

/** @returns a directory for `LOCPATH`, which the caller removes. */
export function makeLocales(): string {
  const directory = mkdtempSync("/tmp/gcm-locales-");
  chmodSync(directory, 0o755);
  for (const name of [GERMAN, JAPANESE, RUSSIAN])
    cpSync("/usr/lib/locale/C.utf8", join(directory, name), { recursive: true });
  return directory;
}
