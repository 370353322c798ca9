/** Formats the target of a restore for the confirmation prompt. */
import { parseInstant, toLocalTime, withZone } from "../../api/http/instant.ts";
import { formatDuration } from "../../base/duration.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { shouldAskUser } from "../client/warn-first.ts";

/**
 * Formats a target time in UTC and in this host's time zone, with how long ago it was, so that a wrong zone
 * or day is noticed.
 *
 * @throws {CliError} if the text is not a valid time and a person would be prompted. A script gets the
 * member's refusal instead.
 */
export function describeTargetTime(ports: CliPorts, options: { readonly yes?: true }, text: string): string {
  const at = parseInstant(withZone(text));
  if (!at.ok && shouldAskUser(ports, options)) throw new CliError(EXIT.refused, `--to ${at.error}`);
  if (!at.ok) return text;
  const agoMs = Math.trunc((ports.clock.wallMs() - at.value) / 1_000) * 1_000;
  const distance = agoMs < 0 ? "in the future" : `${formatDuration(agoMs)} ago`;
  const utc = toLocalTime(at.value, "UTC").replace("+00:00", "UTC");
  return `${utc} (local time ${toLocalTime(at.value)}), ${distance}`;
}
