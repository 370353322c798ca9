import { describe, expect, test } from "bun:test";
import { KNOWN_BUGS, type KnownBug } from "./known-bugs.ts";
import { type Found, PatchedCopy } from "./patched-copy.ts";

/** What `make test` lives through of Raft: a bug that this does not find would not have been found. */
const USUAL_SEEDS = 500;
/** How many copies run at once. */
const LANES = 2;

// With fewer seeds than usual (`make test-full`) or a single one, only a few bugs are tried, to see that the harness works.
const isWhole = process.env["SEED"] === undefined && Number(process.env["SEEDS"] ?? "0") >= USUAL_SEEDS;
const bugs = isWhole ? KNOWN_BUGS : KNOWN_BUGS.filter((_, at) => at % 15 === 3);

async function search(bug: KnownBug): Promise<Found | null> {
  const copy = new PatchedCopy(bug.changes);
  try {
    return await copy.simulate(USUAL_SEEDS, bug.kind);
  } finally {
    copy.remove();
  }
}

/** Why this does not count as having found the bug; null if it does. */
function complaint(bug: KnownBug, found: Found | null): string | null {
  if (found === null) return `${bug.name}: not found within ${USUAL_SEEDS} worlds (${bug.was})`;
  if (bug.expect.test(found.text)) return null;
  return `${bug.name}: found something else, in seed ${found.seed}: ${found.text}`;
}

async function searchAll(): Promise<readonly string[]> {
  const waiting = [...bugs];
  const complaints: string[] = [];
  const lane = async (): Promise<void> => {
    for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
      try {
        const found = await search(bug);
        const text = complaint(bug, found);
        if (text !== null) complaints.push(text);
      } catch (error) {
        complaints.push(`${bug.name}: ${String(error)}`);
      }
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  return complaints;
}

describe("bugs that others have had", () => {
  test("are many, of both kinds, each with its own name", () => {
    expect(new Set(KNOWN_BUGS.map(({ name }) => name)).size).toBe(KNOWN_BUGS.length);
    expect(KNOWN_BUGS.filter(({ kind }) => kind === "safety").length).toBeGreaterThanOrEqual(15);
    expect(KNOWN_BUGS.filter(({ kind }) => kind === "liveness").length).toBeGreaterThanOrEqual(10);
  });

  test("are found by the simulation when they are patched in", async () => {
    expect(await searchAll()).toEqual([]);
  });

  test("are not found in an unpatched copy", async () => {
    const copy = new PatchedCopy([]);
    try {
      expect(await copy.simulate(10)).toBeNull();
    } finally {
      copy.remove();
    }
  });

  test("report an error if the source has changed at their place", () => {
    const change = { file: "src/raft/engine/quorum.ts", find: "no such line", replace: "" };
    expect(() => new PatchedCopy([change])).toThrow("mend the known bug");
  });
});
