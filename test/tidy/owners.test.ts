/** Each way out of the process has one owner in `src`, so that a lesson is learnt once. Each exception has its reason. */

import { describe, expect, test } from "bun:test";
import { readTypeScript } from "../support/source-tree.ts";

interface Way {
  readonly name: string;
  readonly pattern: RegExp;
  readonly owner: string;
  /** By file, why it cannot go through the owner. */
  readonly exceptions: Readonly<Record<string, string>>;
}

const WAYS: readonly Way[] = [
  {
    name: "starting a program",
    pattern: /\bBun\.(?:spawn|\$)|\bspawnSync\b|child_process|\{[^}]*(?:\bspawn\b|\$)[^}]*\} from "bun"/,
    owner: "src/system/program.ts",
    exceptions: {
      "src/api/console/bundle-console.ts": "a macro, which runs only while guacamole is compiled",
      "src/postgres/failover/compile-hold-cancel.ts": "a macro, which runs only while guacamole is compiled",
      "src/packaging/package-tree.ts": "run by `make package`, and no part of the executable",
    },
  },
  {
    name: "psql",
    pattern: /"psql"|\/psql["`]/,
    owner: "src/postgres/psql.ts",
    exceptions: {
      "src/postgres/backup/copy-instructions.ts": "it only prints commands for a person",
      "src/cli/status/psql-command.ts": "it is the name of the command",
      "src/main/process/run-psql.ts": "a person's own psql gets the terminal, and has no limit",
    },
  },
  {
    name: "an HTTP request",
    // A method of that name has a typed parameter, or is a server's handler.
    pattern: /(?<![.#\w]|async )(?:Bun\.|globalThis\.)?fetch\((?!\w+: )|from "node:https?"/,
    owner: "src/system/http.ts",
    exceptions: { "src/console/client/request.ts": "it runs in the browser" },
  },
];

const sources = readTypeScript("src");

describe.each(WAYS.map((way) => [way.name, way] as const))("%s", (_name, { pattern, owner, exceptions }) => {
  test(`is left to ${owner}, and each exception is needed`, () => {
    const users = sources.filter(({ text }) => pattern.test(text)).map(({ path }) => path);
    expect(users.toSorted()).toEqual([owner, ...Object.keys(exceptions)].toSorted());
  });
});
