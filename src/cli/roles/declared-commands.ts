/**
 * What `guacamole role` and `guacamole database` share: the subcommands `list`, `show`, `drop` and `forget`,
 * and the sending of changes.
 */

import { isSameJson } from "../../base/json-hash.ts";
import { MASK } from "../../cluster/spec/secrets.ts";
import {
  awaitDeclarationApplied,
  type DeclaredDocument,
  declaringCommand,
} from "../client/await-declared.ts";
import { checkNames, type NameToCheck } from "../client/check-names.ts";
import {
  clientCommand,
  openClient,
  printResult,
  requestAndPrint,
  type WaitOptions,
} from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { isProblem } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";

interface DeclaredItemDocument extends DeclaredDocument {
  readonly name: string;
  /** The desired state of the role or database. */
  readonly wish: object;
  /** True if a drop applies only to the present role, and not to a later role of the same name. */
  readonly isOnce?: boolean;
}

interface DeclaredListDocument {
  readonly drift: "correct" | "report";
  readonly detail: string | null;
  readonly corrected: readonly { readonly name: string; readonly what: string; readonly at: string }[];
}

/** What `summaryOf` returns for a role or database that is to be dropped. */
export const TO_BE_DROPPED_SUMMARY = "absent";

/** What differs between the commands for roles and those for databases. */
export interface DeclaredCommandConfig<
  One extends DeclaredItemDocument,
  Many extends DeclaredListDocument,
  Request = never,
> {
  readonly noun: "role" | "database";
  readonly example: string;
  /** The help text of `drop`. */
  readonly dropText: string;
  /** Returns the warning that is shown before a drop. */
  readonly dropWarning: (name: string) => string;
  readonly readAll: (client: Client) => Promise<Many>;
  readonly read: (client: Client, name: string, waitMs?: number) => Promise<One>;
  readonly patch: (client: Client, name: string, body: Request) => Promise<One>;
  readonly forget: (client: Client, name: string) => Promise<Many>;
  readonly itemsOf: (many: Many) => readonly One[];
  /** Formats the declaration as one line. */
  readonly summaryOf: (one: One) => string;
  /** Returns further lines for `show`. */
  readonly detailsOf?: (one: One) => string;
  /** Returns further lines for `list`. */
  readonly footerOf?: (many: Many) => string;
  readonly afterForget?: (client: Client, name: string) => Promise<void>;
}

/**
 * The object names in a command, which are checked for typing errors. The first is the name of the role or
 * database itself.
 */
export type CheckedNames = readonly [NameToCheck, ...NameToCheck[]];

/** Sends a change, waits for it unless `--no-wait` was given, and prints the result. */
export type SendChange<Request> = (names: CheckedNames, options: WaitOptions, body: Request) => Promise<void>;

/**
 * Like `SendChange`, but the callback `send` makes the request. If the role or database existed before,
 * `doneVerb` is the verb of the printed result line. It is for a change that comparing the old and the new
 * declaration would not show.
 */
export type SendCustomChange<One> = (
  names: CheckedNames,
  options: WaitOptions,
  send: (client: Client) => Promise<One>,
  doneVerb?: string,
) => Promise<void>;

export function declaredCommands<
  One extends DeclaredItemDocument,
  Many extends DeclaredListDocument,
  Request,
>(ports: CliPorts, kind: DeclaredCommandConfig<One, Many, Request>) {
  const { noun, example } = kind;
  const render = (one: One) => renderDeclaration(kind, one);
  const renderAll = (many: Many) => renderDeclarations(kind, many);

  const change: SendChange<Request> = (names, options, body) =>
    changeBy(names, options, (client) => kind.patch(client, names[0][2], body));

  const changeBy: SendCustomChange<One> = async (names, options, send, doneVerb) => {
    const [[, , name]] = names;
    const client = await openClient(ports, options);
    const existed = await checkNames(ports, client, options, ...names);
    const read = (waitMs?: number) => kind.read(client, name, waitMs);
    const before = existed ? await read().catch(nullIfUndeclared) : null;
    const declared = await send(client);
    const result = options.wait ? await awaitDeclarationApplied(ports, noun, read) : declared;
    const verb = existed ? (doneVerb ?? changeVerbOf(before, declared)) : "Created";
    const isConfirmed = existed !== undefined && result.state === "in-force";
    const outcome = isConfirmed ? `${verb} the ${noun} ${name}.\n` : "";
    printResult(ports, options.output, result, (one) => outcome + render(one));
  };

  const nullIfUndeclared = (error: unknown) =>
    isProblem(error, `${noun}-unknown`) ? null : Promise.reject(error);

  const list = clientCommand("list")
    .summary(`list the ${noun}s that guacamole manages, and whether the primary has them`)
    .description(
      `Lists the ${noun}s that guacamole manages: their settings, whether the primary has them, and manual changes that were reverted.`,
    )
    .addHelpText("after", `\nExample:\n  guacamole ${noun} list`)
    .action((options) => requestAndPrint(ports, options, kind.readAll, renderAll));

  const show = clientCommand("show")
    .summary(`show the settings of a ${noun} that guacamole manages`)
    .description(
      `Shows the managed settings of a ${noun}, and whether the primary has it. Passwords are never shown.`,
    )
    .argument(`<${noun}>`, `the ${noun}'s name`)
    .addHelpText("after", `\nExample:\n  guacamole ${noun} show ${example} --output yaml`)
    .action((name, options) => requestAndPrint(ports, options, (client) => kind.read(client, name), render));

  const drop = declaringCommand("drop")
    .summary(`drop a ${noun}`)
    .description(kind.dropText)
    .argument(`<${noun}>`, `the ${noun}'s name`)
    .option(...YES_OPTION)
    .addHelpText("after", `\nExample:\n  guacamole ${noun} drop old_${example}`)
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const existed = await checkNames(ports, client, options, ["tell", noun, name]);
      const destroysData = noun === "database" && existed !== false;
      await (destroysData ? confirmDataLoss : warnWithCountdown)(ports, options, kind.dropWarning(name));
      await client.delete(`/v1/access/${noun}s/:name`, { params: { name }, query: { drop: true } });
      const read = (waitMs?: number) => kind.read(client, name, waitMs);
      const result = options.wait ? await awaitDeclarationApplied(ports, noun, read) : await read();
      printResult(ports, options.output, result, (one) => renderDeclaration(kind, one, existed));
    });

  const forget = clientCommand("forget")
    .summary(`stop managing a ${noun}, without dropping it`)
    .description(
      `Stops managing a ${noun}. It stays as it is on the server, and manual changes are not reverted.`,
    )
    .argument(`<${noun}>`, `the ${noun}'s name`)
    .addHelpText("after", `\nExample:\n  guacamole ${noun} forget ${example}`)
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      printResult(ports, options.output, await kind.forget(client, name), renderAll);
      await kind.afterForget?.(client, name);
    });

  return { change, changeBy, list, show, drop, forget };
}

const STATE_PHRASES: Readonly<Record<DeclaredDocument["state"], string>> = {
  "in-force": "is up to date on the primary",
  pending: "is not applied yet",
  impossible: "cannot be applied",
  drift: "was changed manually",
  unknown: "may not be applied yet",
};

/**
 * Returns the verb that says what a change has done to an existing role or database, such as "Changed". A
 * masked secret cannot be compared, so for a declaration that has one the verb is never "Nothing changed
 * for".
 */
function changeVerbOf(before: DeclaredItemDocument | null, { wish }: DeclaredItemDocument): string {
  if (before === null) return "Now managing";
  if (before.state !== "in-force" || !isSameJson(before.wish, wish)) return "Changed";
  return JSON.stringify(wish).includes(MASK) ? "Applied the settings of" : "Nothing changed for";
}

/** Checks whether the drop also applies to later roles of the same name. */
function isPermanentlyAbsent({ noun }: { readonly noun: string }, { isOnce }: DeclaredItemDocument): boolean {
  return noun === "role" && isOnce !== true;
}

/**
 * Renders one role or database with its state.
 * @param existed whether the object existed before this command dropped it. Undefined if that is not known.
 */
function renderDeclaration<One extends DeclaredItemDocument, Many extends DeclaredListDocument>(
  kind: DeclaredCommandConfig<One, Many>,
  one: One,
  existed?: boolean,
): string {
  const summary = kind.summaryOf(one);
  if (summary === TO_BE_DROPPED_SUMMARY && one.state === "in-force") {
    const suffix = existed === false ? ": nothing was dropped" : " now";
    const fact = existed ? "is dropped" : `does not exist${suffix}`;
    const laterRoleNotice =
      " A later role of this name is dropped too, until you run 'guacamole role forget NAME'.";
    return `${one.name} ${fact}.${isPermanentlyAbsent(kind, one) ? laterRoleNotice : ""}\n`;
  }
  const reason = one.reason === null ? "" : `: ${withoutControls(one.reason)}`;
  if (summary === TO_BE_DROPPED_SUMMARY && one.state === "drift") return `${one.name} exists${reason}\n`;
  if (summary === TO_BE_DROPPED_SUMMARY && one.state === "pending")
    return `${one.name} will be dropped${reason}\n`;
  return `${one.name} ${STATE_PHRASES[one.state]}${reason}\n${summary}\n${kind.detailsOf?.(one) ?? ""}`;
}

function renderDeclarations<One extends DeclaredItemDocument, Many extends DeclaredListDocument>(
  kind: DeclaredCommandConfig<One, Many>,
  many: Many,
): string {
  const isFinishedDrop = (one: One) =>
    kind.summaryOf(one) === TO_BE_DROPPED_SUMMARY &&
    one.state === "in-force" &&
    !isPermanentlyAbsent(kind, one);
  const items = kind.itemsOf(many).filter((one) => !isFinishedDrop(one));
  const { drift, detail, corrected } = many;
  const rows = items.map((one) => [
    one.name,
    one.state.replace("in-force", "applied").replace("impossible", "failed"),
    kind.summaryOf(one),
    withoutControls(one.reason ?? ""),
  ]);
  return [
    items.length === 0
      ? `guacamole manages no ${kind.noun}s.\n`
      : renderTable([kind.noun, "state", "settings", ""], rows),
    kind.footerOf?.(many) ?? "",
    ...(drift === "report" ? ["Manual changes are reported, and not reverted.\n"] : []),
    ...(detail === null ? [] : [`${withoutControls(detail)}\n`]),
    ...corrected.map(({ name, what, at }) => `${at}: ${name} was changed manually, and reverted: ${what}\n`),
  ].join("");
}
