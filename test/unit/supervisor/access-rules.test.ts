/** What the supervisor reports about rejected `pg_hba.conf` rules. The test supplies PostgreSQL's verdicts. */
import { expect, spyOn, test } from "bun:test";
import { mkdirSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AccessRules, type AccessRulesOptions } from "../../../src/supervisor/hba/access-rules.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";

const rulesAt = (revision: number) => ({ revision, hba: [`host all u${revision} all md5`], identMaps: [] });

test("the problem names the default rules exactly when they are in effect", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "rules-"));
  const paths = statePaths(join(directory.path, "data"));
  mkdirSync(paths.stateDirectory, { recursive: true });
  const rules = new AccessRules({ paths, installation: { version: "18.1" } } as AccessRulesOptions);
  const verdict = spyOn(rules, "test").mockResolvedValue({ kind: "good", version: "18.1" });
  await rules.applyIfAccepted(rulesAt(1));
  verdict.mockResolvedValue({ kind: "bad", version: "18.1", faults: [] });
  await rules.applyIfAccepted(rulesAt(2));
  expect(rules.status).toMatchObject({ revision: 1, problem: expect.not.stringContaining("default") });
  await rules.recheck();
  expect(rules.status).toMatchObject({ revision: null, problem: expect.stringContaining("default") });
  await rules.applyIfAccepted(rulesAt(1));
  expect(rules.status).toMatchObject({ revision: null, problem: expect.stringContaining("default") });
});
