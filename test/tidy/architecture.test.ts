/** Imports run downward only; each outside thing has one owner; the core touches nothing. Held to test/tidy/layers.ts. */

import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, readTypeScript, type SourceFile } from "../support/source-tree.ts";
import { type Import, readImports } from "./imports.ts";
import {
  BESIDE_SAFETY,
  FIRST_IN_ENTRY,
  KEPT_OUT_OF_SAFETY,
  LAYERS,
  type Layer,
  PURE,
  SHARED,
  TOO_HEAVY_FOR_SUPERVISOR,
} from "./layers.ts";

const LEAST_FILES = 15;
const LEAST_IMPORTS = 30;

const files = readTypeScript("src");
const imports = files.flatMap(readImports);

/** The imports that Bun loads, but for those that it adds for JSX. */
function scan({ path, text }: SourceFile) {
  const scanner = new Bun.Transpiler({ loader: path.endsWith(".tsx") ? "tsx" : "ts" });
  return scanner.scanImports(text).filter((each) => !/^react(\/jsx-|$)/.test(each.path));
}

/** The imports without those of types, which Bun's scanner leaves out. */
const loaded = files.flatMap((file) => {
  const specifiers = scan(file).map(({ path }) => path);
  return readImports(file).filter(({ specifier }) => specifiers.includes(specifier));
});

describe("the scan", () => {
  test("found the sources and their imports", () => {
    expect(files.length).toBeGreaterThan(LEAST_FILES);
    expect(imports.length).toBeGreaterThan(LEAST_IMPORTS);
  });

  test("missed no import that Bun's own scanner finds", () => {
    for (const file of files) {
      const ours = new Set(readImports(file).map(({ specifier }) => specifier));
      const missed = scan(file).filter(({ path }) => !ours.has(path));
      expect({ file: file.path, missed }).toEqual({ file: file.path, missed: [] });
    }
  });

  test("found every imported file of this repository", () => {
    const known = new Set(files.map(({ path }) => path));
    const dangling = imports.filter(({ target }) => target !== null && !known.has(`src/${target}`));
    expect(dangling.map(say)).toEqual([]);
  });
});

describe("the layers", () => {
  test("every folder of src is in the table", () => {
    const folders = new Set(files.map(({ path }) => path.split("/")[1] ?? ""));
    const unknown = [...folders].filter((folder) => layerOf(folder) === undefined);
    expect(unknown).toEqual([]);
  });

  test("imports run downward only", () => expect(upwardImports(imports)).toEqual([]));

  test("no files import each other in a circle, nor for types", () => expect(circles(imports)).toEqual([]));

  test("shared folders load no subject, and neither the command line nor the console loads a server", () => {
    const ofSubjects = SHARED.flatMap((shared) =>
      loaded.filter(
        ({ from, target }) =>
          from.startsWith(`src/${shared}`) &&
          target?.startsWith(`${folderOf(from)}/`) &&
          !target.startsWith(shared),
      ),
    );
    expect(ofSubjects.map(say)).toEqual([]);
    expect(heavyBehind("cli/", loaded)).toEqual([]);
    expect(heavyBehind("console/", loaded)).toEqual([]);
  });

  test("each package is imported from its owner only", () => expect(foreignPackages(imports)).toEqual([]));

  test("only the API knows ApiProblem: a loop gets its refusals from decisions", () => {
    const users = files.filter(({ text }) => /\bApiProblem\b/.test(text)).map(({ path }) => folderOf(path));
    expect(new Set(users)).toEqual(new Set(["api"]));
  });

  test("the core imports no runtime module", () => expect(impureImports(imports)).toEqual([]));

  test("the supervisor imports nothing heavy, not even indirectly", () => {
    expect(heavyBehind("supervisor/", imports)).toEqual([]);
  });

  test("every dependency of package.json has an owner, and owners own only dependencies", () => {
    const manifest: unknown = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
    const dependencies = Object.keys((manifest as { dependencies: Record<string, string> }).dependencies);
    const owned = LAYERS.flatMap(({ owns }) => owns).filter((name) => !/^(node|bun):/.test(name));
    expect(owned.toSorted()).toEqual(dependencies.toSorted());
  });
});

describe("the safety core", () => {
  const core = files.filter(({ path }) => isOfSafety(path));

  test("imports only itself and the listed definitions, and all of those", () => {
    const targets = imports.flatMap(({ from, target }) => (isOfSafety(from) ? (target ?? []) : []));
    const beside = targets.filter((target) => !target.startsWith("base/") && !isOfSafety(`src/${target}`));
    expect(new Set(beside)).toEqual(new Set(BESIDE_SAFETY));
  });

  test("loads no feature, not even indirectly", () => {
    const reached = [
      ...reachedFrom(
        core.map(({ path }) => path),
        loaded,
      ),
    ];
    expect(reached.length).toBeGreaterThan(core.length);
    expect(reached.filter((path) => KEPT_OUT_OF_SAFETY.includes(path.split("/")[2] ?? ""))).toEqual([]);
  });

  test("is listed, file by file, at the beginning of its design", () => {
    const design = readFileSync(join(ROOT, "roadmap/0002-failover.md"), "utf8");
    const listed = [...design.matchAll(/^\| \d+ \| `([^`]+)` \|/gm)].map(([, path]) => `src/${path}`);
    expect(listed.toSorted()).toEqual(core.map(({ path }) => path).toSorted());
  });
});

describe("each check finds what was planted", () => {
  const plant = (path: string, text: string): readonly Import[] => readImports({ path, text });

  test.each([
    ["an upward import", "src/cluster/apply.ts", 'import { x } from "../decision/plan.ts";'],
    [
      "an upward type import over lines",
      "src/base/a.ts",
      'import type {\n  A,\n  B,\n} from "../cluster/state.ts";',
    ],
    ["an upward re-export", "src/base/a.ts", 'export { x } from "../cluster/state.ts";'],
    ["a type expression", "src/base/a.ts", 'let x: import("../cluster/state.ts").ClusterState;'],
    ["a sideways import", "src/agent/loop.ts", 'import { app } from "../api/app.ts";'],
    ["the store reaching into the engine", "src/store/s.ts", 'import { E } from "../raft/engine/engine.ts";'],
    [
      "the peer reaching for the engine",
      "src/peer/p.ts",
      'import type { E } from "../raft/engine/engine.ts";',
    ],
    ["migrations outside the store", "src/main/m.ts", 'import sql from "../../migrations/0000_a.sql";'],
    ["code out of the migrations", "src/store/m.ts", 'import { sql } from "../../migrations/sql.ts";'],
    ["the supervisor probing", "src/supervisor/s.ts", 'import { probe } from "../postgres/probe.ts";'],
    ["the sources importing a test", "src/main/main.ts", 'import { x } from "../../test/support/x.ts";'],
  ])("%s", (_what, path, text) => expect(upwardImports(plant(path, text))).toHaveLength(1));

  test.each([
    ["SQLite outside the store", "src/agent/a.ts", 'import { Database } from "bun:sqlite";'],
    ["a part of a package", "src/cluster/a.ts", 'import { sql } from "drizzle-orm/bun-sqlite";'],
    ["a package that nobody owns", "src/main/a.ts", 'import lodash from "lodash";'],
    ["a bare import that is not the entry's", "src/main/a.ts", 'import "reflect-metadata";'],
    ["a late import", "src/main/a.ts", 'const { t } = await import("elysia");'],
  ])("%s", (_what, path, text) => expect(foreignPackages(plant(path, text))).toHaveLength(1));

  test("a circle of three, and of types", () => {
    const circle = [
      ...plant("src/cluster/a.ts", 'import type { B } from "./b.ts";'),
      ...plant("src/cluster/b.ts", 'import { c } from "./c.ts";\nimport { d } from "./d.ts";'),
      ...plant("src/cluster/c.ts", 'import { a } from "./a.ts";'),
    ];
    expect(circles(circle)).toEqual(["src/cluster/a.ts, src/cluster/b.ts, src/cluster/c.ts"]);
  });

  test("a runtime module in the core", () => {
    expect(
      impureImports(plant("src/raft/engine/e.ts", 'import { randomUUID } from "node:crypto";')),
    ).toHaveLength(1);
    expect(impureImports(plant("src/raft/node.ts", 'import { join } from "node:path";'))).toHaveLength(0);
  });

  test("a heavy package two steps behind the supervisor", () => {
    const chain = [
      ...plant("src/supervisor/serve.ts", 'import { start } from "../postgres/start.ts";'),
      ...plant("src/postgres/start.ts", 'import { sql } from "./sql.ts";'),
      ...plant("src/postgres/sql.ts", 'import postgres from "postgres";'),
      ...plant("src/postgres/elsewhere.ts", 'import { Elysia } from "elysia";'),
    ];
    expect(heavyBehind("supervisor/", chain)).toEqual(["src/postgres/sql.ts imports postgres"]);
  });

  test("and nothing in allowed imports", () => {
    const allowed = [
      ...plant(
        "src/store/s.ts",
        'import type { LogStore } from "../raft/ports.ts";\nimport { Database } from "bun:sqlite";',
      ),
      ...plant("src/store/m.ts", 'import sql from "../../migrations/0000_a.sql" with { type: "text" };'),
      ...plant("src/peer/p.ts", 'import type { Message } from "../raft/engine/message.ts";'),
      ...plant(
        "src/base/b.ts",
        '// import { x } from "../main/main.ts";\n/* import "elysia" */\nconst s = "from";',
      ),
      ...plant("src/logging/m.ts", 'import { run } from "../agent/run.ts";\nimport pino from "pino";'),
    ];
    expect([...upwardImports(allowed), ...foreignPackages(allowed), ...impureImports(allowed)]).toEqual([]);
  });
});

/** Files that reach each other, each set of them as one text (Tarjan's strongly connected components). */
function circles(all: readonly Import[]): readonly string[] {
  const targets = Map.groupBy(all, ({ from }) => from);
  const numbers = new Map<string, number>();
  const open: string[] = [];
  const found: string[] = [];
  const visit = (file: string): number => {
    const own = numbers.size;
    numbers.set(file, own);
    open.push(file);
    let lowest = own;
    for (const { target } of targets.get(file) ?? []) {
      const next = `src/${target}`;
      if (target === null) continue;
      if (!numbers.has(next)) lowest = Math.min(lowest, visit(next));
      else if (open.includes(next)) lowest = Math.min(lowest, numbers.get(next) ?? own);
    }
    if (lowest === own) {
      const circle = open.splice(open.indexOf(file));
      if (circle.length > 1) found.push(circle.toSorted().join(", "));
    }
    return lowest;
  };
  for (const file of targets.keys()) if (!numbers.has(file)) visit(file);
  return found;
}

function layerOf(folder: string): Layer | undefined {
  return LAYERS.find((layer) => layer.folder === folder);
}

function folderOf(from: string): string {
  return from.split("/")[1] ?? "";
}

function upwardImports(all: readonly Import[]): readonly string[] {
  return all.filter((one) => one.packageName === null && !isDownward(one)).map(say);
}

function isDownward({ from, target, outside }: Import): boolean {
  const folder = folderOf(from);
  if (outside !== null) {
    const embeds = layerOf(folder)?.embeds;
    return embeds !== undefined && outside.startsWith(embeds) && !outside.endsWith(".ts");
  }
  if (target === null) return false;
  if (target.startsWith(`${folder}/`)) return true;
  const layer = layerOf(folder);
  if (layer === undefined || layer.except?.includes(target)) return false;
  return layer.mayImport.some((allowed) => target === allowed || target.startsWith(`${allowed}/`));
}

/** Runtime modules (`node:fs`) are free where nobody owns them; an npm package always has an owner. */
function foreignPackages(all: readonly Import[]): readonly string[] {
  return all
    .filter(({ from, packageName }) => {
      if (packageName === null) return false;
      if (from === FIRST_IN_ENTRY.from && packageName === FIRST_IN_ENTRY.packageName) return false;
      const owners = LAYERS.filter(({ owns }) => owns.includes(packageName));
      if (owners.length === 0) return !/^(node|bun)(:|$)/.test(packageName);
      return !owners.some(({ folder }) => folder === folderOf(from));
    })
    .map(say);
}

function impureImports(all: readonly Import[]): readonly string[] {
  return all
    .filter(
      ({ from, packageName }) => packageName !== null && PURE.some((path) => from.startsWith(`src/${path}`)),
    )
    .map(say);
}

function isOfSafety(path: string): boolean {
  return path.split("/")[2] === "safety";
}

/** These files, and all that they import directly or indirectly. */
function reachedFrom(paths: readonly string[], all: readonly Import[]): ReadonlySet<string> {
  const reached = new Set(paths);
  const byFile = Map.groupBy(all, ({ from }) => from);
  for (const from of reached)
    for (const { target } of byFile.get(from) ?? []) if (target !== null) reached.add(`src/${target}`);
  return reached;
}

function heavyBehind(prefix: string, all: readonly Import[]): readonly string[] {
  const reached = reachedFrom(
    all.map(({ from }) => from).filter((from) => from.startsWith(`src/${prefix}`)),
    all,
  );
  return all
    .filter(
      ({ from, packageName }) => reached.has(from) && TOO_HEAVY_FOR_SUPERVISOR.includes(packageName ?? ""),
    )
    .map(say);
}

function say({ from, specifier }: Import): string {
  return `${from} imports ${specifier}`;
}
