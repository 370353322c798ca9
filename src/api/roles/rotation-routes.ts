import { Elysia, t } from "elysia";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { type RoleSpec, roleSpecOf } from "../../cluster/roles/declared.ts";
import {
  endingAt,
  loginName,
  OVERLAP_SECONDS_DEFAULT,
  replacedNewest,
  rotated,
} from "../../cluster/roles/login-pair.ts";
import { type Caller, mayDo } from "../http/access.ts";
import type { RequestedChange } from "../http/change-spec.ts";
import { type ClusterSnapshot, readSnapshot } from "../http/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { declare } from "./declare.ts";
import { describeOne, notDeclared } from "./declared-routes.ts";
import { OverlapRequestSchema, RoleSchema, RotatedSchema, RotationRequestSchema } from "./role-documents.ts";
import { requireRole, verifierOf } from "./role-requests.ts";
import { ROLES } from "./role-routes.ts";

const PATH = "/v1/access/roles/:name/rotation";
const roleName = t.Object({ name: t.String({ minLength: 1, maxLength: 200, examples: ["app"] }) });

/**
 * Password rotation: two logins of a role take turns, so that the old password keeps working for a while
 * (`roadmap/0013-login-pairs.md`).
 */
export function rotationRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .post(
      PATH,
      async ({ params: { name }, body, request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: `rotate ${name}` };
        await changeRole(ports, asked, name, async (snapshot, role) => {
          const { logins, rotation } = role;
          const verifier = await verifierOf(ports, snapshot.state, name, body.password);
          if (body.replacesNewest === true) {
            if (logins === undefined) throw neverRotated(name);
            return replacedNewest(role, logins, verifier);
          }
          const seconds = body.overlapSeconds ?? rotation?.overlapSeconds ?? OVERLAP_SECONDS_DEFAULT;
          const wallMs = ports.clock.wallMs();
          const until = toInstant(wallMs + seconds * 1_000);
          const after = rotated(role, verifier, toInstant(wallMs), until);
          if (after.ok) return after.value;
          throw overlapGoesOn(name, role);
        });
        const snapshot = readSnapshot(ports);
        set.headers["etag"] = etagOf(snapshot.state);
        const role = await describeOne(ports, ROLES, snapshot, name);
        const login = role.logins?.newest ?? name;
        return { login, role, notices: notices(name, login, snapshot.state.spec.access?.hba ?? []) };
      },
      {
        params: roleName,
        body: RotationRequestSchema,
        headers: specChangeHeaders,
        response: { 200: RotatedSchema },
        detail: describeRoute(
          "access",
          "roles",
          "Change a declared role's password, while the old one still works",
          "Two logins take turns: app_a and app_b are members of app, and start their sessions as app. The answer names the login for the new password. The old login is locked when its time ends.",
        ),
      },
    )
    .patch(
      PATH,
      async ({ params: { name }, body, request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: `overlap ${name}` };
        await changeRole(ports, asked, name, async (_snapshot, role) => {
          if (role.logins === undefined) throw neverRotated(name);
          const wallMs = ports.clock.wallMs();
          const until = toInstant(wallMs + body.overlapSeconds * 1_000);
          const after = endingAt(role, role.logins, toInstant(wallMs), until);
          if (after.ok) return after.value;
          throw overlapOver(name, role.logins.previous.until);
        });
        const snapshot = readSnapshot(ports);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeOne(ports, ROLES, snapshot, name);
      },
      {
        params: roleName,
        body: OverlapRequestSchema,
        headers: specChangeHeaders,
        response: { 200: RoleSchema },
        detail: describeRoute(
          "access",
          "roles",
          "Extend or end the time of the old password",
          "Open sessions continue: PostgreSQL asks for a password only when one starts.",
        ),
      },
    )
    .delete(
      PATH,
      async ({ params: { name }, request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: `rotation-delete ${name}` };
        await changeRole(ports, asked, name, async (_snapshot, role) => {
          const { logins: _, rotation, ...rest } = role;
          if (rotation === undefined) throw neverRotated(name);
          return rest;
        });
        const snapshot = readSnapshot(ports);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeOne(ports, ROLES, snapshot, name);
      },
      {
        params: roleName,
        headers: specChangeHeaders,
        response: { 200: RoleSchema },
        detail: describeRoute(
          "access",
          "roles",
          "Stop taking turns between the logins of a role",
          "Nothing changes on the server: both logins stay, with their passwords and expiry.",
        ),
      },
    );
}

type RoleFields = Omit<RoleSpec, "since">;

function changeRole(
  ports: ApiPorts,
  requested: RequestedChange,
  name: string,
  changed: (snapshot: ClusterSnapshot, role: RoleFields) => Promise<RoleFields>,
): Promise<void> {
  return declare(ports, requested, async (snapshot) => {
    const found = roleSpecOf(snapshot.state.spec.declared, name);
    if (found === null || found.isAbsent === true) throw notDeclared("role", name);
    const { since: _, isTrusted: __, ...spec } = found;
    const after = await changed(snapshot, spec);
    requireRole(requested.caller, name, after);
    return { roles: { [name]: trusted(requested.caller, after) } };
  });
}

function trusted(caller: Caller, role: RoleFields): RoleFields {
  return mayDo(caller.scopes, "admin") ? { ...role, isTrusted: true } : role;
}

/** A rule that names only the role does not match its logins. */
function notices(role: string, login: string, rules: readonly HbaRule[]): string[] {
  const isMeant = ({ users }: HbaRule) =>
    users.some((user) => user === role || user === `"${role}"`) &&
    !users.some((user) => user === `+${role}` || user === `+"${role}"` || user === login || user === "all");
  return rules.some(isMeant)
    ? [
        `Rules for connections that name ${role} do not match the login ${login}: write +${role} in them instead.`,
      ]
    : [];
}

function neverRotated(name: string): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "never-rotated",
    detail: `The password of ${name.slice(0, 80)} was never rotated. Nothing was changed.`,
    hint: "'guacamole role rotate' rotates it.",
  });
}

function overlapGoesOn(name: string, { logins }: RoleFields): ApiProblem {
  const before = logins === undefined ? name : loginName(name, logins.previous.login);
  return new ApiProblem({
    status: 409,
    code: "overlap-goes-on",
    detail: `The previous password still works until ${logins?.previous.until}, and a third one would need its login, ${before.slice(0, 80)}. Nothing was changed.`,
    hint: "'guacamole role overlap --end' ends it now. If the newest password was lost, 'guacamole role rotate --again' replaces it.",
  });
}

function overlapOver(name: string, until: string): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "overlap-over",
    detail: `The previous password of ${name.slice(0, 80)} expired at ${until}, and cannot be extended. Nothing was changed.`,
    hint: "'guacamole role rotate' creates a new password.",
  });
}
