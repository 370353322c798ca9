import { parseInstant, toInstant, withZone } from "../../api/http/instant.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";

/** Builds the command `guacamole member replay`. */
export function replayCommand(ports: CliPorts) {
  return clientCommand("replay")
    .summary("replay a delayed standby up to a point in time, and pause it there")
    .description(
      "Replays a delayed standby (see 'guacamole topology set --apply-delay') up to a point in time and pauses it there, so that you can copy out data that was deleted later. Its PostgreSQL restarts. With --continue, replay resumes with the configured delay.",
    )
    .argument("<member>", "name of the delayed standby")
    .option("--until <time>", "the target time: '2027-01-31 14:03', UTC unless it names a zone")
    .option("--continue", "resume replay with the configured delay")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole member replay m4 --until '2027-01-31 14:03'\n  guacamole member replay m4 --continue\n\nIt can only move forward, to times that the archive covers. It stops before anything that an open transaction locks or drops: 'guacamole status' says where.",
    )
    .action(async (name, options) => {
      const hasTargetTime = options.until !== undefined;
      if (hasTargetTime === (options.continue === true))
        throw new CliError(
          EXIT.usage,
          "name either --until or --continue",
          "See 'guacamole member replay --help'.",
        );
      const until = options.until === undefined ? undefined : parseToUtcTimestamp(options.until);
      const client = await openClient(ports, options);
      const { members } = await client.get("/v1/topology");
      const delay = members.find((member) => member.name === name)?.delay;
      if (delay == null)
        throw new CliError(
          EXIT.refused,
          `${name} is not a delayed standby`,
          `'guacamole topology set --apply-delay ${name}=4h' makes it one from now on.`,
        );
      const changed = await client.patch("/v1/topology", {
        body: { delays: { [name]: { ms: delay.ms, until } } },
      });
      const text = hasTargetTime
        ? `${name} will replay up to ${until}, and pause there. 'guacamole status' shows when it has reached that time.\n`
        : `${name} resumes replay with its configured delay.\n`;
      printResult(ports, options.output, changed, () => text);
    });
}

/**
 * Converts the value of `--until` to a timestamp in UTC.
 * @throws {CliError} if the text is not a valid time.
 */
function parseToUtcTimestamp(text: string): string {
  const parsed = parseInstant(withZone(text));
  if (!parsed.ok) throw new CliError(EXIT.usage, `--until ${parsed.error}`);
  return toInstant(parsed.value);
}
