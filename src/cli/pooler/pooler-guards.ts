/**
 * The options of `pooler set` that trade a safeguard for speed or availability: `--reset`,
 * `--keep-prepared` and `--read-fallback`.
 */
import { Option } from "@commander-js/extra-typings";
import type { PoolerChange, PoolerDocument } from "../../api/pooler/pooler-documents.ts";
import { KEEP_PREPARED_PRICE, UNNAMED_STATEMENT_WORKAROUNDS } from "../../cluster/pooler/mode-notices.ts";
import { hasTransactionPooling, keepsPreparedStatements } from "../../cluster/pooler/pooler-spec.ts";
import { yesOrNoOption } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { warnWithCountdown } from "../client/warn-first.ts";

export const resetOption = () =>
  yesOrNoOption(
    "--reset <yes|no>",
    "whether transaction pooling resets a server connection between two clients (initially yes)",
  ).conflicts("role");

export const keepPreparedOption = () =>
  yesOrNoOption(
    "--keep-prepared <yes|no>",
    "whether the reset keeps prepared statements; migrations then need 'pooler reconnect' (initially no)",
  ).conflicts("role");

export const readFallbackOption = () =>
  new Option(
    "--read-fallback <server>",
    "where NAME_ro is routed while no standby is available (initially primary)",
  )
    .choices(["primary", "none"] as const)
    .conflicts("role");

interface SafeguardOptions {
  readonly reset?: "yes" | "no" | undefined;
  readonly keepPrepared?: "yes" | "no" | undefined;
  readonly readFallback?: "primary" | "none" | undefined;
  readonly yes?: true | undefined;
}

const RESET_OFF_WARNING =
  " Without the reset, a client's settings, role, temporary tables, LISTEN and advisory locks reach the next client of its pool. After a migration, prepared statements fail until 'guacamole pooler reconnect'.";

const RESET_ON_WARNING = ` With the reset, a SET ends with its transaction, without an error: put search_path and the like on the role first. ${UNNAMED_STATEMENT_WORKAROUNDS}`;

/** Returns the fields of the request that these options set. */
export function safeguardChangesOf({
  reset,
  keepPrepared,
  readFallback,
}: SafeguardOptions): Pick<PoolerChange, "reset" | "keepPrepared" | "readFallback"> {
  return {
    ...(reset === undefined ? {} : { reset: reset === "yes" }),
    ...(keepPrepared === undefined ? {} : { keepPrepared: keepPrepared === "yes" }),
    ...(readFallback === undefined ? {} : { readFallback }),
  };
}

/**
 * Prints which safeguard is given up and which clients are affected, and on a terminal leaves time to cancel.
 */
export async function warnOfDisabledSafeguards(
  ports: CliPorts,
  options: SafeguardOptions,
  read: () => Promise<PoolerDocument>,
): Promise<void> {
  if (options.reset === undefined && options.keepPrepared !== "yes" && options.readFallback !== "none")
    return;
  const { settings, hosts } = await read();
  const hostsWithoutStandby = hosts.filter(
    ({ state, primary, standby }) => state !== "read-only" && primary !== null && standby === primary,
  );
  const warnings = [
    options.reset === "no" && settings.reset !== false ? RESET_OFF_WARNING : "",
    options.reset === "yes" && settings.reset === false ? RESET_ON_WARNING : "",
    options.keepPrepared === "yes" && settings.keepPrepared !== true ? ` ${KEEP_PREPARED_PRICE}` : "",
    options.readFallback === "none" && settings.readFallback !== "none" && hostsWithoutStandby.length > 0
      ? ` No standby serves readers on ${hostsWithoutStandby.map(({ member }) => member).join(", ")} now, so the clients of NAME_ro are disconnected and refused there.`
      : "",
  ].join("");
  if (warnings !== "") await warnWithCountdown(ports, options, "This changes all poolers.", warnings);
}

/**
 * Checks whether server connections are not reset between clients (`--reset no`) while some role has
 * transaction pooling. With session pooling, a server connection is reset in any case.
 */
export function lacksConnectionReset(settings: PoolerDocument["settings"]): boolean {
  return settings.reset === false && hasTransactionPooling(settings);
}

/** Renders the safeguards whose values are not the default, for the line of settings in `pooler show`. */
export function renderSafeguards(settings: PoolerDocument["settings"]): string {
  return [
    lacksConnectionReset(settings) ? " · no reset between clients" : "",
    keepsPreparedStatements(settings) ? " · prepared statements kept" : "",
    settings.readFallback === "none" ? " · no readers on the primary" : "",
  ].join("");
}
