import { describe, expect, test } from "bun:test";
import { follow } from "../../support/wording/follow.ts";
import { namesUsedIn } from "../../support/wording/names.ts";
import { formatQuotation, parseQuotation } from "../../support/wording/notation.ts";
import { parseRecordings, readRecordings } from "../../support/wording/recordings.ts";
import { messagesIn } from "../../support/wording/syntax.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const PATH = "src/kitchen/oven.ts";

/** Source text of templates, in which `<x>` stands for the expression `x`. */
const sourceOf = (templates: readonly string[]): string =>
  templates.map((template) => `say(\`${template.replaceAll("<", "${").replaceAll(">", "}")}\`);`).join("\n");
const messagesOf = (...templates: readonly string[]) =>
  messagesIn({ path: PATH, text: sourceOf(templates) }).map(({ pieces }) => pieces);

/** What a recording becomes when its file, which had the templates `before`, has the templates `now`. */
function becomes(text: string, before: readonly string[] | null, now: readonly string[]): string {
  const followed = follow(
    { name: "cold", path: PATH, text },
    { now: new Map([[PATH, messagesOf(...now)]]), whenItHad: () => before && messagesOf(...before) },
  );
  return "problem" in followed ? "problem" : followed.text;
}

describe("a recording", () => {
  const COLD = "the oven <oven.name> is cold since <time>";
  const RECORDED = "[the oven {name#1} is cold] since {time}";

  test.each([
    ["stays while its message does", COLD, RECORDED],
    [
      "keeps its words if only others change",
      "the oven <oven.name> is cold; light it",
      "[the oven {name#1} is cold]; light it",
    ],
    [
      "takes the new words around its value",
      "since <time> nothing heats <oven.name> up",
      "since {time} [nothing heats {name#1} up]",
    ],
    [
      "keeps a value whose expression is renamed",
      "<stove> has no heat after <time>",
      "[{stove#1} has no heat after] {time}",
    ],
    ["is left to a person if its value is gone", "an oven is cold", "problem"],
    ["is left to a person if no word stands beside its value", "cold since <time>: <oven.name>", "problem"],
  ])("%s", (_, template, wanted) => {
    expect(
      becomes(RECORDED, ["a first one", COLD, "a last one"], ["a first one", template, "a last one"]),
    ).toBe(wanted);
  });

  test("of a whole message stays whole", () => {
    expect(becomes("[it is cold]", ["it is cold"], ["it is cold, and dark"])).toBe("[it is cold, and dark]");
  });

  test("takes a line break at the end only if it had one", () => {
    const [before, now] = [["it is cold\\n"], ["no fire burns\\n"]];
    expect(becomes("it [is cold]\\n", before, now)).toBe("[no fire burns]\\n");
    expect(becomes("[it is cold\\n]", before, now)).toBe("[no fire burns\\n]");
  });

  test("keeps each value with its expression when they change places", () => {
    expect(becomes("[{cook#1} lit {oven#2}]", ["<cook> lit <oven>"], ["<oven> was lit by <cook>"])).toBe(
      "[{oven#2} was lit by {cook#1}]",
    );
  });

  test("follows its place, not the likeness of words, when all messages are reworded", () => {
    const before = ["it is cold", "it is hot"];
    expect(becomes("[it is cold]", before, ["no fire burns", "it is not cold"])).toBe("[no fire burns]");
  });

  test("follows the likeness of words when messages are added beside it, and only a clear one", () => {
    expect(becomes("[it is cold]", ["it is cold"], ["add some wood", "it was cold"])).toBe("[it was cold]");
    expect(becomes("[it is cold]", ["it is cold"], ["add some wood", "no fire burns"])).toBe("problem");
    expect(becomes("[it is cold]", ["it is cold"], ["it is hot", "it is dark"])).toBe("problem");
  });

  test("never takes a neighbour for a message that was deleted", () => {
    expect(becomes("[it is cold]", ["it is cold", "it is not cold"], ["it is not cold"])).toBe("problem");
  });

  test("follows its message to another file", () => {
    const now = new Map([["src/kitchen/stove.ts", messagesOf("it is cold")]]);
    const recording = { name: "cold", path: PATH, text: "[it is cold]" };
    expect(follow(recording, { now, whenItHad: () => messagesOf("it is cold") })).toEqual({
      ...recording,
      path: "src/kitchen/stove.ts",
    });
  });

  test("that a person has begun is completed, if one message has its words", () => {
    expect(becomes("[{#1} is cold]", null, [COLD, "it is hot"])).toBe(
      "the oven [{name#1} is cold] since {time}",
    );
    expect(becomes("[is cold]", null, [COLD, "it is cold"])).toBe("problem");
  });
});

describe("the notation", () => {
  test("writes each character so that it is read back", () => {
    const quotation = { pieces: [..." [a]\n{b}\\ ", { label: "x", value: 1 }, ..." c "], start: 1, end: 11 };
    expect(formatQuotation(quotation)).toBe(String.raw`\s[\[a\]\n\{b\}\\ {x#1}] c\s`);
    expect(parseQuotation(formatQuotation(quotation))).toEqual(quotation);
  });

  test.each(["no brackets", "[] empty", "[two] [pairs]"])("refuses '%s'", (text) => {
    expect(() => parseQuotation(text)).toThrow(text);
  });

  test("refuses a recording without a file", () => {
    expect(parseRecordings(`${PATH}\n  cold: [it is cold]\n`)).toEqual([
      { name: "cold", path: PATH, text: "[it is cold]" },
    ]);
    expect(() => parseRecordings("  cold: [it is cold]\n")).toThrow("cold");
  });
});

describe("a test", () => {
  const { name = "", text = "" } =
    readRecordings().find((each) => /^\[[\w ]+\{\w+#1\}[\w ]+\]$/.test(each.text)) ?? {};

  test("gets the recorded words with its own values", () => {
    expect(wording(name, "a.b")).toBe(text.slice(1, -1).replace(/\{.*\}/, "a.b"));
    expect(wording(name, 12)).toMatch(wordingLike(name, /\d+/));
    expect(wording(name, "axb")).not.toMatch(wordingLike(name, "a.b"));
    expect(["(a.b) 1", "(axb) 1"].map((each) => regex`^${"(a.b)"} \d$`.test(each))).toEqual([true, false]);
  });

  test("fails on an unknown name, and on a missing value", () => {
    expect(() => wording("never-recorded")).toThrow("never-recorded");
    expect(() => wording(name)).toThrow(name);
  });

  test("is found to use a recording", () => {
    const file = { path: "a.test.ts", text: 'expect(say("the oven is too cold")).toBe(wording("cold"));' };
    expect(namesUsedIn(file)).toEqual(["cold"]);
  });
});
