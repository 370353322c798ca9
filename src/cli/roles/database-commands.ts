import { Command } from "@commander-js/extra-typings";
import type {
  DatabaseDocument,
  DatabaseRequest,
  DatabasesDocument,
} from "../../api/roles/database-documents.ts";
import { mapValues } from "../../base/records.ts";
import { declaringCommand } from "../client/await-declared.ts";
import { namesToCheck } from "../client/check-names.ts";
import { YES_TO_UNKNOWN_NAMES } from "../client/confirm-consequences.ts";
import type { CliPorts } from "../client/ports.ts";
import { withoutControls } from "../client/render-table.ts";
import { checkedByServer } from "../client/typed-client.ts";
import {
  givenFields,
  mapNamesTo,
  parseCommaList,
  parseNameValuePairs,
  parseSetAndReset,
  wholeNumber,
} from "../client/typed-values.ts";
import { type CheckedNames, declaredCommands, TO_BE_DROPPED_SUMMARY } from "./declared-commands.ts";
import { grantCommand, grantPhrases } from "./grant-command.ts";

const DATABASE_PATH = "/v1/access/databases/:name";

/** Builds `guacamole database` with its subcommands. */
export function databaseCommand(ports: CliPorts) {
  const databases = declaredCommands(ports, {
    noun: "database",
    example: "sales",
    dropText:
      "Drops a database and everything in it, once: a restored or later database with that name is kept. It closes only the poolers' idle connections, and waits until nobody else is connected.",
    dropWarning: (name) => `This drops the database ${name} with everything in it.`,
    readAll: (client) => client.get("/v1/access/databases"),
    read: (client, name, waitMs) => client.get(DATABASE_PATH, { params: { name }, waitMs }),
    patch: (client, name, body: DatabaseRequest) => client.patch(DATABASE_PATH, { params: { name }, body }),
    forget: (client, name) => client.delete(DATABASE_PATH, { params: { name } }),
    itemsOf: (document) => document.databases,
    summaryOf,
    footerOf: renderOpenDatabases,
  });
  return new Command("database")
    .summary("create, change and drop databases, with extensions, schemas and privileges")
    .description(
      "Creates, changes and drops databases, and reverts manual changes to what you set here. Everything else stays as it is: attributes that you did not set, and databases that you created with SQL.",
    )
    .addCommand(databases.list, { isDefault: true })
    .addCommand(databases.show)
    .addCommand(
      setCommand().action((name, options) =>
        databases.change(namesToCheckOf(name, options), options, requestOf(options)),
      ),
    )
    .addCommand(grantCommand(databases.change))
    .addCommand(databases.drop)
    .addCommand(databases.forget);
}

/** Builds the subcommand `set` without its action, so that `requestOf` can use the types of its options. */
function setCommand() {
  return declaringCommand("set")
    .summary("create or change a database")
    .description(
      "Creates or changes a database. Only the given options change. A new database admits only its owner, and the roles that you grant privileges to. Extensions that PostgreSQL does not mark as trusted need a token with the admin scope.",
    )
    .argument("<database>", "the database's name")
    .option("--owner <role>", "the owner")
    .option("--encoding <name>", "used when the database is created")
    .option("--locale <name>", "used when the database is created")
    .option("--template <name>", "the template database, used when the database is created")
    .option("--connection-limit <count>", "maximum number of connections; -1: no limit", wholeNumber)
    .option("--set <name=value...>", "set a parameter for new sessions")
    .option("--reset <names>", "remove these parameters", parseCommaList)
    .option("--extension <names...>", "install these extensions; name:schema chooses the schema")
    .option("--without-extensions <names>", "drop these extensions", parseCommaList)
    .option("--schema <names...>", "create these schemas; name:owner sets the owner")
    .option("--without-schemas <names>", "drop these schemas, once they are empty", parseCommaList)
    .option(
      "--grant <role=privileges...>",
      "exactly these privileges (connect, create, temporary); the role public means everybody",
    )
    .option(...YES_TO_UNKNOWN_NAMES)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole database set sales --owner sales --extension hstore --schema reports:sales\n  guacamole database set sales --grant app=connect\n  guacamole database set sales --set 'search_path=reports, public'",
    );
}

type SetOptions = ReturnType<ReturnType<typeof setCommand>["opts"]>;
type Privilege = NonNullable<DatabaseRequest["privileges"]>[string][number];

/** Returns the names in the command that `checkNames` compares with the primary's, to catch typing errors. */
function namesToCheckOf(name: string, options: SetOptions): CheckedNames {
  const schemas = parseNameValuePairs(options.schema, ":", "");
  const owners = Object.values(schemas).filter((role) => role !== "");
  return [
    ["hint", "database", name],
    ...namesToCheck("need", "database", options.template),
    ...namesToCheck("need", "role", options.owner, owners, Object.keys(parseNameValuePairs(options.grant))),
    ...namesToCheck(
      "need",
      "available extension",
      Object.keys(parseNameValuePairs(options.extension, ":", "")),
    ),
    ...namesToCheck("tell", "extension", options.withoutExtensions),
    ...namesToCheck("hint", "schema", Object.keys(schemas)),
    ...namesToCheck("tell", "schema", options.withoutSchemas),
  ];
}

/**
 * Converts the options to a request. A new field of a database needs an option in this function, or an entry
 * in the `Exclude` list below. Otherwise the function does not compile.
 */
function requestOf(options: SetOptions): DatabaseRequest {
  const { owner, encoding, locale, template, connectionLimit } = options;
  return givenFields({
    owner,
    encoding,
    locale,
    template,
    connectionLimit,
    settings: parseSetAndReset(options.set, options.reset),
    extensions: {
      ...mapValues(parseNameValuePairs(options.extension, ":", ""), (schema) =>
        schema === "" ? {} : { schema },
      ),
      ...mapNamesTo(options.withoutExtensions, null),
    },
    schemas: {
      ...mapValues(parseNameValuePairs(options.schema, ":", ""), (role) =>
        role === "" ? {} : { owner: role },
      ),
      ...mapNamesTo(options.withoutSchemas, null),
    },
    privileges: mapValues(parseNameValuePairs(options.grant), (text) =>
      checkedByServer<Privilege[]>(parseCommaList(text)),
    ),
    // The excluded fields are set by other commands: `database drop`, `database grant`, `publication`,
    // `subscription` and `slot`.
  } satisfies Record<
    Exclude<
      keyof DatabaseRequest,
      "state" | "defaultPrivileges" | "publications" | "subscriptions" | "logicalSlots"
    >,
    unknown
  >);
}

function renderOpenDatabases({ open }: DatabasesDocument): string {
  if (open === null) return "It is not known which databases every role can enter.\n";
  return open === undefined || open.length === 0
    ? ""
    : `Every role can enter: ${withoutControls(open.join(", "))}\n`;
}

/** Formats the declaration of a database as one line. */
function summaryOf({ wish }: DatabaseDocument): string {
  const { state, settings = {}, extensions = {}, schemas = {}, privileges = {}, ...others } = wish;
  const { defaultPrivileges: _, publications = {}, subscriptions = {}, logicalSlots = {}, ...rest } = others;
  const logicalObjects = {
    publication: publications,
    subscription: subscriptions,
    "logical slot": logicalSlots,
  };
  if (state === TO_BE_DROPPED_SUMMARY) return TO_BE_DROPPED_SUMMARY;
  const phrases = [
    ...Object.entries(rest).map(([name, value]) => `${name} ${value}`),
    ...Object.entries(settings).map(([name, value]) => `${name}=${value}`),
    ...Object.entries(extensions).map(([name, each]) =>
      each === null ? `no extension ${name}` : `extension ${name}`,
    ),
    ...Object.entries(schemas).map(([name, each]) =>
      each === null ? `no schema ${name}` : `schema ${name}`,
    ),
    ...Object.entries(privileges).map(
      ([role, each]) => `${role}: ${each.length === 0 ? "nothing" : each.join(" ")}`,
    ),
    ...grantPhrases(wish),
    ...Object.entries(logicalObjects).flatMap(([noun, entries]) =>
      Object.entries(entries).map(([name, each]) =>
        each === null ? `no ${noun} ${name}` : `${noun} ${name}`,
      ),
    ),
  ];
  return withoutControls(phrases.join(", "));
}
