/** Every order of events within the bounds keeps the laws. `LARGE_SEARCHES=1` runs the large searches instead of the small ones. */
import { expect, test } from "bun:test";
import { shareOf } from "../../support/share.ts";
import { LARGE_SEARCHES, SMALL_SEARCHES } from "./searches.ts";
import { spawnSearch } from "./spawn-search.ts";

const HOUR_MS = 3_600_000;
const NAMES = shareOf(
  Object.keys(process.env["LARGE_SEARCHES"] === undefined ? SMALL_SEARCHES : LARGE_SEARCHES),
);

test.each(NAMES)(
  "the search %s ends, and finds no broken law",
  async (name) => {
    const { exitCode, output } = await spawnSearch(name);
    process.stdout.write(output);
    expect({ exitCode, output }).toEqual({ exitCode: 0, output: expect.stringContaining(`${name}: safe,`) });
  },
  HOUR_MS,
);
