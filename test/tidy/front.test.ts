/** The supervisor's main thread waits for no disk (A8): nothing that it loads can make a synchronous call to one. */

import { expect, test } from "bun:test";
import fs from "node:fs";
import { posix } from "node:path";
import { readTypeScript, type SourceFile } from "../support/source-tree.ts";

const ENTRY = "src/supervisor/supervise.ts";

const SYNCHRONOUS = [...Object.keys(fs).filter((name) => name.endsWith("Sync")), "spawnSync", "sleepSync"];
/** Those calls, others that wait without saying so, and modules that could hide one. A spawn waits for its program's disk. */
const WAITS = new RegExp(
  [
    String.raw`\b(?:${SYNCHRONOUS.join("|")})\b`,
    String.raw`\bBun\.(?:spawn|which|mmap|file|write|Glob|\$)`,
    String.raw`\bprocess\.(?:stdout|stderr|chdir)\b|\bconsole\.\w+`,
    '"(?:bun:ffi|bun:sqlite|node:child_process|pino)"',
  ].join("|"),
  "g",
);

/** What each of these files may use. None of it reaches the data, the WAL or the backups. */
const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  // Only `/proc` and `/`, and descriptors that are no files.
  "src/supervisor/process/libc.ts": ['"bun:ffi"', "closeSync", "readdirSync", "readlinkSync"],
  "src/supervisor/process/host-time.ts": ["readFileSync"],
  "src/supervisor/process/client-socket.ts": ["readFileSync", "readdirSync", "readlinkSync"],
  "src/supervisor/status/connection-limit.ts": ["closeSync", "openSync", "readFileSync", "readdirSync"],
  // `/proc`, too, but for `statSync`, which follows a process into its directory: see `WITHOUT_DISK`.
  "src/system/own-processes.ts": ["readFileSync", "readdirSync", "readlinkSync", "statSync"],
};

/** What the front may import of `own-processes.ts`. */
const WITHOUT_DISK: ReadonlySet<string> = new Set([
  "allProcesses",
  "childrenOf",
  "processStat",
  "readProcess",
  "unlessGoneOrHidden",
  "signalProcess",
  "startTicksIn",
]);

const sources = readTypeScript("src");

/** The code of each file that loading the entry loads, without types and comments. */
function loaded(files: readonly SourceFile[]): ReadonlyMap<string, string> {
  const transpiler = new Bun.Transpiler({ loader: "ts", trimUnusedImports: true });
  const found = new Map<string, string>();
  const load = (path: string): void => {
    const file = files.find((each) => each.path === path);
    if (file === undefined) throw new Error(`${path} is missing`);
    if (found.has(path)) return;
    const code = transpiler.transformSync(file.text);
    found.set(path, code);
    for (const { path: specifier } of transpiler.scanImports(code))
      if (specifier.startsWith(".")) load(posix.join(posix.dirname(path), specifier));
  };
  load(ENTRY);
  return found;
}

function offences(files: readonly SourceFile[]): readonly string[] {
  return [...loaded(files)].flatMap(([path, code]) => {
    const calls = (code.match(WAITS) ?? []).filter((call) => ALLOWED[path]?.includes(call) !== true);
    const imported = [...code.matchAll(/import ([^;]*?) from "[^"]*\/own-processes\.ts"/g)]
      .flatMap(([, names = ""]) => names.match(/[\w*]+/g) ?? [])
      .filter((name) => !WITHOUT_DISK.has(name));
    return [...new Set([...calls, ...imported])].map((name) => `${path}: ${name}`);
  });
}

test("the supervisor's front loads nothing that waits for a disk", () => {
  expect(offences(sources)).toEqual([]);
});

test("it loads the tests of the disks, the answers to load balancers, and each file with an exception", () => {
  const wanted = ["disk-probe", "health-responder"].map((name) => `src/supervisor/status/${name}.ts`);
  expect([...loaded(sources).keys()]).toEqual(expect.arrayContaining([...wanted, ...Object.keys(ALLOWED)]));
});

test.each([
  ["a synchronous call", 'import { statSync } from "node:fs"; statSync("x");'],
  [
    "one that is two imports away",
    'import { isStandby } from "../postgres/data-directory.ts"; isStandby("x");',
  ],
  [
    "a look into a process's directory",
    'import { signalOwnProcess } from "../system/own-processes.ts"; signalOwnProcess();',
  ],
  ["a write to the log's file", 'console.log("x");'],
])("the check finds %s", (_what, text) => {
  const planted = sources.map((file) => (file.path === ENTRY ? { ...file, text } : file));
  expect(offences(planted)).not.toEqual([]);
});
