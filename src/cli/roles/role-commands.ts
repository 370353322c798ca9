import { Command, Option } from "@commander-js/extra-typings";
import type { RoleDocument, RoleRequest } from "../../api/roles/role-documents.ts";
import { SCRAM_ITERATIONS, SCRAM_SALT_BYTES, scramVerifier } from "../../base/scram.ts";
import { declaringCommand } from "../client/await-declared.ts";
import { namesToCheck } from "../client/check-names.ts";
import { YES_TO_UNKNOWN_NAMES } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readPipedLine } from "../client/read-text.ts";
import { withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import {
  givenFields,
  mapNamesTo,
  parseCommaList,
  parseSetAndReset,
  wholeNumber,
} from "../client/typed-values.ts";
import { disconnectCommand } from "../pooler/connection-commands.ts";
import {
  type CheckedNames,
  declaredCommands,
  type SendCustomChange,
  TO_BE_DROPPED_SUMMARY,
} from "./declared-commands.ts";
import { roleCertificateCommand, warnOfValidCertificates } from "./role-certificate-command.ts";
import { overlapCommand, renderLogins, requireNoPlaceholder, rotateCommand } from "./rotation-commands.ts";

const ROLE_PATH = "/v1/access/roles/:name";

/** Builds `guacamole role` with its subcommands. */
export function roleCommand(ports: CliPorts) {
  const roles = declaredCommands(ports, {
    noun: "role",
    example: "app",
    dropText:
      "Drops a role, once: a restored or later role with that name is kept, unless the spec lists it as absent. The role is locked first. If it owns objects or has privileges, it stays locked and is not dropped: the output says what to do. Its open sessions continue until 'guacamole role disconnect' ends them.",
    dropWarning: (name) =>
      `This drops the role ${name}: nobody can log in with it afterwards. Its open sessions continue until 'guacamole role disconnect' ends them.`,
    readAll: (client) => client.get("/v1/access/roles"),
    read: (client, name, waitMs) => client.get(ROLE_PATH, { params: { name }, waitMs }),
    patch: (client, name, body: RoleRequest) => client.patch(ROLE_PATH, { params: { name }, body }),
    forget: (client, name) => client.delete(ROLE_PATH, { params: { name } }),
    itemsOf: (document) => document.roles,
    summaryOf,
    detailsOf: (role) => (role.logins === undefined ? "" : renderLogins(role)),
    afterForget: (client, name) => warnOfValidCertificates(ports, client, name),
  });
  return new Command("role")
    .summary("create, change and drop PostgreSQL roles, and set passwords")
    .description(
      "Creates, changes and drops roles, and reverts manual changes to what you set here. Everything else stays as it is: attributes that you did not set, and roles that you created with SQL.",
    )
    .addCommand(roles.list, { isDefault: true })
    .addCommand(roles.show)
    .addCommand(
      setCommand().action((name, options) =>
        roles.change(namesToCheckOf(name, options), options, requestOf(options)),
      ),
    )
    .addCommand(passwordCommand(ports, roles.changeBy))
    .addCommand(rotateCommand(ports))
    .addCommand(overlapCommand(ports))
    .addCommand(roleCertificateCommand(ports))
    .addCommand(disconnectCommand(ports))
    .addCommand(roles.drop)
    .addCommand(roles.forget);
}

/** Builds the subcommand `set` without its action, so that `requestOf` can use the types of its options. */
function setCommand() {
  return declaringCommand("set")
    .summary("create or change a role")
    .description(
      "Creates or changes a role. Only the given options change. superuser, createrole, replication, bypassrls, and memberships that give such privileges need a token with the admin scope.",
    )
    .argument("<role>", "the role's name")
    .option("--login", "can log in")
    .option("--no-login", "cannot log in")
    .option("--superuser", "superuser: bypasses all checks")
    .option("--no-superuser", "no superuser")
    .option("--createdb", "can create databases")
    .option("--no-createdb", "cannot create databases")
    .option("--createrole", "can create roles")
    .option("--no-createrole", "cannot create roles")
    .option("--replication", "can replicate and make base backups")
    .option("--no-replication", "cannot replicate")
    .option("--bypassrls", "bypasses row security")
    .option("--no-bypassrls", "row security applies")
    .option("--inherit", "has the privileges of its groups without SET ROLE")
    .option("--no-inherit", "needs SET ROLE for the privileges of its groups")
    .option("--connection-limit <count>", "maximum number of connections; -1: no limit", wholeNumber)
    .option("--valid-until <time>", "expiry of the password (ISO 8601 with a zone), or 'forever'")
    .option("--member-of <roles>", "member of these roles: readers,writers", parseCommaList)
    .option("--admin-of <roles>", "member of these roles, and can add others", parseCommaList)
    .option("--not-member-of <roles>", "member of none of these roles", parseCommaList)
    .option("--set <name=value...>", "set a parameter for new sessions")
    .option("--reset <names>", "remove these parameters", parseCommaList)
    .addOption(new Option("--in-database <database>", "apply --set and --reset only in this database"))
    .option(...YES_TO_UNKNOWN_NAMES)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole role set sales_read\n  guacamole role set app --login --member-of sales_read --connection-limit 50\n  guacamole role set app --set statement_timeout=30s --set 'search_path=app, public'\n  guacamole role set contractor --valid-until 2027-01-31T18:00:00+01:00",
    );
}

function passwordCommand(ports: CliPorts, changeBy: SendCustomChange<RoleDocument>) {
  return declaringCommand("password")
    .summary("set a role's password")
    .description(
      "Asks for a password and sends only its SCRAM-SHA-256 verifier. The password itself never leaves this process. If the role already has this password, its verifier is kept.",
    )
    .argument("<role>", "the role's name")
    .option("--stdin", "read the password from the first line of standard input")
    .option("--none", "remove the password: logins with a password fail")
    .option(...YES_TO_UNKNOWN_NAMES)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole role password app\n  pass show app | guacamole role password app --stdin\n  guacamole role password app --none",
    )
    .action(async (name, options) => {
      const password = options.none === true ? null : await readPassword(ports, options.stdin === true);
      const send = (client: Client) => sendPassword(client, name, password);
      const doneVerb = `${password === null ? "Removed" : "Set"} the password of`;
      await changeBy([["change", "role", name]], options, send, doneVerb);
    });
}

type SetOptions = ReturnType<ReturnType<typeof setCommand>["opts"]>;

/** Returns the names in the command that `checkNames` compares with the primary's, to catch typing errors. */
function namesToCheckOf(name: string, options: SetOptions): CheckedNames {
  return [
    ["hint", "role", name],
    ...namesToCheck("need", "role", options.memberOf, options.adminOf),
    ...namesToCheck("tell", "role", options.notMemberOf),
    ...namesToCheck("need", "database", options.inDatabase),
  ];
}

/**
 * Converts the options to a request. A new field of a role needs an option in this function, or an entry in
 * the `Exclude` list below. Otherwise the function does not compile.
 */
function requestOf(options: SetOptions): RoleRequest {
  const { login, superuser, createdb, createrole, replication, bypassrls, inherit } = options;
  const requestedSettings = parseSetAndReset(options.set, options.reset);
  const { connectionLimit, validUntil, inDatabase } = options;
  return givenFields({
    login,
    superuser,
    createdb,
    createrole,
    replication,
    bypassrls,
    inherit,
    connectionLimit,
    validUntil: validUntil === "forever" ? null : validUntil,
    memberOf: {
      ...mapNamesTo(options.memberOf, "member" as const),
      ...mapNamesTo(options.adminOf, "admin" as const),
      ...mapNamesTo(options.notMemberOf, "none" as const),
    },
    settings: inDatabase === undefined ? requestedSettings : {},
    databaseSettings:
      inDatabase === undefined || Object.keys(requestedSettings).length === 0
        ? {}
        : { [inDatabase]: requestedSettings },
  } satisfies Record<Exclude<keyof RoleRequest, "state" | "isOnce" | "password" | "rotation">, unknown>);
}

async function readPassword(ports: CliPorts, isStdin: boolean): Promise<string> {
  const typed = isStdin ? await readPipedLine() : await ports.readNewSecret("Password: ");
  if (typed === null || typed === "")
    throw new CliError(EXIT.usage, "the password is empty; '--none' removes it");
  return requireNoPlaceholder(typed);
}

/**
 * Sends only verifiers of the password, in such a way that the role keeps its verifier if the password is
 * unchanged. A new verifier has PostgreSQL's default number of iterations, which a server with another
 * `scram_iterations` accepts too.
 */
async function sendPassword(client: Client, name: string, password: string | null): Promise<RoleDocument> {
  const params = { name };
  if (password === null) return client.patch(ROLE_PATH, { params, body: { password } });
  const verifier = await scramVerifier(password, crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES)));
  const { present } = await client.get(`${ROLE_PATH}/password`, { params });
  if (present === null || present.iterations < SCRAM_ITERATIONS)
    return client.patch(ROLE_PATH, { params, body: { password: verifier } });
  const withPresentSalt = await scramVerifier(
    password,
    Buffer.from(present.salt, "base64"),
    present.iterations,
  );
  return client.put(`${ROLE_PATH}/password`, { params, body: { verifier, withPresentSalt } });
}

/** Formats the declaration of a role as one line. */
function summaryOf({ wish, logins }: RoleDocument): string {
  const { state, memberOf = {}, settings = {}, databaseSettings = {}, rotation: _, ...rest } = wish;
  if (state === TO_BE_DROPPED_SUMMARY) return TO_BE_DROPPED_SUMMARY;
  const attributePhrases = Object.entries(rest).map(([name, value]) =>
    typeof value === "boolean" ? (value ? name : `no ${name}`) : `${name} ${value ?? "forever"}`,
  );
  const memberships = Object.entries(memberOf).map(([name, membership]) =>
    membership === "none" ? `not in ${name}` : membership === "admin" ? `admin of ${name}` : `in ${name}`,
  );
  const settingPhrases = [
    ...Object.entries(settings).map(([name, value]) => `${name}=${value}`),
    ...Object.entries(databaseSettings).flatMap(([database, values]) =>
      Object.entries(values).map(([name, value]) => `${name}=${value} in ${database}`),
    ),
  ];
  const loginPhrases =
    logins?.previous.state === "overlapping"
      ? [`logins ${logins.newest} and, until ${logins.previous.until}, ${logins.previous.login}`]
      : logins === undefined
        ? []
        : [`login ${logins.newest}`];
  return withoutControls(
    [...attributePhrases, ...memberships, ...settingPhrases, ...loginPhrases].join(", "),
  );
}
