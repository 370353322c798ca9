/** No test is forgotten: each file runs in `make test-full` or in a part of `make test-long` or `make test-deep`, and the docs name each part. */

import { describe, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { NAMED_PARTS, runsOf } from "../support/runner/long-parts.ts";
import { REST_OF_FULL, TEST } from "../support/runner/parts.ts";
import { fileByFile, filesOf, type Runs } from "../support/runner/runs.ts";
import { ROOT, readTypeScript } from "../support/source-tree.ts";

const files = readTypeScript("test")
  .map(({ path }) => path)
  .filter((path) => path.endsWith(".test.ts"));

const pathsOf = (runs: Runs): readonly string[] => runs.map(({ path }) => path);
const everything = [TEST, REST_OF_FULL, ...Object.values(NAMED_PARTS)].flatMap(pathsOf);

describe("the parts of the tests", () => {
  test("contain each file", () => {
    expect(files.length).toBeGreaterThan(100);
    const run = new Set([TEST, REST_OF_FULL, ...Object.values(NAMED_PARTS)].flat().flatMap(filesOf));
    expect(files.filter((file) => !run.has(file))).toEqual([]);
  });

  test("try each subject on a cluster in CI", () => {
    const subjectsOf = (paths: readonly string[]) =>
      new Set(paths.flatMap((path) => /^test\/e2e\/([^/]+)\//.exec(path)?.[1] ?? []));
    const tried = subjectsOf([...TEST, ...REST_OF_FULL].flatMap(filesOf));
    expect([...subjectsOf(files).difference(tried)]).toEqual([]);
  });

  test("name only existing files", () => {
    const left = [TEST, REST_OF_FULL, ...Object.values(NAMED_PARTS)]
      .flat()
      .flatMap(({ without = [] }) => without);
    expect([...everything, ...left].filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });

  test("run no file twice in the same way", () => {
    const runs = fileByFile([TEST, REST_OF_FULL, ...Object.values(NAMED_PARTS)].flat());
    const ways = runs.map(
      ({ path, environment = {} }) => `${path} ${Object.entries(environment).toSorted()}`,
    );
    expect(ways.filter((way, at) => ways.indexOf(way) !== at)).toEqual([]);
  });

  test("give each file on Debian hosts a run of its own, also where a folder is asked for", () => {
    const onHosts = files.filter((file) => /^test\/(?:packages|manual)\//.test(file));
    expect(onHosts.filter((file) => !everything.includes(file))).toEqual([]);
    expect(pathsOf([...runsOf("./test/manual/"), ...runsOf("test/packages")])).toEqual(onHosts);
    expect(pathsOf(runsOf("test/e2e"))).toEqual(["test/e2e"]);
  });

  test("are in the manual", () => {
    const docs = readFileSync(join(ROOT, "docs/development.md"), "utf8");
    expect(Object.keys(NAMED_PARTS).filter((name) => !docs.includes(`\`${name}\``))).toEqual([]);
  });
});
