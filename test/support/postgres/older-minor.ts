/** A minor version of conda-forge that is older than the one of the same major in all other tests. */
import { join, resolve } from "node:path";
import { canFetchPostgres, fetchFromConda } from "./fetch-postgres.ts";

const TOOLS = resolve(import.meta.dir, "../../../.tools");
const NAME = "older-minor-postgresql";

export const OLDER_MINOR = { binDirectory: join(TOOLS, NAME, "bin"), version: "17.6", major: 17 };

export function fetchOlderMinor(tools = TOOLS): void {
  if (canFetchPostgres()) fetchFromConda(NAME, [`postgresql=${OLDER_MINOR.version}`], tools);
}
