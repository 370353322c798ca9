/**
 * Handles the supervisor messages that probe the source of a standby cluster, and that compare local WAL with
 * the source's.
 */
import { constants, existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { SOURCE_PROBE_MS_MAX } from "../../cluster/site/source-facts.ts";
import { mayAccess } from "../../disk/may-access.ts";
import { walSizesOf } from "../../postgres/control-data.ts";
import { compareWithSource, readLastWalSamples } from "../../postgres/site/compare-with-source.ts";
import { probeSource } from "../../postgres/site/probe-source.ts";
import { surveyPrimary } from "../../postgres/site/survey-primary.ts";
import type { SupervisorComponents } from "../components.ts";
import type { Answer, SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused } from "../socket/refused.ts";

/**
 * Probes the source's hosts, which all have the same login.
 * @throws {RequestRefused} if the primary stops answering before it has reported its facts.
 */
export function handleSourceProbe(
  { configuration, installation }: SupervisorComponents,
  { hosts, wantsFacts }: SupervisorRequest<"look-at-source">,
): Promise<Answer<"look-at-source">> {
  return configuration.logins.withLoginFiles(hosts[0] ?? {}, async () => {
    const { binDirectory } = installation;
    const connections = hosts.map((host) => configuration.connection(host, "guacamole", null));
    const sourceLook = await probeSource(binDirectory, connections);
    const primaryIndex = sourceLook.hosts.findIndex(({ address }) => address === sourceLook.primary?.address);
    const primary = connections[primaryIndex];
    if (wantsFacts !== true || primary === undefined) return { sourceLook };
    const facts = await surveyPrimary(binDirectory, primary);
    if (!facts.ok) throw new RequestRefused("program-failed", facts.error);
    return {
      sourceLook,
      sourceFacts: {
        ...facts.value,
        hasPrograms: installation.ofMajor(facts.value.major).ok,
        unwritable: (facts.value.catalog?.tablespaces ?? []).filter(
          (directory) => !canWriteOrCreate(directory),
        ),
      },
    };
  });
}

/**
 * Checks whether this host can write the directory. A clone creates missing directories, so for those the
 * nearest existing parent decides.
 */
function canWriteOrCreate(directory: string): boolean {
  if (!existsSync(directory)) return canWriteOrCreate(dirname(directory));
  return mayAccess(directory, constants.W_OK);
}

/**
 * Compares the last local WAL before `lsn` with the source's.
 * @throws {RequestRefused} if the source does not answer.
 */
export async function handleWalComparison(
  { configuration, installation: { binDirectory }, data, paths }: SupervisorComponents,
  { source, lsn, ...history }: SupervisorRequest<"compare-with-source">,
): Promise<Answer<"compare-with-source">> {
  const control = await data.requireControl();
  const samples = readLastWalSamples(join(paths.dataDirectory, "pg_wal"), history, lsn, walSizesOf(control));
  const server = configuration.connection(source, "guacamole", null);
  const comparison = await configuration.logins.withLoginFiles(source, () =>
    compareWithSource({ binDirectory, server, signal: AbortSignal.timeout(SOURCE_PROBE_MS_MAX) }, samples),
  );
  if (!comparison.ok) throw new RequestRefused("program-failed", comparison.error);
  return { likeness: comparison.value };
}
