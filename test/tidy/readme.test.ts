/** What somebody copies out of the README and the manual works: the unit, the files, the command lines, the links. */
import { describe, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { ok } from "../../src/base/result.ts";
import { readNamedCluster } from "../../src/cli/client/connection.ts";
import type { CliPorts } from "../../src/cli/client/ports.ts";
import { parseMemberConfig, parseToml } from "../../src/config/config.ts";
import { commandFlaw, examplesInHelp } from "../support/command-flaws.ts";
import { blocksIn, DOCUMENTS, documentAt } from "../support/documents.ts";
import { listFiles, ROOT, readSource, type SourceFile } from "../support/source-tree.ts";

const HOST = { hostName: "m1", firstAddress: "10.0.0.1" };
const MOST_LINES = 130;

test("the README is short", () => {
  expect(documentAt("README.md").text.split("\n").length - 1).toBeLessThanOrEqual(MOST_LINES);
});

test("the manual's index lists every page", () => {
  const listed = linksIn(documentAt("docs/README.md")).map((target) => join("docs", target));
  const pages = DOCUMENTS.map(({ path }) => path).filter((path) => !path.endsWith("README.md"));
  expect(pages.filter((path) => !listed.includes(path))).toEqual([]);
});

/** systemd knows no comment behind a value: it ignores the whole line, and says so in a log that nobody reads. */
function ignoredBySystemd(unit: string): readonly string[] {
  return unit.split("\n").filter((line) => !/^(?:#.*|\[\w+\]|\w+=[^#]*|)$/.test(line));
}

test("the systemd unit has no line that systemd ignores", () => {
  const [unit = ""] = blocksIn(documentAt("docs/reference/systemd-and-containers.md"), "ini");
  expect(unit).toContain("KillMode=process\n");
  expect(ignoredBySystemd(unit)).toEqual([]);
  expect(ignoredBySystemd("KillMode=process  # it lives on\n")).toHaveLength(1);
});

test("each example of a configuration file is valid", async () => {
  const files = DOCUMENTS.flatMap((document) => blocksIn(document, "toml"));
  const [ofClusters = [], ofMembers = []] = [true, false].map((isOfClusters) =>
    files.filter((file) => file.includes("clusters.toml") === isOfClusters),
  );
  expect(ofMembers.length).toBeGreaterThan(2);
  for (const file of ofMembers) {
    const config = parseMemberConfig(file, { GUACAMOLE_POSTGRES_DATA_DIR: "/data" }, HOST);
    expect(config.ok ? [] : config.error).toEqual([]);
  }
  for (const file of ofClusters) {
    const clusters = parseToml(file);
    const read = clusters.ok ? ok({ path: "/x/clusters.toml", clusters: clusters.value }) : clusters;
    const ports = { readClusters: async () => read } as unknown as CliPorts;
    expect(await readNamedCluster(ports, "orders")).toMatchObject({ ca: "/x/orders-ca.crt" });
  }
});

describe("each command in the manual", () => {
  const lines = [...new Set(DOCUMENTS.flatMap(commandsIn))];

  test("was found", () => expect(lines.length).toBeGreaterThan(100));

  test.each(lines)("%s", (line) => expect(commandFlaw(line)).toBeNull());

  test.each([
    ["guacamole stauts", "there is no 'stauts'"],
    ["guacamole member ad", "'member' is no whole command"],
    ["guacamole form --nam orders", "'form' has no --nam"],
  ])("would be reported if it did not exist: %s", (line, flaw) => expect(commandFlaw(line)).toBe(flaw));
});

describe("each example in the help", () => {
  const examples = [...new Set(examplesInHelp())];

  test("was found", () => expect(examples.length).toBeGreaterThan(150));
  test.each(examples)("%s", (line) => expect(commandFlaw(line)).toBeNull());
});

/** In blocks without a language, and between backquotes. */
function commandsIn(document: SourceFile): readonly string[] {
  const inline = document.text
    .replaceAll(/^ *```.*?^ *```$/gms, "")
    .matchAll(/`((?:sudo )?guacamole [^`]+)`/g);
  return [
    ...blocksIn(document, "").flatMap((block) => block.split("\n")),
    ...[...inline].map(([, command = ""]) => command),
  ]
    .map((line) => line.replace(/^sudo (?:-u \w+ )?/, ""))
    .filter((line) => line.startsWith("guacamole "))
    .map((line) => line.replace(/\s+#.*$/, "").split(" > ")[0] ?? "");
}

describe("links", () => {
  const pages = listFiles()
    .filter(({ path }) => /^(?:README|CHANGELOG|CONTRIBUTING|SECURITY|(?:docs|roadmap)\/.*)\.md$/.test(path))
    .map(readSource);

  test("lead to existing files and headings", () => {
    expect(pages.flatMap(linksIn).length).toBeGreaterThan(50);
    expect(pages.flatMap(brokenLinks)).toEqual([]);
  });

  test("lead to no picture, because the site has only the pictures that a page shows", () => {
    const pictures = pages.flatMap(
      ({ text }) => text.match(/!?\[[^\]]*\]\([^):]+\.(?:png|jpg|svg)\)/g) ?? [],
    );
    expect(pictures).not.toBeEmpty();
    expect(pictures.filter((picture) => !picture.startsWith("!"))).toEqual([]);
  });

  test("are reported if they lead nowhere", () => {
    const text = "# A page\n[a](b.md) [c](../README.md) [d](#a-page) [e](#b-page) [f](https://example.org)\n";
    expect(brokenLinks({ path: "docs/a.md", text })).toEqual(["docs/a.md: b.md", "docs/a.md: #b-page"]);
  });
});

test("source files that the manual names exist", () => {
  const contributing = listFiles()
    .filter(({ path }) => path === "CONTRIBUTING.md")
    .map(readSource);
  const named = [...DOCUMENTS, ...contributing].flatMap(({ path, text }) =>
    [...text.matchAll(/`((?:src|test)\/[^` ]+)`/g)].map(([, file = ""]) => `${path}: ${file}`),
  );
  expect(named.length).toBeGreaterThan(20);
  expect(named.filter((each) => !isThere(each.split(": ")[1] ?? ""))).toEqual([]);
  expect(isThere("test/unit/{nowhere,never}.test.ts")).toBe(false);
});

/** A file, a folder, or a pattern that some file fits. */
function isThere(pattern: string): boolean {
  if (existsSync(join(ROOT, pattern))) return true;
  const glob = new Bun.Glob(pattern);
  return listFiles().some(({ path }) => glob.match(path));
}

function linksIn({ text }: SourceFile): readonly string[] {
  return [...text.matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, target = ""]) => target)
    .filter((target) => !/^[a-z]+:/.test(target));
}

function brokenLinks(page: SourceFile): readonly string[] {
  return linksIn(page)
    .filter((target) => {
      const [file = "", heading] = target.split("#");
      const path = file === "" ? page.path : normalize(join(dirname(page.path), file));
      if (file !== "" && !existsSync(join(ROOT, path))) return true;
      if (heading === undefined) return false;
      const text = file === "" ? page.text : readSource({ path, absolutePath: join(ROOT, path) }).text;
      return !anchorsIn(text).includes(heading);
    })
    .map((target) => `${page.path}: ${target}`);
}

/** As GitHub and GitLab make them of headings. */
function anchorsIn(text: string): readonly string[] {
  return [...text.matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
      .replaceAll(" ", "-"),
  );
}
