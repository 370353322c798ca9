/**
 * Handles a `health-listen` port that belongs to a Patroni which still runs. The port stays Patroni's until
 * Patroni is paused and has exited. A Patroni that only restarts, or comes up after a reboot, could not start
 * without its port.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { PortClaim } from "../../api/server/awaited-port.ts";
import type { Log } from "../../base/log.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import type { MemberConfig } from "../../config/config.ts";
import { DATA_MARKER_FILE } from "../../postgres/data-conventions.ts";
import {
  hasPatroniFile,
  readCachedPatroniConfig,
  readPatroniDynamicFile,
} from "../../supervisor/adopt/patroni-files.ts";
import { statePaths } from "../../supervisor/state-directory.ts";
import { listenErrorOf } from "../try-port.ts";

const PATRONI_DEFAULT_PORT = 8008;

/** Checks whether Patroni has managed this host's data, and no guacamole cluster has adopted it yet. */
export function isPatroniHost({ postgres }: Pick<MemberConfig, "postgres">): boolean {
  return (
    postgres !== null &&
    hasPatroniFile(postgres.dataDir) &&
    !existsSync(join(postgres.dataDir, DATA_MARKER_FILE))
  );
}

/**
 * Checks whether the member must wait for Patroni instead of opening `health-listen` at its start. A free
 * port that Patroni does not use is opened at once.
 */
export function awaitsHealthPort(config: MemberConfig): boolean {
  const { healthListen, postgres } = config;
  if (healthListen === null || postgres === null || !isPatroniHost(config)) return false;
  const listenError = listenErrorOf(healthListen);
  if (listenError !== null) return listenError.code === "EADDRINUSE";
  const patroni = readCachedPatroniConfig(statePaths(postgres.dataDir));
  return healthListen.port === (patroni?.apiPort ?? PATRONI_DEFAULT_PORT);
}

/**
 * Returns the callbacks that decide whether Patroni or this member is entitled to the health port, and that
 * log when the member opens or closes it.
 * @param lastPostgresStatus returns this member's last observation of its PostgreSQL.
 */
export function patroniPortClaim(
  config: MemberConfig,
  lastPostgresStatus: () => PostgresStatus | null,
  log: Log,
): PortClaim {
  log.info("member.health-port.awaited", { until: "Patroni is paused and has ended" });
  return {
    owner() {
      if (config.postgres === null || !isPatroniHost(config)) return "ours";
      const dynamicConfig = readPatroniDynamicFile(config.postgres.dataDir);
      if (dynamicConfig.ok && !dynamicConfig.value.isPaused) return "theirs";
      const postgres = lastPostgresStatus();
      if (postgres?.kind !== "foreign" || postgres.existing === undefined) return null;
      return postgres.existing.manager === null ? "lent" : "theirs";
    },
    onChange(isOpen, problem) {
      if (problem !== null) log.warn("member.health-port.not-opened", { problem });
      else log.info(isOpen ? "member.health-port.opened" : "member.health-port.given-back", {});
    },
  };
}
