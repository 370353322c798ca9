/** The logs that `first-release.test.ts` replays depend on every text in the rules of release 0.2.0. Altering each text in turn takes minutes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { unheldTexts } from "../../support/first-release/unheld-texts.ts";
import { extractRelease } from "../../support/releases/released-source.ts";
import { FIRST_RELEASE, whyNoHistory } from "../../support/releases/releases.ts";
import { files, recorded } from "./first-release-logs.ts";

/**
 * Texts of the release's rules that no log can hold, and why. All others are held: with one letter more, some command of the logs is
 * answered otherwise.
 */
const NOT_HELD: Readonly<Record<string, readonly string[]>> = {
  "who removes or replaces a member has seen before that there is one; its tokens go with it": [
    'src/cluster/apply-removal.ts: "member-unknown"',
    'src/cluster/apply-members.ts: "member-unknown"',
  ],
  "of a cluster whose level is below the release's own, and there is none": [
    'src/cluster/applied.ts: "Some member runs a release that does not know this yet; nothing was done."',
    `src/cluster/applied.ts: "Upgrade every member: 'guacamole member list' shows the versions. The rest happens by itself."`,
  ],
  "the phase is overwritten at once by the end of the operation": [
    'src/cluster/apply-schedule.ts: "scheduled"',
    'src/cluster/recover-group.ts: "recovered"',
    'src/cluster/recover-group.ts: "recovered"',
  ],
  "a release that is too old ends with it, and answers nothing": [
    // biome-ignore lint/suspicious/noTemplateCurlyInString: this is how it stands in the code.
    "src/cluster/apply.ts: `the log is of feature level ${change.level}; this binary understands up to ${FEATURE_LEVEL} (upgrade it)`",
  ],
  "whoever lets a change of the authority go on ends its being held": [
    'src/cluster/authority-change.ts: "held"',
  ],
  "no secret has parts of its own": ['src/cluster/audit.ts: "secret"'],
  "names of steps and of parts of the state, in tables that are read once: they cannot be altered one by one":
    [
      'src/cluster/authority-change.ts: "forget"',
      'src/cluster/authority-change.ts: "give-up"',
      'src/cluster/audit.ts: "operations"',
      'src/cluster/audit.ts: "specHistory"',
      'src/cluster/audit.ts: "failovers"',
      'src/cluster/audit.ts: "failoverCount"',
      'src/cluster/audit.ts: "switchoverCount"',
    ],
  "for whoever reads the state: apply() does not call it": [
    'src/cluster/authority-change.ts: "silent"',
    'src/cluster/authority-change.ts: "old-release"',
    'src/cluster/authority-change.ts: "trust"',
    'src/cluster/authority-change.ts: "trust"',
    'src/cluster/authority-change.ts: "certificate"',
    'src/cluster/spec-history.ts: "unknown-generation"',
    'src/cluster/spec-history.ts: "unknown-generation"',
    'src/cluster/spec-history.ts: "unknown-generation"',
    'src/cluster/spec-history.ts: "chain-broken"',
    'src/cluster/spec-history.ts: "chain-broken"',
    'src/cluster/spec-history.ts: "after"',
    'src/cluster/spec-history.ts: ""',
  ],
};

describe.skipIf(whyNoHistory(FIRST_RELEASE) !== null)(
  "the logs contain everything that release 0.2.0 can answer (needs the git history)",
  () => {
    const root = mkdtempSync(join(tmpdir(), "guacamole-first-release-"));
    const tree = join(root, "release");
    const logs = files.map(recorded);
    beforeAll(() => extractRelease(FIRST_RELEASE, tree));
    afterAll(() => rmSync(root, { recursive: true, force: true }));

    test("every text: one more letter changes some answer", async () => {
      const unheld = await unheldTexts(tree, logs);
      // Of levels below its own, which no cluster of that release has.
      const ofLevels = /feature-level|feature level \$\{change.level\}`/;
      expect(unheld.filter((text) => !ofLevels.test(text))).toEqual(Object.values(NOT_HELD).flat().sort());
    });
  },
);
