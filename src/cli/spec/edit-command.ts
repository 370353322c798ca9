import type { SpecBody } from "../../api/spec/spec-body.ts";
import type { SpecAppliedDocument, SpecChangeDocument } from "../../api/spec/spec-documents.ts";
import { isRemovedLibrariesNotice } from "../../cluster/parameters/removed-libraries.ts";
import { isModeNotice } from "../../cluster/pooler/mode-notices.ts";
import { clientCommand, openClient, printResult, REASON_OPTION } from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import { warnWithCountdown } from "../client/warn-first.ts";
import { awaitRulesOfSpec } from "../hba/show-rules.ts";
import { awaitDeclarationsOfSpec } from "./await-declarations.ts";
import { parseSpecFile } from "./read-spec.ts";
import { renderApplied } from "./render-spec.ts";
import { sendSpec, specForConnectedCluster } from "./send-spec.ts";
import { renderSpecFile } from "./spec-file.ts";

const SPEC_PATH = "/v1/spec";

const DATABASE_DROP_PATH = /^declared\.databases\.(.+)\.isAbsent$/;

/**
 * Warns at an interactive terminal if a spec would drop databases, remove preloaded libraries, or disconnect
 * clients of the poolers.
 * @param preview returns the changes that the spec would make, without applying them.
 */
export async function warnOfDropsAndDisconnects(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
  preview: () => Promise<{
    readonly changes: readonly SpecChangeDocument[];
    readonly notices?: readonly string[];
  }>,
): Promise<void> {
  if (options.yes === true || !ports.terminal.isInteractive) return;
  const { changes, notices = [] } = await preview();
  const droppedDatabases = changes.flatMap(({ path, after }) =>
    after === true ? (DATABASE_DROP_PATH.exec(path)?.[1] ?? []) : [],
  );
  const losses = [
    ...(droppedDatabases.length === 0
      ? []
      : [`This drops databases with everything in them: ${droppedDatabases.join(", ")}.`]),
    ...notices.filter(isRemovedLibrariesNotice),
    ...notices.filter(isModeNotice),
  ];
  if (losses.length > 0)
    await (droppedDatabases.length > 0 ? confirmDataLoss : warnWithCountdown)(
      ports,
      options,
      renderLines(losses).trimEnd(),
    );
}

/**
 * Creates the command `guacamole spec edit`, or `guacamole config edit` if `onlySections` limits it to
 * PostgreSQL's parameters.
 */
export function editCommand(ports: CliPorts, onlySections?: readonly (keyof SpecBody)[]) {
  const what = onlySections === undefined ? "all settings" : "PostgreSQL's parameters";
  const command = onlySections === undefined ? "spec" : "config";
  return clientCommand("edit")
    .summary(`edit ${what} in an editor`)
    .description(
      `Opens ${what} as YAML in $VISUAL or $EDITOR, and applies the result atomically. It is refused if somebody else changed the settings meanwhile. If a value is refused, you can edit the file again.`,
    )
    .option(...REASON_OPTION)
    .addHelpText("after", `\nExample:\n  EDITOR=nano guacamole ${command} edit --reason "INC-4711"`)
    .action(async (options) => {
      const client = await openClient(ports, options);
      const present = await client.get(SPEC_PATH);
      const text = renderSpecFile(present.spec, onlySections);
      const applied = await editUntilAccepted(ports, text, async (edited) => {
        const spec = await specForConnectedCluster(ports, client, parseSpecFile(edited, "what was edited"));
        const put = (dryRun?: true) =>
          sendSpec(client, spec, { dryRun, ifGeneration: present.generation, reason: options.reason });
        await warnOfDropsAndDisconnects(ports, {}, () => put(true));
        return put();
      });
      if (applied === null) ports.terminal.err("Nothing was changed.\n");
      else printResult(ports, options.output, applied, renderApplied);
      const paths = applied?.changes.map(({ path }) => path) ?? [];
      await awaitRulesOfSpec(ports, client, paths);
      await awaitDeclarationsOfSpec(ports, client, paths, applied?.generation ?? null);
    });
}

/**
 * Opens the text in the editor and applies the result. If the result is refused, the user may edit it again.
 * Returns null if the text was not changed.
 */
async function editUntilAccepted(
  ports: CliPorts,
  originalText: string,
  applyEdited: (edited: string) => Promise<SpecAppliedDocument>,
): Promise<SpecAppliedDocument | null> {
  let text = originalText;
  for (;;) {
    const edited = await ports.edit(text);
    if (edited === null) throw new CliError(EXIT.failed, "the editor failed; nothing was changed");
    if (edited === originalText) return null;
    text = edited;
    try {
      return await applyEdited(text);
    } catch (error) {
      const isCorrectable =
        error instanceof CliError && [EXIT.usage, EXIT.refused].some((code) => code === error.exitCode);
      if (!isCorrectable) throw error;
      ports.terminal.err(`guacamole: ${error.message}\n`);
      const answer = await ports.readLine("Edit it again? [Y/n] ");
      if (answer === null || /^n/i.test(answer.trim())) throw error;
    }
  }
}
