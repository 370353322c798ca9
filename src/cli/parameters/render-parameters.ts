import type { ParametersDocument } from "../../api/parameters/parameter-documents.ts";
import { USED_BY_GUACAMOLE } from "../../cluster/parameters/parameter-rules.ts";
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
}

/**
 * Renders a table with one row for each parameter, or several rows if the members differ. Notices and
 * problems follow below the table.
 */
export function renderParameters(document: ParametersDocument, options: RenderOptions): string {
  const { isDetailed, none } = options;
  const table =
    document.parameters.length === 0
      ? (none ?? "Every parameter has PostgreSQL's default.\n")
      : renderRows(document.parameters, options);
  const details = isDetailed ? document.parameters.map(describe) : [];
  const altered = options.withAlterSystem === true ? renderAltered(document) : "";
  return [table, ...details, altered, notesOf(document)].filter((part) => part !== "").join("\n");
}

function renderRows(parameters: readonly Parameter[], { isDetailed, widthMax }: RenderOptions): string {
  const render = (valueMax: number) =>
    renderTable(
      ["parameter", "members", "configured", "for", "active", "source", ""],
      parameters.flatMap((parameter) => rowsOf(parameter, valueMax)),
    );
  const whole = render(Number.POSITIVE_INFINITY);
  if (isDetailed || widthOf(whole) <= (widthMax ?? FILE_WIDTH_MAX)) return whole;
  const short = render(VALUE_MAX);
  if (short === whole) return whole;
  if (widthMax === null) return `${short}\n${parameters.flatMap(longValuesOf).join("")}`;
  return `${short}\nLong values are cut: 'guacamole config show NAME' shows one in full.\n`;
}

/** The maximum table width for output that goes to a file or a pager. */
const FILE_WIDTH_MAX = 160;

function longValuesOf({ name, members }: Parameter): readonly string[] {
  const values = members.flatMap(({ member, desired, effective }) => [
    { member, kind: "active", value: effective ?? "" },
    { member, kind: "configured", value: desired === effective ? "" : (desired ?? "") },
  ]);
  const long = values.filter(({ value }) => value.length > VALUE_MAX);
  return [...Map.groupBy(long, ({ kind, value }) => `${kind}: ${value}`)].map(
    ([value, where]) =>
      `${withoutControls(`${name} on ${where.map(({ member }) => member).join(",")}, ${value}`)}\n`,
  );
}

function renderAltered({ alterSystem = [] }: ParametersDocument): string {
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
const VALUE_MAX = 24;

function cut(value: string, max: number): string {
  return value.length > max ? `${value.slice(0, max - 1)}…` : value;
}

function rowsOf({ name, members, overrides }: Parameter, valueMax: number): readonly (readonly string[])[] {
  const groups = Map.groupBy(members, (each) => JSON.stringify({ ...each, member: "", role: "" }));
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const who =
      group.length === members.length && groups.size === 1 && members.length > 1
        ? "all"
        : group.map(({ member }) => member).join(",");
    return [
      [
        name,
        who,
        cut(first.desired ?? "-", valueMax),
        first.desiredFrom ?? "",
        cut(activeOf(name, first), valueMax),
        first.source?.replace("base-file", "postgresql.conf") ?? "",
        [stateOf(first), exceptionsOf(overrides)].filter((part) => part !== "").join("; "),
      ],
    ];
  });
}

function activeOf(name: string, { desired, effective }: MemberParameter): string {
  if (effective !== "") return effective ?? "-";
  return name === USED_BY_GUACAMOLE && desired !== null ? "(guacamole runs it)" : "''";
}

function stateOf({ pendingRestart, isDrifting }: MemberParameter): string {
  if (isDrifting) return "NOT as configured";
  return pendingRestart ? "pending restart" : "";
}

function exceptionsOf({ count }: Parameter["overrides"]): string {
  return count === 0
    ? ""
    : `${count} ${count === 1 ? "role or database has its" : "roles or databases have their"} own value`;
}

const WHEN: Readonly<Record<Parameter["takesEffect"], string>> = {
  reload: "takes effect at once",
  "new-connections": "takes effect in new connections",
  restart: "takes effect after a restart",
  never: "cannot be set",
};

function describe({ name, description, allowed, takesEffect, needs, overrides }: Parameter): string {
  const who = needs === "nobody" ? "managed by guacamole" : `changing it needs the scope ${needs}`;
  const { count, first } = overrides;
  const lines = [
    `${name}: ${description}`,
    `  ${allowed}; ${WHEN[takesEffect]}; ${who}`,
    ...first.map(({ role, database, value }) => {
      const whose = [role && `role ${role}`, database && `database ${database}`].filter(Boolean).join(" in ");
      return `  ${whose || "every role"}: ${value}`;
    }),
    ...(count > first.length ? [`  and ${count - first.length} more`] : []),
  ];
  return renderLines(lines);
}

function notesOf({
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
    ...pendingRestart.map(({ member, names }) => `${member}: pending restart for ${names.join(", ")}`),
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
