/** The scripts in `scripts/` pass: each action once, and what the soak has found. And its judges see faults that are planted. */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PGBACKREST } from "../support/backup/backup-tools.ts";
import { whyNoPgBouncer } from "../support/pooler/pgbouncer.ts";
import { play } from "./episode.ts";
import { readScript } from "./script.ts";
import { action, loadSubjects, type Subject } from "./subject.ts";
import { whyNoSoak } from "./world.ts";

const refusal = whyNoSoak();
const SCRIPTS = join(import.meta.dir, "scripts");

/** @returns what failed; null: nothing. */
async function failureOf(text: string, ...more: readonly Subject[]): Promise<string | null> {
  const subjects = [...(await loadSubjects()), ...more];
  const script = readScript(
    text,
    subjects.flatMap(({ actions }) => actions),
  );
  const say = (line: string): void => void process.stdout.write(`${line}\n`);
  const { failure } = await play(script, {
    subjects,
    say,
    keepIn: join(tmpdir(), "soak"),
    isTimeUp: () => false,
  });
  return failure?.error.message ?? null;
}

describe.skipIf(refusal !== null)(`the soak${refusal === null ? "" : ` (${refusal})`}`, () => {
  for (const name of readdirSync(SCRIPTS).toSorted()) {
    const script = readFileSync(join(SCRIPTS, name), "utf8");
    const lack =
      (script.includes("archive=pgbackrest") ? PGBACKREST.refusal : null) ??
      (script.includes("pooler=yes") ? whyNoPgBouncer() : null);
    test.skipIf(lack !== null)(`finds nothing in ${name}${lack === null ? "" : ` (${lack})`}`, async () => {
      expect(await failureOf(script)).toBeNull();
    });
  }

  const setIndex = (isReady: boolean): string =>
    `update pg_index set indisready = ${isReady} where indrelid = 'ledger'::regclass`;
  test.each([
    ["no acknowledged commit is lost", ["delete from ledger where id = (select max(id) - 5 from ledger)"]],
    ["pg_amcheck finds nothing", [`${setIndex(false)}; insert into ledger values (-1); ${setIndex(true)}`]],
    ["'writable' means that commits are acknowledged", ["revoke all on ledger from ledger"]],
  ])("sees a planted fault: %s", async (promise, statements) => {
    const plant = action({
      name: "plant",
      kind: "trouble",
      choices: {},
      run: async ({ world }) => void (await world.onPrimary(statements)),
    });
    const script = "cluster major=18 archive=no logical=no\nround\n0 plant";
    expect(await failureOf(script, { actions: [plant] })).toStartWith(promise);
  });
});
