/**
 * Handles the supervisor messages that probe the source of a standby cluster, and that compare local WAL with
 * the source's.
 */
import { accessSync, constants, existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { SOURCE_LOOK_MS_MAX } from "../../cluster/site/source-facts.ts";
import { formOf } from "../../postgres/control-data.ts";
import { compareWithSource, samplesOf } from "../../postgres/site/compare-with-source.ts";
import { lookAtSource } from "../../postgres/site/look-at-source.ts";
import { surveyPrimary } from "../../postgres/site/survey-primary.ts";
import type { Parts } from "../parts.ts";
import type { Answer, SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused } from "../socket/refused.ts";

/**
 * Probes the source's hosts, which all have the same login.
 * @throws {RequestRefused} if the primary stops answering before it has reported its facts.
 */
export function askAboutSource(
  { configuration, installation }: Parts,
  { hosts, wantsFacts }: SupervisorRequest<"look-at-source">,
): Promise<Answer<"look-at-source">> {
  return configuration.logins.during(hosts[0] ?? {}, async () => {
    const { binDirectory } = installation;
    const connections = hosts.map((host) => configuration.connection(host, "guacamole", null));
    const sourceLook = await lookAtSource(binDirectory, connections);
    const at = sourceLook.hosts.findIndex(({ address }) => address === sourceLook.primary?.address);
    const primary = connections[at];
    if (wantsFacts !== true || primary === undefined) return { sourceLook };
    const facts = await surveyPrimary(binDirectory, primary);
    if (!facts.ok) throw new RequestRefused("program-failed", facts.error);
    return {
      sourceLook,
      sourceFacts: {
        ...facts.value,
        hasPrograms: installation.ofMajor(facts.value.major).ok,
        unwritable: (facts.value.catalog?.tablespaces ?? []).filter((directory) => !mayMake(directory)),
      },
    };
  });
}

/**
 * Checks whether this host can write the directory. A clone creates missing directories, so for those the
 * nearest existing parent decides.
 */
function mayMake(directory: string): boolean {
  if (!existsSync(directory)) return mayMake(dirname(directory));
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/**
 * Compares the last local WAL before `lsn` with the source's.
 * @throws {RequestRefused} if the source does not answer.
 */
export async function askForLikeness(
  { configuration, installation: { binDirectory }, data, paths }: Parts,
  { source, lsn, ...history }: SupervisorRequest<"compare-with-source">,
): Promise<Answer<"compare-with-source">> {
  const control = await data.requireControl();
  const samples = samplesOf(join(paths.dataDirectory, "pg_wal"), history, lsn, formOf(control));
  const server = configuration.connection(source, "guacamole", null);
  const compared = await configuration.logins.during(source, () =>
    compareWithSource({ binDirectory, server, signal: AbortSignal.timeout(SOURCE_LOOK_MS_MAX) }, samples),
  );
  if (!compared.ok) throw new RequestRefused("program-failed", compared.error);
  return { likeness: compared.value };
}
