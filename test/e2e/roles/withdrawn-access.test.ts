/**
 * Access that was taken away is gone and stays gone, and all other access goes on working, after any sequence of commands for roles.
 * `ACCESS_SEEDS=300` draws that many sequences, and `SEED=42,43` repeats some.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import fc from "fast-check";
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

const commandOf = (step: Step): fc.AsyncCommand<AccessModel, AccessTrial> => ({
  check: (model) => model.allows(step),
  run: (_, trial) => trial.play(step),
});

/** @returns the shortest sequence that was found to break the law, with what is wrong after it; null if the seed's sequence keeps it. */
async function breachOf(life: ClusterLife, seed: number): Promise<string | null> {
  const member = await life.primary();
  const commands = stepsOfSeed(seed).map((step) => step.map(commandOf));
  const property = fc.asyncProperty(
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
  const { failed, errorInstance } = await fc.check(property, { seed, numRuns: 1, unbiased: true });
  if (!failed) return null;
  if (!(errorInstance instanceof Error)) throw new Error(`the seed ${seed} has failed without an error`);
  process.stdout.write(`\nSEED=${seed}\n${errorInstance.message}\n\n`);
  return errorInstance.cause instanceof Error ? errorInstance.cause.message : errorInstance.message;
}

for (const installation of postgresMajors())
  describe(`on PostgreSQL ${installation.major}`, () => {
    let life: ClusterLife;

    beforeAll(async () => {
      life = new ClusterLife(makeCluster(1, installation));
      await life.bringUp();
      await life.command("database", "set", "shop");
    });
    afterAll(() => life?.remove());

    test.each(SEEDS)("each credential opens what the commands of seed %d have left to it", async (seed) => {
      expect(await breachOf(life, seed)).toBeNull();
    });
  });
