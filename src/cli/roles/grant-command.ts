/** The command `guacamole database grant`, which sets privileges on present and future objects. */

import { Option } from "@commander-js/extra-typings";
import type { DatabaseRequest } from "../../api/roles/database-documents.ts";
import {
  CREATABLE_KINDS,
  type CreatableKind,
  EVERY_OBJECT,
  OBJECT_KINDS,
  type ObjectKind,
  type ObjectPrivilege,
} from "../../cluster/roles/grants.ts";
import { namesToCheck as namesOf } from "../client/check-names.ts";
import { clientCommand } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { checkedByServer } from "../client/typed-client.ts";
import { CHANGE_IS_COMMITTED, withWaitOptions } from "../client/wait.ts";
import type { SendChange } from "./declared-commands.ts";

export function grantCommand(change: SendChange<DatabaseRequest>) {
  const command = clientCommand("grant")
    .summary("set a role's privileges on a schema, or its tables, columns, sequences, functions and types")
    .description(
      "Grants a role exactly these privileges, and revokes its other privileges on the same objects. Without --named, this covers all such objects in the schema, including those created later (within a minute; immediately with --made-by). What the role was given with --named stays, except that 'none' revokes that too. The role also needs usage on the schema. A named role gets connect on the database too, unless 'database set --grant' has set its privileges there.",
    )
    .argument("<database>", "name of the database")
    .argument("<privileges>", "privileges: select,insert, or 'none'")
    .addOption(
      new Option(
        "--on <kind>",
        "kind of object (views count as tables, procedures as functions, domains as types)",
      )
        .choices([...OBJECT_KINDS, "schema"] as const)
        .makeOptionMandatory(),
    )
    .requiredOption("--to <role>", "the role; public means everybody")
    .option("--in <schema>", "the schema; optional with --made-by, then in all schemas")
    .option(
      "--named <objects...>",
      "only these objects; functions with their types, columns with their table: 'total(integer, text)' 'people(name)'",
    )
    .option("--made-by <role>", "for objects that this role creates from now on (default privileges)")
    .option("--yes", "do not ask on a terminal about an unknown database, schema or role");
  return withWaitOptions(command, "the primary has the change", CHANGE_IS_COMMITTED)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole database grant sales usage --on schema --in shop --to app\n  guacamole database grant sales select,insert --on tables --in shop --to app\n  guacamole database grant sales select --on tables --in shop --named orders lines --to reports\n  guacamole database grant sales select --on tables --in shop --made-by owner --to reports\n  guacamole database grant sales none --on functions --made-by owner --to public\n  guacamole database grant sales select --on columns --in shop --named 'people(name)' --to support\n\ntables: select insert update delete truncate references trigger maintain (from PostgreSQL 17 on)\ncolumns: select insert update references (in addition to the privileges on the table)\nsequences: usage select update    functions: execute    types: usage    schema: usage create",
    )
    .action((name, privileges, options) => {
      const otherNames = [
        ...namesOf("change", "schema", options.in),
        ...namesOf("need", "role", options.to, options.madeBy),
      ];
      return change([["change", "database", name], ...otherNames], options, requestOf(privileges, options));
    });
}

interface GrantOptions {
  readonly on: ObjectKind | "schema";
  readonly to: string;
  readonly in?: string | undefined;
  readonly named?: readonly string[] | undefined;
  readonly madeBy?: string | undefined;
}

function requestOf(privileges: string, { on, to, in: schema, named, madeBy }: GrantOptions): DatabaseRequest {
  if (madeBy !== undefined && named !== undefined)
    throw new CliError(
      EXIT.usage,
      "--named is for existing objects, --made-by for future ones: use one of them",
    );
  const names = privileges === "none" ? [] : privileges.split(",").filter((each) => each !== "");
  const grants: Record<string, ObjectPrivilege[]> = { [to]: checkedByServer(names) };
  if (madeBy !== undefined) {
    if (!hasDefaultPrivileges(on))
      throw new CliError(EXIT.usage, `--made-by works only for ${CREATABLE_KINDS.join(", ")}`);
    const defaultPrivileges = { [madeBy]: { [on]: grants } };
    return schema === undefined ? { defaultPrivileges } : { schemas: { [schema]: { defaultPrivileges } } };
  }
  if (schema === undefined) throw new CliError(EXIT.usage, "name the schema with --in");
  if (on === "schema") {
    if (named !== undefined)
      throw new CliError(EXIT.usage, "--named does not apply to a schema: name the schema with --in");
    return { schemas: { [schema]: { privileges: { [to]: checkedByServer(names) } } } };
  }
  const objects = Object.fromEntries((named ?? [EVERY_OBJECT]).map((each) => [each, grants]));
  return { schemas: { [schema]: { [on]: objects } } };
}

function hasDefaultPrivileges(kind: string): kind is CreatableKind {
  return (CREATABLE_KINDS as readonly string[]).includes(kind);
}

/** Formats the declared privileges in a database, with one phrase for each object and role. */
export function grantPhrases({ schemas = {}, defaultPrivileges = {} }: DatabaseRequest): readonly string[] {
  const inSchemas = Object.entries(schemas).flatMap(([schema, schemaSpec]) => [
    ...rolePhrases(`schema ${schema}`, schemaSpec?.privileges ?? {}),
    ...OBJECT_KINDS.flatMap((kind) =>
      Object.entries(schemaSpec?.[kind] ?? {}).flatMap(([name, grants]) =>
        rolePhrases(`${kind} ${schema}.${name}`, grants),
      ),
    ),
    ...defaultPrivilegePhrases(` in ${schema}`, schemaSpec?.defaultPrivileges ?? {}),
  ]);
  return [...inSchemas, ...defaultPrivilegePhrases("", defaultPrivileges)];
}

function defaultPrivilegePhrases(
  where: string,
  defaults: NonNullable<DatabaseRequest["defaultPrivileges"]>,
): readonly string[] {
  return Object.entries(defaults).flatMap(([creator, grants]) =>
    CREATABLE_KINDS.flatMap((kind) =>
      rolePhrases(`${kind} that ${creator} creates${where}`, grants[kind] ?? {}),
    ),
  );
}

function rolePhrases(what: string, grants: Readonly<Record<string, readonly string[]>>): readonly string[] {
  return Object.entries(grants).map(
    ([role, each]) => `${what}: ${role} ${each.length === 0 ? "nothing" : each.join(" ")}`,
  );
}
