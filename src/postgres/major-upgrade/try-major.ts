/**
 * Tests whether another major version of PostgreSQL starts on this host with a given configuration, before
 * the host has data of that version.
 */
import { ok, type Result } from "../../base/result.ts";
import { queryOnEmptyData } from "../parameters/ask-libraries.ts";
import type { ConfigTest } from "../parameters/validate-config.ts";

const SCRATCH_SETTINGS = { min_dynamic_shared_memory: "0", fsync: "off", default_tablespace: "" };

/**
 * Starts a single-user server on empty data, which reads the parameters and loads the preloaded libraries.
 * @returns the extensions that are available to that server.
 */
export async function testMajorVersion(
  test: Omit<ConfigTest, "started">,
  signal: AbortSignal,
): Promise<Result<readonly string[], string>> {
  const sql = "SELECT name FROM pg_available_extensions";
  const result = await queryOnEmptyData(test, SCRATCH_SETTINGS, sql, signal);
  if (!result.ok) return result;
  return ok([...result.value.stdout.matchAll(/name = "(.*?)"\t/g)].map(([, name = ""]) => name));
}
