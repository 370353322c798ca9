/**
 * Tests whether another major version of PostgreSQL starts on this host with a given configuration, before
 * the host has data of that version.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { makeEmptyData } from "../parameters/dry-start.ts";
import { renderPostgresqlConf } from "../parameters/render-config.ts";
import { saidOf, type Trial } from "../parameters/try-config.ts";
import { runScratch } from "../scratch-server.ts";
import { programSession } from "../session-settings.ts";

const SMALL = { min_dynamic_shared_memory: "0", fsync: "off", default_tablespace: "" };

/**
 * Starts a single-user server on empty data, which reads the parameters and loads the preloaded libraries.
 * @returns the extensions that are available to that server.
 */
export async function tryMajor(
  { binDirectory, settings, places, trialDirectory: dataDirectory }: Omit<Trial, "started">,
  signal: AbortSignal,
): Promise<Result<readonly string[], string>> {
  try {
    const made = await makeEmptyData(binDirectory, dataDirectory, { signal });
    if (!made.ok) return err(made.error.message);
    const configFile = join(dataDirectory, "postgresql.conf");
    writeFileSync(configFile, renderPostgresqlConf(settings, places), { mode: 0o600 });
    const asked = await runScratch(
      { binDirectory, dataDirectory, settings: { ...programSession(places.major), ...SMALL }, signal },
      "SELECT name FROM pg_available_extensions",
    );
    if (!asked.ok) return err(saidOf(asked.error.stderr) || asked.error.message);
    return ok([...asked.value.stdout.matchAll(/name = "(.*?)"\t/g)].map(([, name = ""]) => name));
  } finally {
    rmSync(dataDirectory, { recursive: true, force: true });
  }
}
