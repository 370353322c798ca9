import type { PooledRoleDocument } from "../../api/pooler/pooled-role-routes.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { declaringCommand } from "../client/await-declared.ts";
import { checkNames } from "../client/check-names.ts";
import { openClient, printResult } from "../client/client-command.ts";
import { YES_TO_POOLER_LOCKOUT } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, withoutControls } from "../client/render-table.ts";
import { waitUntil } from "../client/wait.ts";

/**
 * How long the command waits for the primary to apply the change. A healthy primary needs less than a second.
 */
const APPLY_WAIT_MS_MAX = 15_000;

/** `guacamole pooler admit` */
export function admitCommand(ports: CliPorts) {
  return declaringCommand("admit")
    .summary("allow a privileged role to log in through the poolers")
    .description(
      "Poolers refuse superusers and other privileged roles, such as members of pg_read_all_data, because each pooler can read the password hashes of the roles that it admits. This command makes an exception for one role. It covers the logins of a rotated password, but not the role's other members, or a later role with the same name. It needs a token with the admin scope.",
    )
    .argument("<role>", "the role's name")
    .option("--revoke", "remove the exception")
    .option(...YES_TO_POOLER_LOCKOUT)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole pooler admit reports\n  guacamole pooler admit reports --revoke",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      await checkNames(ports, client, options, ["hint", "role", name]);
      const admit = options.revoke !== true;
      const read = () => client.get("/v1/pooler/roles/:name", { params: { name } });
      // An admission of a missing role would apply to whichever role gets that name later.
      if (admit && (await read()).refusal === "missing")
        throw new CliError(EXIT.refused, `There is no role '${withoutControls(name)}'. Nothing was changed.`);
      const { notices } = await client.patch("/v1/pooler", { body: { roles: { [name]: { admit } } } });
      ports.terminal.err(renderLines(notices));
      const isApplied = (role: PooledRoleDocument) =>
        role.admit === admit && ["comes", "refused"].includes(role.state);
      const roleState = options.wait
        ? await waitUntil(ports, APPLY_WAIT_MS_MAX, read, isApplied)
        : await read();
      if (options.wait && !isApplied(roleState))
        throw new CliError(
          EXIT.unknown,
          `The change is committed, but the primary has not confirmed it yet (${roleState.detail ?? roleState.state}).`,
          "guacamole retries automatically. In a standby cluster, run this command on the primary site instead.",
        );
      printResult(ports, options.output, roleState, renderRole);
      if (admit && options.wait && roleState.state === "refused")
        throw new CliError(EXIT.failed, "The role is admitted, but the poolers still refuse its logins.");
    });
}

function renderRole({ name, admit, state, detail }: PooledRoleDocument): string {
  const admissionText = `${name} is ${admit ? "admitted" : "not admitted"}`;
  if (state === "comes" && !admit)
    return renderLines([
      `${admissionText}, but it is not privileged, so it needs no admission and can still log in through the poolers. 'guacamole role set ${quoteShellArgument(name)} --no-login' locks it.`,
    ]);
  if (state === "comes") return renderLines([`${admissionText}, and may log in through the poolers.`]);
  return renderLines([
    state === "refused"
      ? `${admissionText}. ${detail}`
      : `${admissionText} as soon as the primary has the change.`,
  ]);
}
