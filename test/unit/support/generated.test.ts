import { expect, test } from "bun:test";
import { markdownTable, withGenerated } from "../../support/generated.ts";

const END = "<!-- generated: end -->";
const part = (name: string, text: string) => `<!-- generated: ${name} -->\n\n${text}\n\n${END}\n`;

test("one part of a page is replaced, and nothing else", () => {
  const page = (text: string) => `# Page\n${part("a", "first")}prose\n${part("b", text)}more\n`;
  expect(withGenerated(page("old"), "b", "new $& text\n")).toBe(page("new $& text"));
});

test.each([
  ["is missing", part("b", "")],
  ["is there twice", part("a", "") + part("a", "")],
  ["has no end", "<!-- generated: a -->\nprose\n"],
  ["has only the end of the next", `<!-- generated: a -->\nprose\n${part("b", "")}`],
])("a part that %s is refused", (_what, page) => {
  expect(() => withGenerated(page, "a", "text")).toThrow("needs <!-- generated: a --> once");
});

test("a cell stays a cell", () => {
  expect(markdownTable(["a", "b"], [["`x|<y>`", "one\n  <two> | three"]])).toBe(
    "| a | b |\n| --- | --- |\n| `x\\|<y>` | one &lt;two> \\| three |",
  );
  expect(() => markdownTable(["a", "b"], [["x"]])).toThrow("not 2 cells");
});
