/**
 * Checks and prepares a host of a standby cluster that is to clone another major version from the primary
 * site.
 */
import { messageOf } from "../../base/message-of.ts";
import type { Parameters } from "../../cluster/parameters/parameters.ts";
import { surveyServer } from "../../postgres/major-upgrade/survey-server.ts";
import type { SupervisorComponents } from "../components.ts";
import { createArchiveForMajorVersion } from "../major-upgrade/check-archive.ts";
import { serverOf } from "../major-upgrade/upgrade-job.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused } from "../socket/refused.ts";

/** The time limit for the checks. It is shorter than the member waits for the answer. */
const CHECK_MS_MAX = 40_000;

const refusal = (why: string) => new RequestRefused("program-failed", why);

/**
 * Checks whether this host could run the data under the given major version. A standby has the other site's
 * catalogs, so it can list the required extensions itself.
 * @throws {RequestRefused} with what the host lacks.
 */
export async function requireHostSupportsMajor(
  parts: SupervisorComponents,
  { major, parameters }: SupervisorRequest<"check-major">,
): Promise<void> {
  const signal = AbortSignal.timeout(CHECK_MS_MAX);
  const availableExtensions = await requireMajorStarts(parts, major, parameters, signal);
  const { extensions } = await surveyServer(serverOf({ ...parts, signal }));
  const missing = extensions.filter((name) => !availableExtensions.includes(name));
  if (missing.length > 0)
    throw refusal(`PostgreSQL ${major} lacks the extensions ${missing.join(", ")}. Install them for it`);
}

/**
 * Prepares a clone of another major version, for which the whole site stops its servers. It does nothing for
 * other clones.
 * @throws {RequestRefused} if the clone would not start.
 */
export async function prepareCloneOfNewMajor(
  parts: SupervisorComponents,
  { newMajor, newParameters = {}, newArchive }: SupervisorRequest<"clone">,
  signal: AbortSignal,
): Promise<void> {
  if (newMajor === undefined) return;
  await requireMajorStarts(
    parts,
    newMajor,
    newParameters,
    AbortSignal.any([signal, AbortSignal.timeout(CHECK_MS_MAX)]),
  );
  if (newArchive === undefined) return;
  // A failure is only logged. A site without an archive is still better than no site, and its readiness tests
  // report the problem.
  await createArchiveForMajorVersion(newArchive).catch((error: unknown) =>
    parts.log.warn("supervisor.clone.archive-not-made", { directory: newArchive, why: messageOf(error) }),
  );
}

/**
 * Requires that the major version is installed, and starts with these parameters.
 * @returns the extensions that it offers.
 */
async function requireMajorStarts(
  { installation, configuration }: SupervisorComponents,
  major: number,
  parameters: Parameters,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const programs = installation.ofMajor(major);
  if (!programs.ok)
    throw refusal(`PostgreSQL ${major} is not installed. Install it, or set postgres.bin-dir to where it is`);
  const test = await configuration.testParametersOnMajor(programs.value, parameters, signal);
  if (test.ok) return test.value;
  throw refusal(
    `PostgreSQL ${major} would not start with the parameters: ${test.error}. Install what it lacks, or run 'guacamole config reset NAME' in that host's cluster`,
  );
}
