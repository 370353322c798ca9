/**
 * Access that was taken away is gone and stays gone, and all other access goes on working, after any sequence of commands for roles.
 * `ACCESS_SEEDS=300` draws that many sequences, and `SEED=42,43` repeats some.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { ClusterLife, makeCluster } from "../../support/cluster-life.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import type { AccessModel, Step } from "../../support/roles/access-model.ts";
import { stepsOfSeed } from "../../support/roles/access-steps.ts";
import { AccessTrial, Breach } from "../../support/roles/access-trial.ts";
import { shareOf } from "../../support/share.ts";

const STEPS_MAX = 30;
const { SEED, ACCESS_SEEDS = "3" } = process.env;
const SEEDS = SEED
  ? SEED.split(",").map(Number)
  : shareOf(Array.from({ length: Number(ACCESS_SEEDS) }, (_, at) => at + 1));

const ROTATE: Step = { kind: "rotate", role: "ann", hasOverlap: false };
const GRANT: Step = { kind: "grant", role: "ann", on: "all", isGiven: true };
const DROP: Step = { kind: "drop", role: "ann" };
const oldFile = (back: number): Step => ({ kind: "bring-back", role: "ann", source: "kept", back });

/** These sequences are too long for a few seeds to draw them. */
const RARE_SEQUENCES: Readonly<Record<string, readonly Step[]>> = {
  "a refused drop, after which the role is kept": [
    ...[ROTATE, GRANT, DROP, DROP],
    { kind: "set", role: "ann", wish: { login: true } },
    ...[oldFile(5), DROP],
    { ...GRANT, isGiven: false },
    oldFile(8),
  ],
  "a refused drop in a file, and then earlier specs": [
    ...[ROTATE, GRANT],
    { kind: "absent-in-file", role: "ann" },
    ...[oldFile(3), DROP],
    { kind: "bring-back", role: "ann", source: "rollback", back: 5 },
  ],
  "a refused drop, which only the role's last password cancels": [
    ...[GRANT, { kind: "password", role: "ann", isRemoved: false } as const, DROP, oldFile(2)],
    { kind: "bring-back", role: "ann", source: "rollback", back: 3 },
    oldFile(3),
  ],
  "a rotation after one that was forgotten": [
    ...[ROTATE, ROTATE],
    { kind: "forget-rotation", role: "ann" },
    { kind: "forget", role: "ann" },
    { kind: "set", role: "ann", wish: { login: false } },
    { kind: "forget-rotation", role: "ann" },
    { kind: "password", role: "ann", isRemoved: false },
    { kind: "set", role: "ann", wish: { login: true } },
    ...[ROTATE, ROTATE, DROP],
  ],
};

const commandOf = (step: Step): fc.AsyncCommand<AccessModel, AccessTrial> => ({
  check: (model) => model.allows(step),
  run: (_, trial) => trial.play(step),
});

/** @returns the shortest sequence that was found to break the law, with what is wrong after it; null if the seed's sequence keeps it. */
async function breachOf(life: ClusterLife, seed: number): Promise<string | null> {
  const member = await life.primary();
  const commands = (await stepsOfSeed(seed)).map((step) => step.map(commandOf));
  const property = fc.property(
    fc.commands(commands, { maxCommands: STEPS_MAX, size: "max" }),
    async (drawn) => {
      const trial = new AccessTrial(life, member);
      try {
        await trial.begin();
        await fc.asyncModelRun(() => ({ model: trial.model, real: trial }), drawn);
      } catch (error) {
        const what = error instanceof Breach ? error.message : Bun.inspect(error);
        throw new Error(`${trial.story}\n\n${what}`, { cause: error });
      } finally {
        await trial.end();
      }
    },
  );
  const report = await fc.assert(property, { seed, numRuns: 1, plugins: [fc.unbiased()] }).then(
    () => null,
    (error: Error) => error,
  );
  if (report === null) return null;
  const errorInstance = report.cause;
  if (!(errorInstance instanceof Error)) throw report;
  process.stdout.write(`\nSEED=${seed}\n${errorInstance.message}\n\n`);
  return errorInstance.cause instanceof Error ? errorInstance.cause.message : errorInstance.message;
}

for (const installation of postgresMajors())
  describe(`on PostgreSQL ${installation.major}`, () => {
    let life: ClusterLife;

    beforeAll(async () => {
      life = new ClusterLife(makeCluster(1, installation));
      await life.bringUp();
      await life.command("database", "set", "shop", "--grant", "public=connect");
    });
    afterAll(() => life?.remove());

    test.each(SEEDS)("each credential opens what the commands of seed %d have left to it", async (seed) => {
      expect(await breachOf(life, seed)).toBeNull();
    });

    test("an expiry after the year 9999 does not cut an overlap short", async () => {
      const member = await life.primary();
      await life.sql(member, "create role far login password 'old' valid until '9999-12-31 23:59:59-08'");
      await life.command("role", "set", "far");
      await life.command("role", "rotate", "far", "--overlap", "1h");
      const isOpen = "select rolcanlogin and rolvaliduntil > now() from pg_authid where rolname = 'far'";
      expect(await life.sql(member, isOpen)).toBe("t");
      await life.command("role", "drop", "far", "--yes");
    });

    test.each(Object.entries(RARE_SEQUENCES))(
      "each credential opens what it should through %s",
      async (_, steps) => {
        const trial = new AccessTrial(life, await life.primary());
        try {
          await trial.begin();
          for (const step of steps) {
            expect(trial.model.allows(step)).toBe(true);
            await trial.play(step);
          }
        } finally {
          await trial.end();
        }
      },
    );
  });
