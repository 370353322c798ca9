/** A `guacamole.toml` that was written for any release is still read. */
import { expect, test } from "bun:test";
import { KEYS } from "../../../src/config/config-keys.ts";
import { releasedText } from "../../support/releases/released-source.ts";
import { RELEASES, type Release, whyNoHistory } from "../../support/releases/releases.ts";

/** Read as text, because not every release exports its list. */
function keysOf(release: Release): Readonly<Record<string, string>> {
  const code = releasedText(release, "src/*config*.ts");
  const list = /const KEYS: Readonly<Record<string, \w+>> = \{\n(.*?)^\};/ms.exec(code)?.[1] ?? "";
  const keys = [...list.matchAll(/^ {2}"?([a-z.-]+)"?: "(\w+)",$/gm)];
  return Object.fromEntries(keys.map(([, key, kind]) => [key, kind]));
}

for (const release of RELEASES)
  test.skipIf(whyNoHistory(release) !== null)(
    `every key of release ${release.version} still exists, and takes the same kind of value (needs the git history)`,
    () => {
      const keys = keysOf(release);
      expect(Object.keys(keys).length).toBeGreaterThan(30);
      expect(KEYS).toMatchObject(keys);
    },
  );
