import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { waitUntil } from "../client/wait.ts";

/** Half of the chart's default termination grace period for a pod. */
const REMOVAL_MS_MAX = 90_000;

/** Defines `guacamole member await-removal`. */
export function awaitRemovalCommand(ports: CliPorts) {
  return clientCommand("await-removal")
    .summary("in a terminating pod: wait for the member's removal if the Helm chart was scaled down")
    .description(
      "For the preStop hook of the Helm chart. If the chart was scaled down and excludes this member, it waits up to 90 s for the Raft leader to remove the member, so that the others keep a quorum. Otherwise it exits immediately. It changes nothing.",
    )
    .addHelpText("after", "\nExample:\n  guacamole member await-removal")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const pod = await client.get("/v1/kubernetes/pod");
      const { member, isSurplus } = pod;
      if (!isSurplus) {
        printResult(ports, options.output, pod, () => `${member} stays a member.\n`);
        return;
      }
      const isMember = () =>
        client.get("/v1/cluster").then(
          ({ members }) => members.some(({ name }) => name === member),
          (error: unknown) => {
            // A member exits when it is removed, so an unreachable member is treated as removed.
            if (error instanceof CliError && error.exitCode === EXIT.unreachable) return false;
            throw error;
          },
        );
      if (await waitUntil(ports, REMOVAL_MS_MAX, isMember, (isStillMember) => !isStillMember))
        throw new CliError(EXIT.failed, `${member} is still a member`, "'guacamole status' says why.");
      printResult(ports, options.output, pod, () => `${member} has stopped, or has been removed.\n`);
    });
}
