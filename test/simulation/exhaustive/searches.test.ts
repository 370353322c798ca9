/** Every order of events within the bounds keeps the laws. `SEARCH_SIZE=large` or `largest` runs those searches instead of the small ones. */
import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { shareOf } from "../../support/share.ts";
import { LARGE_SEARCHES, LARGEST_SEARCHES, SMALL_SEARCHES } from "./searches.ts";
import { spawnSearch } from "./spawn-search.ts";

const HOUR_MS = 3_600_000;
const BY_SIZE: Readonly<Record<string, object>> = {
  small: SMALL_SEARCHES,
  large: LARGE_SEARCHES,
  largest: LARGEST_SEARCHES,
};
const CHOSEN = BY_SIZE[process.env["SEARCH_SIZE"] ?? "small"];
const NAMES = shareOf(Object.keys(defined(CHOSEN, "SEARCH_SIZE is small, large or largest")));

test.each(NAMES)(
  "the search %s ends, and finds no broken law",
  async (name) => {
    const { exitCode, output } = await spawnSearch(name);
    process.stdout.write(output);
    expect({ exitCode, output }).toEqual({ exitCode: 0, output: expect.stringContaining(`${name}: safe,`) });
  },
  HOUR_MS,
);
