/**
 * `guacamole doctor` checks whether a member will work on this host, and changes nothing. The checks that
 * need no configuration also run if there is none.
 */

import { existsSync } from "node:fs";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { WARNINGS } from "../cluster/monitoring/warning-codes.ts";
import type { Environment, MemberConfig } from "../config/config.ts";
import { DEFAULT_CONFIG_PATH, loadMemberConfig } from "../config/config-file.ts";
import { formatHostPort } from "../config/host-port.ts";
import { conflictsWithNeighbours } from "../config/neighbours.ts";
import { keysWithPathsInPgdata } from "../config/paths-in-data.ts";
import { mayBeSidecar } from "../config/sidecar.ts";
import { whyServerWouldBeLost } from "../host/members/former-supervisor.ts";
import { whyNewListenLocationFails } from "../host/members/listen-locations.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { installationOf } from "../postgres/versions.ts";
import { findServer } from "../supervisor/postmaster.ts";
import { systemClock } from "../system/system-clock.ts";
import { examineArchive } from "./archive.ts";
import { examineBackups } from "./backups.ts";
import { examineCancelHold } from "./cancel-hold.ts";
import { examineClock } from "./clock.ts";
import { examineDebianClusters } from "./debian-clusters.ts";
import { examineDisk } from "./disk.ts";
import { examineFiles } from "./files.ts";
import { examineFormerStartMethods } from "./former-service.ts";
import { examineAddresses, examinePorts, examineSupervisor } from "./network.ts";
import { examineOvercommit } from "./overcommit.ts";
import { examinePooler } from "./pooler.ts";
import { examineData, examinePrograms, examineWatchdog } from "./postgres.ts";
import { examineRemoveIpc } from "./remove-ipc.ts";
import { examineSpecFile } from "./spec-file.ts";
import { examineWalDisk } from "./wal-disk.ts";

/**
 * Runs all checks, and returns their findings.
 * @param configPath the configuration file, or null for the default one.
 */
export async function examineHost(
  configPath: string | null,
  environment: Environment,
): Promise<readonly HostFinding[]> {
  const { config, findings } = examineConfig(configPath, environment);
  const installation = installationOf(
    config?.postgres?.binDir ?? null,
    environment["PATH"] ?? "",
    config?.postgres == null ? null : majorOfData(config.postgres.dataDir),
  );
  if (config !== null && !installation.ok && mayBeSidecar(config))
    return [...findings, ...(await examineSidecar(config))];
  const isWitness = config !== null && config.postgres === null;
  const programs = isWitness ? [] : [examinePrograms(installation)];
  if (config === null) return [...findings, ...programs, examineClock()];
  const { postgres, dataDir, watchdog, pooler } = config;
  return [
    ...findings,
    ...programs,
    ...examineConfigChanges(config),
    ...keysWithPathsInPgdata(config).map((key): HostFinding => {
      const { meaning, remedy } = WARNINGS["path-in-data"];
      return { subject: "configuration", state: "doubtful", detail: `${key}: ${meaning}`, hint: remedy };
    }),
    ...(postgres === null
      ? []
      : [examineData(postgres, installation), await examineDisk("PostgreSQL's disk", postgres.dataDir)]),
    ...(postgres === null || !installation.ok ? [] : [await examineCancelHold(postgres, installation.value)]),
    ...(postgres === null ? [] : await examineFormerStartMethods(postgres)),
    ...(postgres === null ? [] : examineWalDisk(postgres)),
    await examineDisk("member's disk", dataDir),
    ...(postgres === null ? [] : [...examineBackups(postgres), ...examineArchive(postgres)]),
    ...examineFiles(config, systemClock.wallMs()),
    ...(await examineSpecFile(config)),
    ...(await examinePorts(config)),
    ...(postgres === null ? [] : examineDebianClusters(postgres)),
    ...conflictsWithNeighbours(config, configPath).map(
      (detail): HostFinding => ({ subject: "other clusters", state: "wrong", detail, hint: null }),
    ),
    ...(postgres === null || pooler === null
      ? []
      : await examinePooler(pooler, postgres, environment["PATH"] ?? "")),
    ...(await examineAddresses(config)),
    examineClock(),
    ...examineOvercommit(),
    ...(postgres === null ? [] : examineRemoveIpc(postgres)),
    ...(postgres === null ? [] : examineWatchdog(watchdog, postgres.user)),
  ];
}

/**
 * Checks whether the configuration file has changes that cannot be applied to the running PostgreSQL, or that
 * would break its next restart.
 */
function examineConfigChanges(config: MemberConfig): readonly HostFinding[] {
  const runningServer = config.postgres && findServer(config.postgres.dataDir);
  const detail =
    whyServerWouldBeLost(config) ??
    (runningServer && whyNewListenLocationFails(config.postgres, runningServer.place));
  return detail === null ? [] : [{ subject: "configuration", state: "wrong", detail, hint: null }];
}

/**
 * Runs the checks for a member whose PostgreSQL is in another container. PostgreSQL's programs, port, pooler
 * and backups cannot be checked from the member's container.
 */
async function examineSidecar(config: MemberConfig): Promise<readonly HostFinding[]> {
  return [
    await examineSupervisor(config.supervisorSocket),
    await examineDisk("member's disk", config.dataDir),
    ...examineFiles(config, systemClock.wallMs()),
    ...(await examineSpecFile(config)),
    ...(await examinePorts({ ...config, postgres: null })),
    ...(await examineAddresses(config)),
    examineClock(),
  ];
}

function examineConfig(
  configPath: string | null,
  environment: Environment,
): { readonly config: MemberConfig | null; readonly findings: readonly HostFinding[] } {
  const subject = "configuration";
  const loaded = loadMemberConfig(configPath, environment);
  if (!loaded.ok) {
    const podHint =
      environment["KUBERNETES_SERVICE_HOST"] === undefined
        ? ""
        : " In a pod, run this in the container 'member'.";
    const hint =
      configPath === null && !existsSync(DEFAULT_CONFIG_PATH)
        ? `There is no ${DEFAULT_CONFIG_PATH}.${podHint}`
        : null;
    const findings = loaded.error.map((detail): HostFinding => ({ subject, state: "wrong", detail, hint }));
    return { config: null, findings };
  }
  const { name, api, warnings } = loaded.value;
  const detail = `member ${name}, API on ${formatHostPort(api.listen)}`;
  return {
    config: loaded.value,
    findings: [
      { subject, state: "good", detail, hint: null },
      ...warnings.map(
        (warning): HostFinding => ({ subject, state: "doubtful", detail: warning, hint: null }),
      ),
    ],
  };
}
