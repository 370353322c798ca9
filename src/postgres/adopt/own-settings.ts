/** Computes the settings that guacamole would write on a host that it has not configured yet. */
import type { ClusterId } from "../../base/ids.ts";
import type { OwnSettings } from "../../cluster/adopt/host.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import { type ConfigPlaces, DEFAULTS, ownedSettings } from "../parameters/render-config.ts";

/** Placeholder settings for a server that has no upstream and listens on no TCP address. */
export const UNCONFIGURED: ManagedSettings = {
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
export function ownSettingsOf(
  host: Pick<ManagedSettings, "listenAddresses" | "port" | "socketDirectory">,
  places: ConfigPlaces & { readonly postgresLogFile: string },
): Omit<OwnSettings, "whyNoPort" | "canMakeSocket"> {
  const following = (upstream: ManagedSettings["upstream"]) =>
    Object.fromEntries(ownedSettings({ ...UNCONFIGURED, ...host, upstream }, places));
  return {
    defaults: Object.fromEntries(DEFAULTS),
    primary: following(null),
    standby: { ...following({ host: "", port: 0 }), primary_conninfo: "to the cluster's primary" },
    logFile: places.postgresLogFile,
  };
}
