/** Each block of the README and the manual is run by a test of test/manual, or says why not; and the runner reads them as they are meant. */
import { describe, expect, test } from "bun:test";
import { type Block, blocksOf, commandsOf, pathOf, withText } from "../manual/runner/blocks.ts";
import { Page } from "../manual/runner/page.ts";
import { fits, recorded } from "../manual/runner/samples.ts";
import { DOCUMENTS } from "../support/documents.ts";
import { readTypeScript, type SourceFile } from "../support/source-tree.ts";

const FENCE = "```";
const TESTS = readTypeScript("test/manual");
const page = (...lines: readonly string[]): SourceFile => ({
  path: "docs/first-day.md",
  text: `${lines.join("\n")}\n`,
});

/** That a test which exists does run its blocks, the last test of `describeManual` finds out. */
function flawsOf(document: SourceFile): readonly string[] {
  const blocks = blocksOf(document);
  const flawOf = ({ mark }: Block): string | null => {
    if (mark.kind === "none")
      return "neither <!-- run: NAME --> nor <!-- not run: WHY --> is on the line before";
    if (mark.kind === "not run") return null;
    if (blocks.filter((other) => other.mark.kind === "run" && other.mark.name === mark.name).length > 1)
      return `another block is called '${mark.name}'`;
    if (mark.test.includes("/")) {
      const elsewhere = readTypeScript("test").find(({ path }) => path === `test/${mark.test}.test.ts`);
      // It takes the block by its name, or asks the manual's runner whether all of its blocks were run.
      const ways = [`block("${mark.name}")`, `flawsOf("${mark.test}")`];
      return ways.some((way) => elsewhere?.text.includes(way)) ? null : `${mark.test} does not run it`;
    }
    const file = `test/manual/${mark.test}.test.ts`;
    const isThere = TESTS.some(
      ({ path, text }) => path.endsWith(`/${mark.test}.test.ts`) && text.includes("describeManual("),
    );
    return isThere ? null : `there is no ${file} with describeManual`;
  };
  const fences = document.text.match(/^[ >]*(?:```|~~~)/gm)?.length ?? 0;
  return [
    ...blocks.flatMap((block) => {
      const flaw = flawOf(block);
      return flaw === null ? [] : [`${block.page}:${block.line}: ${flaw}`];
    }),
    ...(fences === 2 * blocks.length ? [] : [`${document.path}: a fence that the runner cannot read`]),
  ];
}

describe("each block of the manual", () => {
  test("is run, or says why not", () => {
    expect(DOCUMENTS.flatMap(blocksOf).length).toBeGreaterThan(50);
    expect(DOCUMENTS.flatMap(flawsOf)).toEqual([]);
  });

  test.each([
    ["has no comment", ["text", FENCE, "ls", FENCE], "2: neither"],
    ["has a misspelt one", ["<!-- runs: a -->", FENCE, "ls", FENCE], "2: neither"],
    ["gives no reason", ["<!-- not run: -->", FENCE, "ls", FENCE], "2: neither"],
    ["names no test", ["<!-- run by nobody: a -->", FENCE, "ls", FENCE], "no test/manual/nobody.test.ts"],
    ["has another's name", [1, 2].flatMap(() => ["<!-- run: a -->", FENCE, FENCE]), "another block"],
    ["has other fences", ["~~~", "ls", "~~~"], "cannot read"],
  ])("is reported if it %s", (_what, lines, flaw) => expect(flawsOf(page(...lines))[0]).toContain(flaw));
});

const PAGE = /const (\w+) = new Page\(([^)]*)\)/g;
const TAKEN_FROM_PROSE = /(\w+)\.(?:inline|code)\(\s*(["'])([^\\\n]*?)\2/g;

/** Each command that a test takes from the prose of a page, as far as it names both with literals. */
function takenFromProse({ path, text }: SourceFile) {
  const pages = new Map(
    [...text.matchAll(PAGE)].map(([, name, paths]) => [name, paths?.match(/[\w/-]+\.md/g)]),
  );
  return [...text.matchAll(TAKEN_FROM_PROSE)].flatMap(([, name, , beginning = ""]) => {
    const paths = pages.get(name);
    return paths ? [{ path, paths, beginning }] : [];
  });
}

// CI runs few of the tests that use these commands, so a reworded sentence would break one unnoticed.
test("each command that a test takes from the manual's prose still stands there", () => {
  const taken = readTypeScript("test").flatMap(takenFromProse);
  expect(taken.length).toBeGreaterThan(50);
  for (const { path, paths, beginning } of taken)
    expect(() => new Page(...paths).code(beginning), path).not.toThrow();
});

describe("the runner", () => {
  test("cuts a block into commands as a shell does", () => {
    const commands = [
      "a \\\n  b",
      "c &&\nd",
      'e "f\n g" | h',
      "until i; do\nj\ndone",
      "k <<END\nl\nEND",
      "m # it's",
    ];
    expect(commandsOf({ text: `# first\n${commands.join("\n\n")}\n` }).map(({ text }) => text)).toEqual(
      commands,
    );
  });

  test("tells a session's commands from their output", () => {
    expect(commandsOf({ text: "m1# a\nb\n\nm2# c\n" })).toEqual([
      { text: "a", host: "m1", sample: ["b", ""] },
      { text: "c", host: "m2", sample: [] },
    ]);
  });

  test("finds the path of a file", () => {
    const texts = ["# /etc/a, mode 0640\n", "#!/bin/sh\n# /bin/b\n", "a = 1\n# /etc/c\n"];
    expect(texts.map((text) => pathOf({ text }))).toEqual(["/etc/a", "/bin/b", null]);
  });

  test.each([
    ["took 12 ms,  3.5 MB at 0/25DBA50", "took 1300 ms, 0 B at 1/1800140", true],
    ["until 2026-12-22T11:25:57.159Z", "until 2027-01-01T00:00:00.000Z", true],
    ["token gcm_59556eb9_…", "token gcm_eef05176_Crs7", true],
    ["a\n…\nz", "a\nb\nc\nz", true],
    ["a\n…\nz", "a\nb", false],
    ["a … z", "a\nz", false],
    ["a", "a\nb", false],
    ["m1 is primary", "m2 is primary", false],
    ["work_mem 64MB", "work_mem 4MB", false],
    ["2 standbys", "1 standbys", false],
  ])("takes %j for a sample of %j: %p", (sample, output, isOne) => {
    expect(fits(sample.split("\n"), output)).toBe(isOne);
  });

  test("records what has changed, keeps what is left out, and writes down no token", () => {
    const document = page("1. Step", "   <!-- run: a -->", `   ${FENCE}`, "   old", `   ${FENCE}`, "after");
    const lines = recorded(
      ["in 5 ms", "old", "…"],
      "in 7 ms\nnew gcm_eef05176_Crs7Ck77atNc-DvJAJpP\nmore\nmore\n",
    );
    expect(
      blocksOf(document).map((block) => withText(document.text, block, `${lines.join("\n")}\n`)),
    ).toEqual([document.text.replace("   old", "   in 5 ms\n   new gcm_eef05176_…\n   …")]);
  });
});
