/**
 * Measures several set-ups at the same time, because incidents consist mostly of waiting. Each set-up gets a process and an enclosure of its own, so
 * that setting up one cluster cannot hold up the writers of another.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CleanUps } from "../../clean-ups.ts";
import type { Contender } from "./contenders.ts";
import type { MishapSample, MishapsReport } from "./mishaps-report.ts";

const RUN_ENCLOSED = join(import.meta.dir, "../../../support/runner/run-enclosed.ts");
/** The set-ups begin this far apart, so that their clusters are not created and crashed at the same moment. */
const STAGGER_MS = 15_000;

export interface SideBySideOptions {
  readonly contenders: readonly Contender[];
  /** The benchmark's program and its options, without a set-up and `--json`. */
  readonly command: readonly string[];
  readonly cleanUps: CleanUps;
  /** Gets a set-up's samples when its process has ended. */
  readonly keep: (sample: MishapSample) => void;
}

/** @returns false if the process of a set-up has failed. */
export async function measureSideBySide(options: SideBySideOptions): Promise<boolean> {
  const { contenders, command, cleanUps, keep } = options;
  const directory = mkdtempSync(join(tmpdir(), "guacamole-mishaps-"));
  cleanUps.add(async () => rmSync(directory, { recursive: true }));
  const exitCodes = contenders.map(async ({ system }, index) => {
    await Bun.sleep(index * STAGGER_MS);
    const file = join(directory, `${system}.json`);
    const child = Bun.spawn([process.execPath, RUN_ENCLOSED, ...command, system, "--json", file], {
      stdio: ["ignore", "ignore", "inherit"],
      // Only the clean-up below signals the child, so that it is told once.
      detached: true,
    });
    cleanUps.add(async () => {
      child.kill();
      await child.exited;
    });
    const exitCode = await child.exited;
    if (existsSync(file))
      for (const sample of (JSON.parse(readFileSync(file, "utf8")) as MishapsReport).samples) keep(sample);
    return exitCode;
  });
  return (await Promise.all(exitCodes)).every((exitCode) => exitCode === 0);
}
