/** What a host needs whose site is to copy another major from the one that it follows. */
import { messageOf } from "../../base/message-of.ts";
import type { Parameters } from "../../cluster/parameters/parameters.ts";
import { surveyServer } from "../../postgres/major-upgrade/survey-server.ts";
import { beginArchive } from "../major-upgrade/check-archive.ts";
import { serverOf } from "../major-upgrade/upgrade-job.ts";
import type { Parts } from "../parts.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused } from "../socket/refused.ts";

/** Less than the member waits. */
const CHECK_MS_MAX = 40_000;

const refusal = (why: string) => new RequestRefused("program-failed", why);

/** A standby has the catalogs of the other site, so it knows the extensions itself. @throws {RequestRefused} with what the host lacks. */
export async function checkMajor(
  parts: Parts,
  { major, parameters }: SupervisorRequest<"check-major">,
): Promise<void> {
  const signal = AbortSignal.timeout(CHECK_MS_MAX);
  const offered = await requireStarts(parts, major, parameters, signal);
  const { extensions } = await surveyServer(serverOf({ ...parts, signal }));
  const missing = extensions.filter((name) => !offered.includes(name));
  if (missing.length > 0)
    throw refusal(`PostgreSQL ${major} lacks the extensions ${missing.join(", ")}. Install them for it`);
}

/** Before a clone of another major, for which the whole site stops its servers. @throws {RequestRefused} if the copy would not start. */
export async function prepareMajor(
  parts: Parts,
  { newMajor, newParameters = {}, newArchive }: SupervisorRequest<"clone">,
  signal: AbortSignal,
): Promise<void> {
  if (newMajor === undefined) return;
  await requireStarts(
    parts,
    newMajor,
    newParameters,
    AbortSignal.any([signal, AbortSignal.timeout(CHECK_MS_MAX)]),
  );
  if (newArchive === undefined) return;
  // A site without an archive is still better than none, and its trials tell of that.
  await beginArchive(newArchive).catch((error: unknown) =>
    parts.log.warn("supervisor.clone.archive-not-made", { directory: newArchive, why: messageOf(error) }),
  );
}

/** @returns the extensions that the major offers. */
async function requireStarts(
  { installation, configuration }: Parts,
  major: number,
  parameters: Parameters,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const programs = installation.ofMajor(major);
  if (!programs.ok)
    throw refusal(`PostgreSQL ${major} is not installed. Install it, or set postgres.bin-dir to where it is`);
  const offered = await configuration.tryMajor(programs.value, parameters, signal);
  if (offered.ok) return offered.value;
  throw refusal(
    `PostgreSQL ${major} would not start with the parameters: ${offered.error}. Install what it lacks, or run 'guacamole config reset NAME' in that host's cluster`,
  );
}
