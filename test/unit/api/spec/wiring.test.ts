/**
 * Each field of the spec is wired all the way: it is exported, and if it is new, a cluster with members of the last release refuses it.
 * `make record-release TESTS=test/unit/api/spec/wiring.test.ts` asks that release for its fields.
 */
import { expect, test } from "bun:test";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { changeToSpec } from "../../../../src/api/http/change-spec.ts";
import { ApiProblem } from "../../../../src/api/http/problem.ts";
import { type Section, type SpecCall, withSections } from "../../../../src/api/spec/section.ts";
import { describeSpec, SECTIONS } from "../../../../src/api/spec/spec-body.ts";
import { scramVerifier } from "../../../../src/base/scram.ts";
import { isUnderstoodByAll } from "../../../../src/cluster/feature-level.ts";
import { createAuthority } from "../../../../src/peer/certificates.ts";
import { IS_RECORDING, readFixture, writeFixture } from "../../../support/releases/fixtures.ts";
import { loadRelease } from "../../../support/releases/released-source.ts";
import { LAST_RELEASE } from "../../../support/releases/releases.ts";
import { fieldsOf, type Hints } from "../../../support/spec-fields.ts";
import { stateOf } from "../fixture.ts";

const SCHEDULES = ["0 2 * * *"];
const AUTHORITIES = [(await createAuthority(stateOf().clusterId, Date.now())).certificatePem];
/** A list holds the values to try. `NAME` is the key in a map, and `WITH` is added to an object. */
const HINTS: Hints = {
  ...{ full: SCHEDULES, differential: SCHEDULES, incremental: SCHEDULES, schedule: SCHEDULES },
  "backups.schedule.WITH": { full: "0 1 * * sun" },
  ...{ timeZone: ["Europe/Berlin"], window: ["7d"], duration: ["1h"], pauseTimeout: ["7s"] },
  ...{
    validUntil: ["2030-01-31T02:00:00Z"],
    "roles.*.password": [await scramVerifier("one", new Uint8Array(16), 4096)],
  },
  ...{ "access.WITH": { rules: [] }, "rules.*.WITH": { address: "all" }, "rules.*.type": ["hostssl"] },
  ...{ address: ["10.0.0.0/8"], method: ["md5"], "options.NAME": "clientcert", "options.*": ["verify-ca"] },
  "rules.*.members.*": ["m2"],
  "cache.WITH": { warmStandbys: true },
  ...{ issuer: ["https://id.example.org"], jwksUri: ["https://id.example.org/keys"] },
  ...{ "identity.WITH": { providers: [] }, caCertificate: AUTHORITIES, authorities: AUTHORITIES },
};
/** These are stored as `archive_command` and `restore_command`, which `archive-setting.test.ts` follows. */
const STORED_ELSEWHERE = /^backups\.archive\.(?:directory|stanza)$/;
const FIXTURE = "spec-fields.txt";

if (IS_RECORDING) {
  using directory = mkdtempDisposableSync(join(tmpdir(), "guacamole-spec-"));
  const place = join(directory.path, "release");
  const released = await loadRelease<{ SECTIONS: Section[] }>(LAST_RELEASE, place, ["api/spec/spec-body"]);
  const paths = released.SECTIONS.flatMap(({ key, schema }) => fieldsOf(schema, key)).map(({ path }) => path);
  writeFixture(LAST_RELEASE, FIXTURE, `${paths.join("\n")}\n`);
}

const state = stateOf();
const call = { state, caller: { scopes: ["admin"] }, hasPasswords: true } as unknown as SpecCall;
const releasedPaths = readFixture(LAST_RELEASE, FIXTURE).split("\n");

/** Returns the specs that result from the samples, or the refusals if no sample is accepted. */
function specsOf({ key, read }: Section, samples: readonly unknown[]) {
  const refusals: string[] = [];
  const specs = samples.flatMap((sample) => {
    try {
      return [withSections(state.spec, { [key]: read(sample as never, call) })];
    } catch (error) {
      if (!(error instanceof ApiProblem)) throw error;
      refusals.push(error.message);
      return [];
    }
  });
  expect(specs.length > 0 ? [] : refusals, "give the field a value in HINTS").toEqual([]);
  return specs;
}

function valuesAt(document: unknown, path: string): readonly unknown[] {
  const inside = (each: unknown, name: string) =>
    name === "*" ? Object.values(each ?? {}) : [(each as Record<string, unknown> | null)?.[name]];
  const step = (found: unknown[], name: string) => found.flatMap((each) => inside(each, name));
  return path
    .split(".")
    .reduce(step, [document])
    .filter((each) => each !== undefined);
}

const FIELDS = SECTIONS.flatMap((section) =>
  fieldsOf(section.schema, section.key, HINTS).map((field) => ({ ...field, section })),
).filter(({ path }) => !STORED_ELSEWHERE.test(path));

test("the fields were found", () => expect(FIELDS.length).toBeGreaterThan(100));

test.each(FIELDS)("$path is exported, and has a feature level if it is new", ({ section, path, samples }) => {
  const specs = specsOf(section, samples).filter(
    (spec) =>
      valuesAt(
        describeSpec(state, spec, () => false),
        path,
      ).length > 0,
  );
  expect(specs.length, "add the field to its section's read and show").toBeGreaterThan(0);
  if (releasedPaths.includes(path)) return;
  const isRefused = specs.some((spec) => !isUnderstoodByAll(LAST_RELEASE, changeToSpec(state, spec).change));
  expect(isRefused, "add the field to LOG_FORMAT_ADDITIONS in src/cluster/feature-level.ts").toBe(true);
});
