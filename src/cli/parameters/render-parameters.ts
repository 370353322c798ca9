import { explainPendingNames } from "../../api/failover/cancel-hold-texts.ts";
import type { ParametersDocument } from "../../api/parameters/parameter-documents.ts";
import { RESTORE_COMMAND_PARAMETER } from "../../cluster/parameters/parameter-rules.ts";
import { renderLines, renderTable, widthOf, withoutControls } from "../client/render-table.ts";

type Parameter = ParametersDocument["parameters"][number];
type MemberParameter = Parameter["members"][number];

interface RenderOptions {
  /** If true, each parameter's description and accepted values are shown too. */
  readonly isDetailed: boolean;
  /** The text to print if there are no parameters. */
  readonly none?: string;
  /** If true, the values that ALTER SYSTEM has set are listed too. */
  readonly withAlterSystem?: boolean;
  /**
   * The terminal's width in columns. Null if the output is not a terminal, in which case truncated values are
   * repeated in full below the table.
   */
  readonly widthMax: number | null;
  /** How many members have answered, if the document lists only some of them for a parameter. */
  readonly memberCount?: number;
}

/**
 * Renders a table with one row for each parameter, or several rows if the members differ. Notices and
 * problems follow below the table.
 */
export function renderParameters(document: ParametersDocument, options: RenderOptions): string {
  const { isDetailed, none: emptyText } = options;
  const unseen = new Set(document.unseen.map(({ member }) => member));
  const textWithoutRows = emptyText ?? (unseen.size > 0 ? "" : "Every parameter has PostgreSQL's default.\n");
  const table =
    document.parameters.length === 0 ? textWithoutRows : renderRows(document.parameters, options, unseen);
  const details = isDetailed ? document.parameters.map((each) => renderDetails(each, unseen)) : [];
  const altered = options.withAlterSystem === true ? renderAlterSystemValues(document) : "";
  return [table, ...details, altered, renderNotices(document)].filter((part) => part !== "").join("\n");
}

function renderRows(
  parameters: readonly Parameter[],
  options: RenderOptions,
  unseen: ReadonlySet<string>,
): string {
  const { isDetailed, widthMax, memberCount } = options;
  const render = (valueLengthMax: number) =>
    renderTable(
      ["parameter", "members", "configured", "for", "active", "source", ""],
      parameters.flatMap((parameter) => rowsOf(parameter, valueLengthMax, unseen, memberCount)),
    );
  const fullTable = render(Number.POSITIVE_INFINITY);
  if (isDetailed || widthOf(fullTable) <= (widthMax ?? NON_TERMINAL_WIDTH_MAX)) return fullTable;
  const truncatedTable = render(VALUE_LENGTH_MAX);
  if (truncatedTable === fullTable) return fullTable;
  if (widthMax === null) return `${truncatedTable}\n${parameters.flatMap(renderLongValues).join("")}`;
  return `${truncatedTable}\nLong values are cut: 'guacamole config show NAME' shows one in full.\n`;
}

/** The maximum table width for output that goes to a file or a pager. */
const NON_TERMINAL_WIDTH_MAX = 160;

function renderLongValues({ name, members }: Parameter): readonly string[] {
  const values = members.flatMap(({ member, desired, effective }) => [
    { member, kind: "active", value: effective ?? "" },
    { member, kind: "configured", value: desired === effective ? "" : (desired ?? "") },
  ]);
  const longValues = values.filter(({ value }) => value.length > VALUE_LENGTH_MAX);
  return [...Map.groupBy(longValues, ({ kind, value }) => `${kind}: ${value}`)].map(
    ([value, occurrences]) =>
      `${withoutControls(`${name} on ${occurrences.map(({ member }) => member).join(",")}, ${value}`)}\n`,
  );
}

function renderAlterSystemValues({ alterSystem = [] }: ParametersDocument): string {
  return alterSystem
    .map(
      ({ member, name, value }) =>
        `${withoutControls(`${member}: ALTER SYSTEM has set ${name} = '${value}'`)}\n`,
    )
    .join("");
}

/**
 * The length to which values are truncated if the table is too wide, because a single long value would widen
 * every row.
 */
const VALUE_LENGTH_MAX = 24;

function truncate(value: string, max: number): string {
  return value.length > max ? `${value.slice(0, max - 1)}…` : value;
}

function rowsOf(
  { name, members, overrides, differsBetweenMembers }: Parameter,
  valueLengthMax: number,
  unseen: ReadonlySet<string>,
  memberCount = members.length,
): readonly (readonly string[])[] {
  const groups = Map.groupBy(members, (each) =>
    JSON.stringify({ ...each, member: unseen.has(each.member), role: "" }),
  );
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const membersLabel =
      group.length === memberCount && memberCount > 1 ? "all" : group.map(({ member }) => member).join(",");
    return [
      [
        name,
        membersLabel,
        truncate(first.desired ?? "-", valueLengthMax),
        first.desiredFrom ?? "",
        unseen.has(first.member) ? "unknown" : truncate(formatActiveValue(name, first), valueLengthMax),
        first.source?.replace("base-file", "postgresql.conf") ?? "",
        [
          formatState(first) || (differsBetweenMembers === true ? "differs" : ""),
          formatOverrideCount(overrides),
        ]
          .filter((part) => part !== "")
          .join("; "),
      ],
    ];
  });
}

function formatActiveValue(name: string, { desired, effective }: MemberParameter): string {
  if (effective !== "") return effective ?? "-";
  return name === RESTORE_COMMAND_PARAMETER && desired !== null ? "(guacamole runs it)" : "''";
}

function formatState({ pendingRestart, isDrifting }: MemberParameter): string {
  if (isDrifting) return "NOT as configured";
  return pendingRestart ? "pending restart" : "";
}

function formatOverrideCount({ count }: Parameter["overrides"]): string {
  return count === 0
    ? ""
    : `${count} ${count === 1 ? "role or database has its" : "roles or databases have their"} own value`;
}

const TAKES_EFFECT_TEXTS: Readonly<Record<Parameter["takesEffect"], string>> = {
  reload: "takes effect at once",
  "new-connections": "takes effect in new connections",
  restart: "takes effect after a restart",
  never: "cannot be set",
};

function renderDetails(parameter: Parameter, unseen: ReadonlySet<string>): string {
  const { name, description, allowed, takesEffect, needs, overrides, members } = parameter;
  const permissionText = needs === "nobody" ? "managed by guacamole" : `changing it needs the scope ${needs}`;
  if (members.every(({ member }) => unseen.has(member)))
    return renderLines([
      `${name}: no server can be asked for its value, or for its description`,
      `  without a configured value, each host's postgresql.conf applies, which 'guacamole config set' overrides; ${permissionText}`,
    ]);
  const { count, first } = overrides;
  const lines = [
    `${name}: ${description}`,
    `  ${allowed}; ${TAKES_EFFECT_TEXTS[takesEffect]}; ${permissionText}`,
    ...first.map(({ role, database, value }) => {
      const overrideTarget = [role && `role ${role}`, database && `database ${database}`]
        .filter(Boolean)
        .join(" in ");
      return `  ${overrideTarget || "every role"}: ${value}`;
    }),
    ...(count > first.length ? [`  and ${count - first.length} more`] : []),
  ];
  return renderLines(lines);
}

function renderNotices({
  parameters,
  notices,
  takenOut,
  rewritten = [],
  fileErrors,
  unseen,
  pendingRestart,
  restartWindow,
}: ParametersDocument): string {
  const notes = [
    ...notices,
    ...(parameters.some(({ differsBetweenMembers }) => differsBetweenMembers === true)
      ? ["Values differ between members. 'guacamole config set NAME=VALUE' gives all members one value."]
      : []),
    ...pendingRestart.map(
      ({ member, names, cancelHold }) =>
        `${member}: pending restart for ${explainPendingNames(names, cancelHold).join(", ")}`,
    ),
    ...(restartWindow === undefined || pendingRestart.length === 0 ? [] : [restartWindow.text]),
    ...takenOut.map(
      ({ member, names }) => `${member}: ALTER SYSTEM had set ${names.join(", ")}; this was reverted`,
    ),
    ...rewritten.map(
      ({ member, names }) => `${member}: ${names.join(", ")} was changed manually, and repaired`,
    ),
    ...fileErrors.map(({ member, file, line, error }) => `${member}: ${file}:${line}: ${error}`),
    ...unseen.map(({ member, why }) => `${member}: its PostgreSQL could not be queried (${why})`),
  ];
  return renderLines(notes);
}
