/** Checks for `guacamole doctor` whether one of Debian's own clusters would take PostgreSQL's port at boot. */
import { dirname, join } from "node:path";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { shellQuotePath } from "../cluster/adopt/former-starts.ts";
import type { PostgresConfig } from "../config/config.ts";
import {
  DEBIAN_ROOT,
  debianClusterOf,
  debianConfigFiles,
  findExternalConfigurations,
  startConfIn,
} from "../supervisor/former-service/configurations.ts";
import { readSettings } from "../supervisor/former-service/foreign-files.ts";
import { statePaths } from "../supervisor/state-directory.ts";

/** A Debian cluster of the member's own data is skipped, because an adoption disables it. */
export function examineDebianClusters(
  { dataDir, listen }: Pick<PostgresConfig, "dataDir" | "listen">,
  root = DEBIAN_ROOT,
): readonly HostFinding[] {
  return debianConfigFiles(root).flatMap((file): HostFinding[] => {
    const start = startConfIn(dirname(file));
    if (start.mode !== "auto" || portOf(file) !== listen.port) return [];
    if (findExternalConfigurations(statePaths(dataDir), [], root).some((own) => own.file === file)) return [];
    const { version, name } = debianClusterOf(file);
    const detail = `Debian's cluster ${version}/${name} is set to start at boot on port ${listen.port}, and would keep guacamole's PostgreSQL from starting`;
    const hint =
      "If it is in use, choose another port. Otherwise disable and stop it as root; its data stays:";
    const command = `echo disabled > ${shellQuotePath(start.file)}; systemctl daemon-reload; pg_ctlcluster ${version} ${shellQuotePath(name)} stop`;
    return [{ subject: "ports", state: "doubtful", detail, hint, command }];
  });
}

function portOf(file: string): number {
  const settings = readSettings(file)?.settings;
  const altered = readSettings(
    join(settings?.get("data_directory") ?? dirname(file), "postgresql.auto.conf"),
  );
  return Number(altered?.settings.get("port") ?? settings?.get("port") ?? 5432);
}
