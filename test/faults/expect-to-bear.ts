import { expect } from "bun:test";
import type { Fault } from "./fault.ts";
import { Suite } from "./suite.ts";

const FREEZE_MS = 10_000;
const seed = Number(process.env["SEED"] ?? Math.floor(Math.random() * 0xffff_ffff));

/** Each of these faults once, with short pauses. No promise may be broken. */
export async function expectToBear(faults: readonly Fault[]): Promise<void> {
  const say = (line: string) => process.stdout.write(`${line}\n`);
  say(`SEED=${seed}`);
  const suite = new Suite({ seed, freezeMs: FREEZE_MS, rollingMs: 0, reportFile: null, say });
  await suite.run(faults);
  expect(faults).not.toEqual([]);
  expect(suite.outcomes.length).toBe(faults.length);
  expect(suite.outcomes.flatMap(({ fault, broken }) => broken.map((each) => `${fault}: ${each}`))).toEqual(
    [],
  );
}
