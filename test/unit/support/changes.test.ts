/** Which tests `make check` runs for a change. */
import { expect, test } from "bun:test";
import { runsForChanges } from "../../support/runner/changes.ts";
import { filesOf } from "../../support/runner/runs.ts";

const chosenFor = (...changed: string[]) => runsForChanges(changed).flatMap(filesOf);

test.each([
  ["src/decision/failover/candidate.ts", "test/unit/decision/failover/risks.test.ts"],
  ["src/cluster/hba/choose-rules.ts", "test/unit/supervisor/access-rules.test.ts"],
  ["src/cluster/identity/identity.ts", "test/unit/api/server/authorization.test.ts"],
  ["src/api/replication/replication-section.ts", "test/unit/api/spec/wiring.test.ts"],
  ["test/support/runner/changes.ts", "test/unit/support/changes.test.ts"],
  ["test/unit/base/pem.test.ts", "test/unit/base/pem.test.ts"],
  ["docs/guide/security.md", "test/tidy/manual.test.ts"],
])("a change of %s runs %s", (changed, expected) => expect(chosenFor(changed)).toContain(expected));

test("no change runs only the checks of the whole repository, and none starts a server", () => {
  expect(chosenFor().filter((file) => !file.startsWith("test/tidy/"))).toEqual([]);
  const real = "test/e2e/failover/failover.test.ts";
  expect(chosenFor(real)).not.toContain(real);
});
