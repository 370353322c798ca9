/** The routes of declared roles. `declared-routes.ts` builds them from the description in this file. */
import type { LoginPair, RoleSpec } from "../../cluster/roles/declared.ts";
import { loginName, previousLoginState } from "../../cluster/roles/login-pair.ts";
import { HAS_NO_PASSWORD, HAS_PASSWORD } from "../../cluster/roles/password-placeholder.ts";
import { type DeclaredKind, type DescribeContext, declaredRoutes } from "./declared-routes.ts";
import type { DeclarationState } from "./declared-state.ts";
import { describeRoleSpec } from "./describe-declared.ts";
import {
  type RoleDocument,
  RoleRequestSchema,
  RoleSchema,
  RolesRequestSchema,
  RolesSchema,
} from "./role-documents.ts";
import { roleSpecsFromRequests } from "./role-requests.ts";

const SCHEMAS = {
  request: RoleRequestSchema,
  manyRequest: RolesRequestSchema,
  one: RoleSchema,
  many: RolesSchema,
};

export const ROLES: DeclaredKind<"roles", typeof SCHEMAS> = {
  noun: "role",
  key: "roles",
  example: "app",
  schemas: SCHEMAS,
  texts: {
    list: [
      "List the managed roles, and whether the primary has applied their settings",
      "Roles that are not managed are not shown, and never changed. Passwords are never shown, only whether there is one.",
    ],
    patchMany: [
      "Change several managed roles at once",
      "The fields that are sent replace their previous values, and maps are merged entry by entry. Null stops managing a role.",
    ],
    putMany: [
      "Manage exactly these roles",
      "Roles that are missing from the request are no longer managed, and stay as they are on the server. A role whose password is rotated stays managed.",
    ],
    show: [
      "Show a managed role, and whether the primary has applied its settings",
      "A dropped role still answers 200, with `wish.state: absent`, and with `state: in-force` once it is gone. It answers 404 after a `DELETE` without `drop`.",
    ],
    put: [
      "Manage a role, replacing its settings in the spec",
      "The role is created if it is missing. Attributes that are not in the spec stay as they are on the server, the password too. So leaving out a membership does not revoke it: send it as `none` in `memberOf`.",
    ],
    patch: [
      "Change a managed role",
      "A role that does not exist is created, so check the name. The fields that are sent replace their previous values, and maps are merged entry by entry. Attributes that give a role the rights of a superuser need the scope `admin`.",
    ],
    delete: [
      "Stop managing a role, or drop it",
      "Without `drop` the role stays as it is on the server. A role that owns objects is locked but not dropped: its `reason` says what to do. With `drop`, 200 means that the drop is recorded. Poll the role until `state` is `in-force`, and only then send `DELETE` without `drop` to remove it from the spec: any earlier, that cancels the drop.",
    ],
  },
  dropDescription:
    "The text `true` drops the role. Unlike `state: absent`, this spares a later role of the same name",
  specsOf: roleSpecsFromRequests,
  describe: describeRole,
};

export const roleRoutes = declaredRoutes(ROLES);

function describeRole(
  name: string,
  role: RoleSpec,
  state: DeclarationState,
  { hides, now }: DescribeContext,
): RoleDocument {
  const { logins, isAbsent, isOnce, password } = role;
  const { password: _, ...fields } = describeRoleSpec(role, hides);
  return {
    name,
    ...state,
    generation: role.since,
    wish: {
      state: "present",
      ...fields,
      ...(isOnce && { isOnce }),
      ...(password === undefined ? {} : { password: password === null ? HAS_NO_PASSWORD : HAS_PASSWORD }),
    },
    ...(isOnce && { isOnce }),
    ...(logins === undefined || isAbsent === true ? {} : { logins: describeLogins(name, logins, now) }),
  };
}

function describeLogins(role: string, logins: LoginPair, now: string): NonNullable<RoleDocument["logins"]> {
  const { newest, previous } = logins;
  return {
    newest: loginName(role, newest),
    previous: {
      login: loginName(role, previous.login),
      until: previous.until,
      state: previousLoginState(logins, now),
    },
  };
}
