/** The target of a restore, in the words of the question before it. */
import { parseInstant, toLocalTime, withZone } from "../../api/http/instant.ts";
import { formatDuration } from "../../base/duration.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { isWatched } from "../client/warn-first.ts";

/**
 * The time in UTC and in this host's zone, and how far back it is, so that a wrong zone or day is noticed.
 *
 * @throws {CliError} if a person would be asked about something that is no time. A script gets the member's refusal.
 */
export function describeTime(ports: CliPorts, options: { readonly yes?: true }, text: string): string {
  const at = parseInstant(withZone(text));
  if (!at.ok && isWatched(ports, options)) throw new CliError(EXIT.refused, `--to ${at.error}`);
  if (!at.ok) return text;
  const backMs = Math.trunc((ports.clock.wallMs() - at.value) / 1_000) * 1_000;
  const distance = backMs < 0 ? "in the future" : `${formatDuration(backMs)} ago`;
  const utc = toLocalTime(at.value, "UTC").replace("+00:00", "UTC");
  return `${utc} (local time ${toLocalTime(at.value)}), ${distance}`;
}
