/**
 * The routes for a client that computes SCRAM verifiers itself. With them, setting the password that a role
 * already has changes nothing (`same-password.ts`).
 */
import { t } from "elysia";
import { isScramVerifier } from "../../base/scram.ts";
import { PASSWORD_PLACEHOLDERS, verifiersInUse } from "../../cluster/roles/password-placeholder.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import { invalidInput } from "../http/problem.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { isSameText } from "../http/text-signature.ts";
import { prepareDeclaredChange } from "./declare.ts";
import { describeDeclaration, itemOf } from "./declared-routes.ts";
import { ROLE_PARAM, RoleSchema } from "./role-documents.ts";
import { roleSpecsFromRequests } from "./role-requests.ts";
import { ROLES } from "./role-routes.ts";
import { isVerifierOfAny, presentVerifiers } from "./same-password.ts";

const SaltSchema = t.Object(
  {
    present: orNull(
      t.Object(
        { salt: t.String({ description: "In Base64" }), iterations: t.Integer() },
        {
          description:
            "Null: the role has no SCRAM verifier, that is not known, or it needs the scope `admin`",
        },
      ),
    ),
  },
  { title: "PasswordSalt" },
);

const verifierField = (description: string) => t.String({ maxLength: 1_000, description });
const EXAMPLE_VERIFIER = `SCRAM-SHA-256$4096:c2FsdHNhbHRzYWx0c2FsdA==$${"A".repeat(43)}=:${"A".repeat(43)}=`;

const PasswordRequestSchema = t.Object(
  {
    verifier: verifierField("The password's SCRAM-SHA-256 verifier with a new salt"),
    withPresentSalt: verifierField("The same password's verifier with the present salt and iterations"),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "PasswordRequest",
    examples: [{ verifier: EXAMPLE_VERIFIER, withPresentSalt: EXAMPLE_VERIFIER }],
  },
);

/** The number of roles that one request checks. Each password takes three slow hashes. */
const ROLES_CHECKED_MAX = 200;

const PlaceholderPasswordsSchema = t.Object(
  {
    roles: t.Array(t.String(), { description: "The roles on this page that have such a password" }),
    next: orNull(t.Integer({ description: "The `from` of the next page. Null: this is the last one" })),
  },
  { title: "PlaceholderPasswords" },
);

export const passwordRoutes = [
  read("GET /v1/access/placeholder-passwords", {
    // The answer tells how to log in as these roles, and some of them may be superusers.
    scope: "admin",
    group: "roles",
    summary: "List the managed roles whose password is a placeholder of the API",
    description: `The API refuses \`***\`, \`scram-sha-256\` and \`none\` as passwords, but a stored role can have one if it was once read and written back. A request checks ${ROLES_CHECKED_MAX} roles.`,
    query: { from: t.Optional(t.Integer({ minimum: 0, description: "`next` of the previous page" })) },
    answers: { 200: PlaceholderPasswordsSchema },
    async show({ ports, state, query: { from = 0 } }) {
      const now = toInstant(ports.clock.wallMs());
      const all = Object.entries(state.spec.declared?.roles ?? {});
      const end = from + ROLES_CHECKED_MAX;
      const found = new Set<string>();
      for (const [name, role] of all.slice(from, end))
        for (const verifier of verifiersInUse(role, now))
          if (await isVerifierOfAny(verifier, PASSWORD_PLACEHOLDERS)) found.add(name);
      return { roles: [...found], next: end < all.length ? end : null };
    },
  }),
  read("GET /v1/access/roles/:name/password", {
    scope: "access",
    group: "roles",
    summary: "Show the salt of a role's password",
    description: "PostgreSQL reveals the salt at each login attempt. The verifier is never shown.",
    params: ROLE_PARAM,
    answers: { 200: SaltSchema },
    async show(call) {
      const found = await presentVerifierOf(call);
      if (found === undefined) return { present: null };
      return { present: { salt: Buffer.from(found.salt).toString("base64"), iterations: found.iterations } };
    },
  }),
  specChange("PUT /v1/access/roles/:name/password", {
    scope: "access",
    group: "roles",
    summary: "Set a role's password by its verifier, and keep the present one if the password is the same",
    description:
      "A new verifier disconnects the role's pooled clients, even if the password is the same. The other routes keep the present verifier if they are sent the same password in plain text.",
    params: ROLE_PARAM,
    body: PasswordRequestSchema,
    answers: { 200: RoleSchema },
    item: (call) => itemOf(call, ROLES, call.params.name),
    repeatAs: ({ params }) => `role-password ${params.name}`,
    async change(call) {
      const { ports, caller, snapshot, state, params, body } = call;
      if (![body.verifier, body.withPresentSalt].every(isScramVerifier))
        throw invalidInput("Both fields must be SCRAM-SHA-256 verifiers. Nothing was changed.");
      const present = (await presentVerifierOf(call))?.verifier ?? "";
      const saltOf = (each: string) => each.slice(0, each.lastIndexOf("$"));
      // The new salt is used only if the password is known to differ. If the present verifier is unknown, the
      // verifier with the present salt is correct for both the same password and another one.
      const isOtherPassword =
        saltOf(present) === saltOf(body.withPresentSalt) && !isSameText(present, body.withPresentSalt);
      const password = isOtherPassword ? body.verifier : body.withPresentSalt;
      const roles = await roleSpecsFromRequests(ports, caller, state, { [params.name]: { password } }, false);
      return prepareDeclaredChange(ports, snapshot, { roles });
    },
    show: (call) => describeDeclaration(call, ROLES, call.params.name),
  }),
];

async function presentVerifierOf({
  ports,
  snapshot,
  caller,
  params: { name },
}: ClusterCall<typeof ROLE_PARAM>) {
  return (await presentVerifiers(ports, snapshot, caller, [name])).get(name);
}
