/** The settings for pgBackRest that users get from the manual and the packages. */
import { expect, test } from "bun:test";
import { listFiles, readSource } from "../support/source-tree.ts";

const SHIPPED = listFiles()
  .filter(({ path }) => /^(?:docs\/.*\.md$|src\/|README|Containerfile)/.test(path))
  .map(readSource);
/** Matches the option, or its former name, with a value: in a file, on a command line, in YAML or in a variable. */
const SETS_QUEUE_MAX = /archive[-_](?:push[-_])?queue[-_]max(?:["']?\s*[=:]|\s+\d|\s+value:)/i;
/** guacamole's own pushes override a user's limit with the highest one, which no queue reaches. */
const LIFTS_QUEUE_MAX = 'PGBACKREST_ARCHIVE_PUSH_QUEUE_MAX: "4PB"';

test("nothing sets archive-push-queue-max, which drops WAL", () => {
  const setters = SHIPPED.filter(({ text }) => SETS_QUEUE_MAX.test(text.replace(LIFTS_QUEUE_MAX, "")));
  expect(setters.map(({ path }) => path)).toEqual([]);
  for (const line of [
    "archive-push-queue-max=1GB",
    "archive-queue-max: 1",
    "PGBACKREST_ARCHIVE_PUSH_QUEUE_MAX=1",
  ])
    expect(line).toMatch(SETS_QUEUE_MAX);
});

test("the manual's files and the role archive with the same settings", () => {
  const settings = SHIPPED.flatMap(({ path, text }) => {
    const section = /^ *\[global:archive-push\]\n((?: *[\w-]+=.*\n)+)/m.exec(text)?.[1];
    return path.startsWith("docs/") && section !== undefined ? section.replaceAll(" ", "") : [];
  });
  expect(settings).toHaveLength(2);
  const defaults =
    SHIPPED.find(({ path }) => path.endsWith("ansible/guacamole/defaults/main.yml"))?.text ?? "";
  const role = /^guacamole_pgbackrest_push:\n((?: .*\n)+)/m.exec(defaults)?.[1] ?? "";
  expect(new Set(settings)).toEqual(new Set([role.replaceAll(": ", "=").replaceAll(/[ "]/g, "")]));
});
