/**
 * Tests whether another major version of PostgreSQL starts on this host with a given configuration, before
 * the host has data of that version.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { createEmptyData } from "../parameters/dry-start.ts";
import { renderPostgresqlConf } from "../parameters/render-config.ts";
import { type ConfigTest, failureMessagesOf } from "../parameters/validate-config.ts";
import { runScratch } from "../scratch-server.ts";
import { programSessionSettings } from "../session-settings.ts";

const SCRATCH_SETTINGS = { min_dynamic_shared_memory: "0", fsync: "off", default_tablespace: "" };

/**
 * Starts a single-user server on empty data, which reads the parameters and loads the preloaded libraries.
 * @returns the extensions that are available to that server.
 */
export async function testMajorVersion(
  { binDirectory, settings, places, trialDirectory: dataDirectory }: Omit<ConfigTest, "started">,
  signal: AbortSignal,
): Promise<Result<readonly string[], string>> {
  try {
    const emptyData = await createEmptyData(binDirectory, dataDirectory, { signal });
    if (!emptyData.ok) return err(emptyData.error.message);
    const configFile = join(dataDirectory, "postgresql.conf");
    writeFileSync(configFile, renderPostgresqlConf(settings, places), { mode: 0o600 });
    const result = await runScratch(
      {
        binDirectory,
        dataDirectory,
        settings: { ...programSessionSettings(places.major), ...SCRATCH_SETTINGS },
        signal,
      },
      "SELECT name FROM pg_available_extensions",
    );
    if (!result.ok) return err(failureMessagesOf(result.error.stderr) || result.error.message);
    return ok([...result.value.stdout.matchAll(/name = "(.*?)"\t/g)].map(([, name = ""]) => name));
  } finally {
    rmSync(dataDirectory, { recursive: true, force: true });
  }
}
