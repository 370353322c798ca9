/** The releases that are out there and cannot be changed any more. Tests of what every later release owes them go through this list. */
import { defined } from "../../../src/base/assert.ts";
import { ROOT } from "../source-tree.ts";

export interface Release {
  readonly version: string;
  readonly commit: string;
  readonly featureLevel: number;
}

export const FIRST_RELEASE: Release = { version: "0.2.0", commit: "e14cd68ab0ea", featureLevel: 4 };
export const RELEASE_0_3_0: Release = { version: "0.3.0", commit: "3d2c3ade7022", featureLevel: 5 };
export const RELEASE_0_4_0: Release = { version: "0.4.0", commit: "682cb6bd6f37", featureLevel: 6 };
export const RELEASE_0_5_0: Release = { version: "0.5.0", commit: "eea61d36ce0c", featureLevel: 7 };
export const RELEASE_0_6_0: Release = { version: "0.6.0", commit: "abdfb402e418", featureLevel: 8 };
export const RELEASE_0_7_0: Release = { version: "0.7.0", commit: "6ccba9ea77b1", featureLevel: 9 };
export const RELEASE_0_8_0: Release = { version: "0.8.0", commit: "adb50b9a951a", featureLevel: 10 };
export const RELEASE_0_9_0: Release = { version: "0.9.0", commit: "4c6f9d55a5c0", featureLevel: 11 };

/** The oldest first. */
export const RELEASES: readonly Release[] = [
  FIRST_RELEASE,
  RELEASE_0_3_0,
  RELEASE_0_4_0,
  RELEASE_0_5_0,
  RELEASE_0_6_0,
  RELEASE_0_7_0,
  RELEASE_0_8_0,
  RELEASE_0_9_0,
];

export const LAST_RELEASE = defined(RELEASES.at(-1), "there are releases");

/** The releases whose members cannot work beside this build. What they have stored opens through the migration. */
export const MIGRATED_RELEASES = RELEASES.slice(0, -1);

/**
 * The releases that a slow test tries in this run. `make test-full` sets `GUACAMOLE_TEST_RELEASES=main` and gets only the main one; the part `releases`
 * sets `others`. Without the variable a test tries all.
 */
export function chosenReleases(all: readonly Release[], main = LAST_RELEASE): Release[] {
  const wanted = process.env["GUACAMOLE_TEST_RELEASES"];
  if (wanted === undefined) return [...all];
  if (wanted !== "main" && wanted !== "others")
    throw new Error(`GUACAMOLE_TEST_RELEASES is 'main' or 'others', not '${wanted}'`);
  return all.filter((release) => (release === main) === (wanted === "main"));
}

/** This release and all later ones. */
export function releasesFrom(first: Release): readonly Release[] {
  return RELEASES.slice(RELEASES.indexOf(first));
}

/** The name by which members and supervisors of that release call it. */
export function nameOf({ version, commit }: Release): string {
  return `${version} (${commit})`;
}

/** Why its code is not here: a copy of the sources without their history. Null: it is. */
export function whyNoHistory({ commit }: Release): string | null {
  const isThere =
    Bun.which("git") !== null &&
    Bun.spawnSync(["git", "-C", ROOT, "cat-file", "-e", `${commit}^{commit}`]).exitCode === 0;
  return isThere ? null : `the history of the repository is not here, and with it not ${commit}`;
}
