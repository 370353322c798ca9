/**
 * Words with one meaning, and shortcuts that are not taken. Each banned word names its replacement and carries a sample
 * that it must find, so that a rule which finds nothing cannot pass for a clean tree.
 */

import { describe, expect, test } from "bun:test";
import { listFiles, readSource, type SourceFile } from "../support/source-tree.ts";

interface Ban {
  readonly word: RegExp;
  readonly instead: string;
  /** Where the ban holds; everywhere if it does not say. */
  readonly within?: RegExp;
  /** Where the word is at home. */
  readonly outside?: RegExp;
  readonly sample: string;
}

const CODE = /^(src|test)\/.*\.tsx?$/;
const SOURCE = /^src\/.*\.tsx?$/;

const BANS: readonly Ban[] = [
  {
    // `/master` is a path that load balancers ask.
    word: /(?<!\/)\bmasters?\b/i,
    instead: "primary (PostgreSQL) or leader (Raft)",
    // And `ip link` calls a bridge so, Kubernetes its administrators, SeaweedFS one of its servers, and keepalived a state.
    // Readers type the word into the site's search.
    outside:
      /^(docs\/from-patroni\.md|src\/packaging\/site\/search\.ts|test\/project\/searches\.ts|test\/manual\/keepalived\.test\.ts|test\/support\/(hosts\/debian-hosts|kubernetes\/control-plane|backup\/s3-store)\.ts)$/,
    sample: "the old master",
  },
  { word: /\bslaves?\b/i, instead: "standby", outside: /\/site\/search\.ts$/, sample: "const slave = 1" },
  {
    word: /\bnode(?:Id|Name|Count)s?\b|\bnodes\b/,
    instead: "member",
    within: CODE,
    // axe-core's word for elements, and Kubernetes' for hosts.
    outside:
      /^test\/(support\/console\/judge-page\.ts|support\/kubernetes\/|packages\/kube|project\/searches\.ts)/,
    sample: "nodes.map(f)",
  },
  {
    // Debian has a package apt-utils.
    word: /\b(?:(?<!apt-)utils|helpers|misc)\b/i,
    instead: "the name of the idea",
    within: CODE,
    outside: /^test\/tidy\//,
    sample: 'from "./utils.ts"',
  },
  {
    word: /@ts-(?:ignore|nocheck|expect-error)/,
    instead: "a type that is true",
    within: CODE,
    // It proves that wrong requests do not compile.
    outside: /^test\/unit\/cli\/client\/typed-client\.test\.ts$/,
    sample: "// @ts-ignore",
  },
  { word: /\b(?:TODO|FIXME|XXX|HACK)\b/, instead: "the work itself, or an issue", sample: "// TODO: later" },
  {
    word: /\b(?:test|it|describe)\.(?:skip|todo)\(/,
    instead: "skipIf with a reason",
    within: CODE,
    sample: "test.skip(",
  },
  {
    word: /\b(?:test|it|describe)\.if\(/,
    instead: "skipIf where the machine lacks something, and a plain `if` where a test does not apply",
    within: CODE,
    sample: "test.if(",
  },
  {
    word: /\bMath\.random\b/,
    instead: "Random",
    within: SOURCE,
    outside: /^src\/main\//,
    sample: "Math.random()",
  },
  {
    word: /\bDate\.now\b|\bnew Date\(\)/,
    instead: "Clock",
    within: /^src\/(?:raft|agent)\//,
    sample: "Date.now()",
  },
  {
    word: /\bperformance\.now\b/,
    instead: "Clock",
    within: /^src\/(?:raft|agent)\//,
    sample: "performance.now()",
  },
  {
    word: /\bcatch\s*(?:\([^)]*\))?\s*\{\s*\}|\.catch\(\(\) => \{\s*\}\)/,
    instead: "a comment in the block that says why it may be ignored",
    within: CODE,
    sample: "try { f() } catch (error) {}",
  },
  {
    word: /\bnot (?:yet )?implemented\b/i,
    instead: "the work itself",
    within: SOURCE,
    sample: "not implemented",
  },
  {
    word: /https?:\/\/(?:cdn|unpkg)\b/,
    instead: "a file served from the binary",
    within: SOURCE,
    sample: "https://cdn.x",
  },
];

/** The table itself has to write the words down, and a licence and a lock file are not ours to word. */
const EXEMPT: readonly string[] = ["test/tidy/words.test.ts", "LICENSE", "bun.lock"];
const TEXT = /\.(?:ts|md|json|toml|sql|txt)$|^(?:Makefile|Containerfile|\.ci\/run)$/;
const LEAST_FILES = 30;

const files = listFiles()
  .filter(({ path }) => TEXT.test(path) && !EXEMPT.includes(path))
  .map(readSource);

describe("words", () => {
  test("the scan found the files", () => expect(files.length).toBeGreaterThan(LEAST_FILES));

  for (const ban of BANS) {
    test(`${ban.word.source} is written as: ${ban.instead}`, () => {
      expect(files.flatMap((file) => findings(ban, file))).toEqual([]);
    });
  }
});

describe("each ban finds its sample", () => {
  test.each(BANS.map((ban) => [ban.word.source, ban] as const))("%s", (_name, ban) => {
    const path = ban.within?.test("src/raft/x.ts") === false ? "src/main/x.ts" : "src/raft/x.ts";
    expect(findings(ban, { path, text: `first line\n${ban.sample}\n` })).toHaveLength(1);
  });

  test("and only where it applies", () => {
    const bans = BANS.filter(({ sample }) => sample === "Math.random()");
    expect(
      bans.flatMap((ban) => findings(ban, { path: "src/main/random.ts", text: "Math.random()" })),
    ).toEqual([]);
  });
});

function findings({ word, within, outside }: Ban, { path, text }: SourceFile): readonly string[] {
  if (within?.test(path) === false || outside?.test(path) === true) return [];
  return text
    .split("\n")
    .flatMap((line, index) => (word.test(line) ? [`${path}:${index + 1}: ${line.trim()}`] : []));
}
