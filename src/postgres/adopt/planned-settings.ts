/** Computes the settings that guacamole would write on a host that it has not configured yet. */
import type { ClusterId } from "../../base/ids.ts";
import type { PlannedHostSettings } from "../../cluster/adopt/host.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import { type ConfigPaths, DEFAULTS, managedParameterValues } from "../parameters/render-config.ts";

/** Placeholder settings for a server that has no upstream and listens on no TCP address. */
export const UNCONFIGURED_SETTINGS: ManagedSettings = {
  memberName: "guacamole",
  clusterId: "" as ClusterId,
  listenAddresses: "",
  port: 5432,
  socketDirectory: ".",
  upstream: null,
  synchronousStandbyNames: null,
};

/**
 * Returns the settings for the plan of an adoption. They come from the code that writes the configuration
 * files, so that the plan cannot miss one.
 */
export function plannedSettingsOf(
  host: Pick<ManagedSettings, "listenAddresses" | "port" | "socketDirectory">,
  paths: ConfigPaths & { readonly postgresLogFile: string },
): Omit<PlannedHostSettings, "whyNoPort" | "canMakeSocket"> {
  const settingsWithUpstream = (upstream: ManagedSettings["upstream"]) =>
    Object.fromEntries(managedParameterValues({ ...UNCONFIGURED_SETTINGS, ...host, upstream }, paths));
  return {
    defaults: Object.fromEntries(DEFAULTS),
    primary: settingsWithUpstream(null),
    standby: { ...settingsWithUpstream({ host: "", port: 0 }), primary_conninfo: "to the cluster's primary" },
    logFile: paths.postgresLogFile,
  };
}
