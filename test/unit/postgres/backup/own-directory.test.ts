/** What becomes of a `restore_command` that pgBackRest, or a user, wrote for the member's data directory. */
import { expect, test } from "bun:test";
import { tmpdir } from "node:os";
import { withWorkingPg1Path } from "../../../../src/postgres/backup/pgbackrest.ts";

/** The path that pgBackRest would get from its environment, and its arguments. */
function seenBy(command: string): string {
  const program = 'pgbackrest() { echo "$PGBACKREST_PG1_PATH" "$@"; }';
  return Bun.spawnSync(["sh", "-c", `${program}; ${command}`], { cwd: tmpdir() })
    .stdout.toString()
    .trim();
}

test.each([
  ["--stanza=s", "--stanza=s"],
  ["--pg1-path=/var/lib/postgresql/15/orders --stanza=s", "--stanza=s"],
  ['--pg1-path="/my data/orders" --stanza=s', "--stanza=s"],
  ['--pg1-path="$PWD"', `--pg1-path=${tmpdir()}`],
  ["--pg1-path=$(echo /chosen)", "--pg1-path=/chosen"],
])("with %s it works in the directory of the copy, also at a second attempt", (options, left) => {
  const command = withWorkingPg1Path(`pgbackrest ${options} archive-get %f "%p"`);
  expect(seenBy(command)).toBe(`${tmpdir()} ${left} archive-get %f %p`);
  expect(withWorkingPg1Path(command)).toBe(command);
});
