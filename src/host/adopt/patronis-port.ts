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
import { MARKER } from "../../postgres/data-conventions.ts";
import { dynamicOf, hasPatroniFile, remembered } from "../../supervisor/adopt/patroni-files.ts";
import { statePaths } from "../../supervisor/state-directory.ts";
import { tryPort } from "../try-port.ts";

const PATRONIS_PORT = 8008;

/** Checks whether Patroni has managed this host's data, and no guacamole cluster has adopted it yet. */
export function isPatronisHost({ postgres }: Pick<MemberConfig, "postgres">): boolean {
  return postgres !== null && hasPatroniFile(postgres.dataDir) && !existsSync(join(postgres.dataDir, MARKER));
}

/**
 * Checks whether the member must wait for Patroni instead of opening `health-listen` at its start. A free
 * port that Patroni does not use is opened at once.
 */
export function awaitsHealthPort(config: MemberConfig): boolean {
  const { healthListen, postgres } = config;
  if (healthListen === null || postgres === null || !isPatronisHost(config)) return false;
  const refused = tryPort(healthListen);
  if (refused !== null) return refused.code === "EADDRINUSE";
  const known = remembered(statePaths(postgres.dataDir));
  return healthListen.port === (known?.apiPort ?? PATRONIS_PORT);
}

/**
 * Returns the claim that decides when the member may open Patroni's port.
 * @param seen returns this member's last observation of its PostgreSQL.
 */
export function claimOfPatroni(config: MemberConfig, seen: () => PostgresStatus | null, log: Log): PortClaim {
  log.info("member.health-port.awaited", { until: "Patroni is paused and has ended" });
  return {
    whose() {
      if (config.postgres === null || !isPatronisHost(config)) return "ours";
      const dynamic = dynamicOf(config.postgres.dataDir);
      if (dynamic.ok && !dynamic.value.isPaused) return "theirs";
      const postgres = seen();
      if (postgres?.kind !== "foreign" || postgres.existing === undefined) return null;
      return postgres.existing.manager === null ? "lent" : "theirs";
    },
    onChange(isOpen, problem) {
      if (problem !== null) log.warn("member.health-port.not-opened", { problem });
      else log.info(isOpen ? "member.health-port.opened" : "member.health-port.given-back", {});
    },
  };
}
