import { ok } from "../../base/result.ts";
import type { HostFacts, Needs } from "../../cluster/adopt/host.ts";
import { isGuarded } from "../../postgres/adopt/start-guard.ts";
import type { Parts } from "../parts.ts";
import { lostEnvironment } from "./environment.ts";
import { readEquipment } from "./equipment.ts";
import type { ExistingData } from "./existing-data.ts";
import { readPatroni } from "./patroni-files.ts";
import { readReplicationFacts } from "./replication-facts.ts";
import { readSlotsAndRules } from "./slots-and-rules.ts";
import { readTlsFacts } from "./tls-facts.ts";

/** What this host says for the plan of a takeover. Changes nothing. */
export async function readHostFacts(
  existing: ExistingData,
  { paths, installation, configuration }: Parts,
  { major, directories }: Needs,
): Promise<HostFacts> {
  const server = await existing.tryDescribe();
  return {
    // One on each line.
    server,
    equipment: await readEquipment(
      major === null ? ok(installation) : installation.ofMajor(major),
      paths.dataDirectory,
      directories,
    ),
    isGuarded: isGuarded(paths),
    lostEnvironment: server.ok ? lostEnvironment(paths.dataDirectory) : [],
    ...(await readSlotsAndRules(installation.binDirectory, paths.dataDirectory, server.ok)),
    tls: readTlsFacts(server.ok ? server.value : null, paths, configuration.offeredTls),
    patroni: readPatroni(paths),
    replication: server.ok
      ? await readReplicationFacts(installation.binDirectory, paths.dataDirectory)
      : null,
    former: await existing.formerWays(server.ok ? server.value.configFile : undefined),
  };
}
