import type { SpecBody } from "../../api/spec/spec-body.ts";
import type { SpecAppliedDocument, SpecChangeDocument } from "../../api/spec/spec-documents.ts";
import { isModeNotice } from "../../cluster/pooler/mode-notices.ts";
import { clientCommand, openClient, printResult, REASON } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import { checkedByServer, TRIAL_DEADLINE_MS } from "../client/typed-client.ts";
import { numberFromOne } from "../client/typed-values.ts";
import { warnFirst, YES } from "../client/warn-first.ts";
import { parseSpecFile, readSpecFile } from "./read-spec.ts";
import { renderApplied } from "./render-spec.ts";
import { renderSpecFile } from "./spec-file.ts";

const PATH = "/v1/spec";

/** `guacamole apply` */
export function applyCommand(ports: CliPorts, finish: (exitCode: number) => void) {
  return clientCommand("apply")
    .summary("apply a file with settings of the cluster: all of it, or nothing")
    .description(
      `Applies a YAML spec: durability, timing, parameters, access rules, roles, databases. 'guacamole spec export' writes one, and it can live in git. A section of the file replaces all settings of that section. Sections that are missing from the file stay as they are. All of the file is applied, or nothing.`,
    )
    .requiredOption("-f, --file <file>", "the YAML file; '-' reads standard input")
    .option("--dry-run", "check it, and show what would change; exit code 7 if anything would")
    .option("--declare", "also accept custom parameters, such as app.tenant")
    .option(
      "--keep-archive",
      "keep archive_command and the other parameters of archiving, unless the file sets them",
    )
    .option(...YES)
    .option("--if-generation <number>", "only if the spec still has this generation", numberFromOne)
    .option(...REASON)
    .addHelpText(
      "after",
      `
Examples:
  guacamole spec export > spec.yaml
  guacamole apply -f spec.yaml --dry-run
  guacamole apply -f spec.yaml --reason "$(git log -1 --format=%s)"`,
    )
    .action(async (options) => {
      const spec = await readSpecFile(options.file);
      const client = await openClient(ports, options);
      const isDry = options.dryRun === true;
      const put = (dryRun: true | undefined) =>
        client.put(PATH, {
          query: { dryRun, declare: options.declare, keepArchive: options.keepArchive },
          body: checkedByServer(spec),
          ifMatch: options.ifGeneration,
          reason: options.reason,
          deadlineMs: TRIAL_DEADLINE_MS,
        });
      if (!isDry) await warnOfLosses(ports, options, () => put(true));
      const applied = await put(options.dryRun);
      printResult(ports, options.output, applied, renderApplied);
      if (isDry && applied.changes.length > 0) finish(EXIT.differs);
    });
}

const DROPPED = /^declared\.databases\.(.+)\.isAbsent$/;

/** Warns if a spec would drop databases, or disconnect clients of the poolers. */
export async function warnOfLosses(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
  foresee: () => Promise<{
    readonly changes: readonly SpecChangeDocument[];
    readonly notices?: readonly string[];
  }>,
): Promise<void> {
  if (options.yes === true || !ports.terminal.isInteractive) return;
  const { changes, notices = [] } = await foresee();
  const dropped = changes.flatMap(({ path, after }) =>
    after === true ? (DROPPED.exec(path)?.[1] ?? []) : [],
  );
  const losses = [
    ...(dropped.length === 0 ? [] : [`This drops databases with everything in them: ${dropped.join(", ")}.`]),
    ...notices.filter(isModeNotice),
  ];
  if (losses.length > 0) await warnFirst(ports, options, renderLines(losses).trimEnd());
}

/** `guacamole spec edit`, or for a single section `guacamole config edit`. */
export function editCommand(ports: CliPorts, only?: readonly (keyof SpecBody)[]) {
  const what = only === undefined ? "all settings" : "PostgreSQL's parameters";
  const command = only === undefined ? "spec" : "config";
  return clientCommand("edit")
    .summary(`edit ${what} in an editor`)
    .description(
      `Opens ${what} as YAML in $VISUAL or $EDITOR, and applies the result atomically. It is refused if somebody else changed the settings meanwhile. If a value is refused, you can edit the file again.`,
    )
    .option(...REASON)
    .addHelpText("after", `\nExample:\n  EDITOR=nano guacamole ${command} edit --reason "INC-4711"`)
    .action(async (options) => {
      const client = await openClient(ports, options);
      const present = await client.get(PATH);
      const text = renderSpecFile(present.spec, only);
      const applied = await editUntilTaken(ports, text, async (edited) => {
        const put = (dryRun?: true) =>
          client.put(PATH, {
            query: { dryRun },
            body: checkedByServer(parseSpecFile(edited, "what was edited")),
            ifMatch: present.generation,
            reason: options.reason,
            deadlineMs: TRIAL_DEADLINE_MS,
          });
        await warnOfLosses(ports, {}, () => put(true));
        return put();
      });
      if (applied === null) ports.terminal.err("Nothing was changed.\n");
      else printResult(ports, options.output, applied, renderApplied);
    });
}

/** Null: the text was not changed. */
async function editUntilTaken(
  ports: CliPorts,
  before: string,
  take: (edited: string) => Promise<SpecAppliedDocument>,
): Promise<SpecAppliedDocument | null> {
  let text = before;
  for (;;) {
    const edited = await ports.edit(text);
    if (edited === null) throw new CliError(EXIT.failed, "the editor failed; nothing was changed");
    if (edited === before) return null;
    text = edited;
    try {
      return await take(text);
    } catch (error) {
      const isWrong =
        error instanceof CliError && [EXIT.usage, EXIT.refused].some((code) => code === error.exitCode);
      if (!isWrong) throw error;
      ports.terminal.err(`guacamole: ${error.message}\n`);
      const answer = await ports.readLine("Edit it again? [Y/n] ");
      if (answer === null || /^n/i.test(answer.trim())) throw error;
    }
  }
}
