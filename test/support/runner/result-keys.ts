/** The names under which results are kept. A name follows from what was tested, and from nothing of the machine or the clone. */

import type { TestRun } from "./runs.ts";
import { type Environment, TestedContent } from "./tested-content.ts";

/** Each of these two depths has one result, which depends on every file. The second includes the static checks. */
export const MAKE_TEST: TestRun = { path: "make test" };
export const MAKE_TEST_FULL: TestRun = { path: "make test-full" };

export interface Circumstances {
  /** Tests loop over the majors that are installed. */
  readonly majors: readonly number[];
  readonly environment: Environment;
  /** A binary that was not built from this clone is another product. */
  readonly otherBinary: string | null;
}

/** Returns the key of each run, for the files as they are now. */
export function readKeys(
  { majors, environment, otherBinary }: Circumstances,
  content = new TestedContent(),
): (run: TestRun) => string {
  return (run) => {
    const hash =
      run === MAKE_TEST || run === MAKE_TEST_FULL
        ? content.hashOfAll(environment)
        : content.hashOf(run.path, { ...environment, ...run.environment });
    return Bun.SHA256.hash(JSON.stringify([run, hash, majors, otherBinary]), "hex").slice(0, 32);
  };
}
