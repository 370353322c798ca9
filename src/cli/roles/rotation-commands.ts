/**
 * The commands `guacamole role rotate` and `guacamole role overlap`. They give a role a new password while
 * the old one keeps working for some time.
 */

import type { RoleDocument } from "../../api/roles/role-documents.ts";
import { SCRAM_SALT_BYTES, scramVerifier } from "../../base/scram.ts";
import { isPasswordPlaceholder } from "../../cluster/roles/password-placeholder.ts";
import { awaitDeclarationApplied, DECLARED_WAIT_MS_MAX } from "../client/await-declared.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { YES_TO_POOLER_LOCKOUT } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readPipedLine } from "../client/read-text.ts";
import { renderLines, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { CHANGE_IS_COMMITTED, waitUntil, withWaitOptions } from "../client/wait.ts";

const ROLE_PATH = "/v1/access/roles/:name";
const ROTATION_PATH = `${ROLE_PATH}/rotation` as const;

/**
 * The size of a generated password. Its 192 random bits become 32 characters that need no quoting anywhere.
 */
const PASSWORD_BYTES = 24;

/** The printed result of a rotation. The password is stored nowhere, so it cannot be read again. */
interface RotationResult {
  readonly role: string;
  readonly login: string;
  /** Null if the user supplied the password. */
  readonly password: string | null;
  readonly previous: { readonly login: string; readonly until: string; readonly state: string } | null;
  readonly notices: readonly string[];
}

export function rotateCommand(ports: CliPorts) {
  const command = clientCommand("rotate")
    .summary("rotate a password while the old one keeps working")
    .description(
      "Rotates a password while applications keep running. It prints a new login (app_a and app_b alternate for the role app) and its password, once. Give both to the applications; the old login and password work until the overlap ends. Objects that the new login creates belong to the role. The role's lock and expiry hold for both logins. Open sessions continue when the overlap ends, but a pooler then disconnects clients of the old login. Only the SCRAM-SHA-256 verifier is sent.",
    )
    .argument("<role>", "name of the role")
    .option(
      "--overlap <duration>",
      "how long the old password keeps working: 0s, 30m, 24h, 7d (default: 24h)",
      parseSeconds,
    )
    .option("--stdin", "read the new password from the first line of standard input")
    .option(
      "--again",
      "create the new password again, because it was lost; the old one works until the overlap ends, which --overlap can shorten",
    );
  return withWaitOptions(command, "the primary has the change", CHANGE_IS_COMMITTED)
    .option(...YES_TO_POOLER_LOCKOUT)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole role rotate app --overlap 24h\n  guacamole role rotate app --overlap 0s        (the old password was stolen: it stops working at once)\n  pass show app/next | guacamole role rotate app --stdin\n\nIn rules of pg_hba.conf, write +app instead of app: both logins are members of app.",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const password = options.stdin === true ? await readPipedPassword() : newPassword();
      const verifier = await scramVerifier(
        password,
        crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES)),
      );
      const params = { name };
      const answer = await client.post(ROTATION_PATH, {
        params,
        body: { password: verifier, overlapSeconds: options.overlap, replacesNewest: options.again },
      });
      const result: RotationResult = {
        role: name,
        login: answer.login,
        password: options.stdin === true ? null : password,
        previous: answer.role.logins?.previous ?? null,
        notices: answer.notices,
      };
      // The change is committed, and the password is stored nowhere. So it is printed before the wait, which
      // may fail.
      printResult(ports, options.output, result, renderRotated);
      if (!options.wait) return;
      await awaitDeclarationApplied(ports, "role", () => client.get(ROLE_PATH, { params }));
      await awaitPoolerAdmission(ports, client, name);
    });
}

/**
 * Waits until the poolers admit the new login of an admitted role. The primary records an admission only once
 * the login exists, which takes some seconds more.
 */
async function awaitPoolerAdmission(ports: CliPorts, client: Client, name: string): Promise<void> {
  const isPending = () =>
    client.get("/v1/pooler/roles/:name", { params: { name } }).then(
      ({ admit, state }) => admit && state === "pending",
      // The rotation has succeeded, so a failure of this request must not fail the command.
      (error: unknown) => (error instanceof CliError ? false : Promise.reject(error)),
    );
  if (await waitUntil(ports, DECLARED_WAIT_MS_MAX, isPending, (pending) => !pending))
    ports.terminal.err("The poolers still refuse the new login. The primary goes on trying to admit it.\n");
}

export function overlapCommand(ports: CliPorts) {
  const command = clientCommand("overlap")
    .summary("show or change how long the old password works")
    .description("Shows how long the old password works, or changes that.")
    .argument("<role>", "name of a role whose password was rotated")
    .option("--for <duration>", "the remaining time, from now: 30m, 24h, 7d", parseSeconds)
    .option("--end", "end it now: the old login is locked")
    .option("--forget", "end the rotation of a locked role; its two logins stay locked");
  return withWaitOptions(command, "the primary has the change", CHANGE_IS_COMMITTED)
    .option(...YES_TO_POOLER_LOCKOUT)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole role overlap app\n  guacamole role overlap app --for 12h\n  guacamole role overlap app --end",
    )
    .action(async (name, options) => {
      const givenOptions = [options.for !== undefined, options.end === true, options.forget === true];
      if (givenOptions.filter((each) => each).length > 1)
        throw new CliError(EXIT.usage, "--for, --end and --forget cannot be combined");
      const client = await openClient(ports, options);
      const params = { name };
      const overlapSeconds = options.end === true ? 0 : options.for;
      if (options.forget === true) await client.delete(ROTATION_PATH, { params });
      else if (overlapSeconds !== undefined)
        await client.patch(ROTATION_PATH, { params, body: { overlapSeconds } });
      const shouldWait = options.wait && givenOptions.includes(true);
      const read = () => client.get(ROLE_PATH, { params });
      const role = shouldWait ? await awaitDeclarationApplied(ports, "role", read) : await read();
      printResult(ports, options.output, role, renderLogins);
    });
}

function renderRotated({ role, login, password, previous, notices }: RotationResult): string {
  const lines = [
    `  role      ${role}`,
    `  login     ${login}`,
    ...(password === null ? [] : [`  password  ${password}`, "            keep it: it is shown only now"]),
    ...(previous === null ? [] : [`  before    ${formatPreviousLogin(previous)}`]),
    ...notices.map((notice) => `  note      ${notice}`),
  ];
  return renderLines(lines);
}

/** Renders the newest and the previous login of a role, or a sentence that its password is not rotated. */
export function renderLogins({ name, logins }: RoleDocument): string {
  if (logins === undefined) return withoutControls(`The password of ${name} is not rotated.`).concat("\n");
  const lines = [`newest login: ${logins.newest}`, `previous login: ${formatPreviousLogin(logins.previous)}`];
  return renderLines(lines);
}

function formatPreviousLogin({ login, until, state }: NonNullable<RotationResult["previous"]>): string {
  return state === "ended" ? `${login}, ended ${until}` : `${login}, valid until ${until}`;
}

async function readPipedPassword(): Promise<string> {
  const typed = await readPipedLine();
  if (typed === "") throw new CliError(EXIT.usage, "the password is empty");
  return requireNoPlaceholder(typed);
}

/** Refuses a placeholder as a password. The member cannot do that, because it gets only the verifier. */
export function requireNoPlaceholder(password: string): string {
  if (!isPasswordPlaceholder(password)) return password;
  throw new CliError(
    EXIT.usage,
    `'${password}' is what guacamole shows in place of a password, so it cannot be one. Nothing was changed.`,
    "Choose another password. 'guacamole role password ROLE --none' removes a password.",
  );
}

function newPassword(): string {
  return crypto.getRandomValues(new Uint8Array(PASSWORD_BYTES)).toBase64({ alphabet: "base64url" });
}
