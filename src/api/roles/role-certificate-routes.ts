import { t } from "elysia";
import { trustedAuthorities } from "../../cluster/identity/trusted-authorities.ts";
import { validateRoleName } from "../../cluster/roles/check-role.ts";
import { roleSpecOf } from "../../cluster/roles/declared.ts";
import { namesOfRole, roleOfLogin } from "../../cluster/roles/login-pair.ts";
import type { RoleCertificate } from "../../cluster/roles/role-certificate.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { type Caller, includesScope, scopesText } from "../http/access.ts";
import { action, command, read } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, invalidField, lacksScope } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { outgoingAuthority, roleCertificateSigner } from "../identity/describe-authority.ts";
import { userCertificateIssuers } from "../identity/describe-own-tls.ts";
import { describeCertificatesOfLinkedSite } from "./announce-unreached.ts";
import { invalidDeclarationProblem } from "./declare.ts";
import { notDeclaredProblem } from "./declared-routes.ts";
import { askDeclaredReport, stateLookupOf } from "./declared-state.ts";
import {
  CERTIFICATE_SECONDS_DEFAULT,
  RoleCertificateRequestSchema,
  RoleCertificateSchema,
  type RoleCertificatesDocument,
  RoleCertificatesSchema,
} from "./role-certificate-documents.ts";
import { ROLE_PARAM } from "./role-documents.ts";
import { requireValidRole } from "./role-requests.ts";

const REVOKE_DESCRIPTION =
  "Each member's PostgreSQL refuses it within seconds, without a restart; `pendingOn` names members that may still accept it. This is final: issue a new one if needed.";

/**
 * The routes of client certificates for PostgreSQL's roles, which the cluster's CA signs
 * (`roadmap/0014-identity.md`).
 */
export const roleCertificateRoutes = [
  read("GET /v1/access/roles/:name/certificate", {
    scope: "viewer",
    group: "roles",
    summary: "List a role's client certificates that have not expired",
    description: "Revoked ones are listed until they expire.",
    params: ROLE_PARAM,
    answers: { 200: RoleCertificatesSchema },
    show: ({ ports, snapshot, params }) => describeRoleCertificates(snapshot, ports, params.name),
  }),
  action("POST /v1/access/roles/:name/certificate", {
    scope: "access",
    group: "roles",
    summary: "Issue a client certificate for a PostgreSQL role",
    description:
      "The request contains a PKCS #10 certificate request, of which only the public key is used; the private key stays with the client. PostgreSQL accepts the certificate if a rule has the method `cert` or `clientcert=verify-full`. Roles with the rights of a superuser need the scope `admin`.",
    params: ROLE_PARAM,
    body: RoleCertificateRequestSchema,
    answers: { 201: RoleCertificateSchema },
    takesKey: false,
    async run({ ports, caller, params: { name: role }, body }, commit) {
      await requireMayIssueCertificate(ports, readSnapshot(ports), caller, role);
      const signer = roleCertificateSigner(readSnapshot(ports));
      const untilMs = ports.clock.wallMs() + (body.forSeconds ?? CERTIFICATE_SECONDS_DEFAULT) * 1_000;
      const signed = await ports.signRole(signer, { csrPem: body.csrPem, role, expiresAtMs: untilMs });
      if (!signed.ok) throw invalidField("csrPem", signed.error, "Nothing was issued.");
      const { certificatePem, serial, authority, expiresAtMs } = signed.value;
      // The certificate is handed out only after it is recorded, so that it can always be revoked.
      await commit({ kind: "note-role-certificate", role, serial, authority, expiresAtMs });
      const after = readSnapshot(ports);
      const serverIssuers = [...userCertificateIssuers(after)];
      return {
        role,
        serial,
        expiresAt: toInstant(expiresAtMs),
        certificatePem,
        caPem: trustedAuthorities(after.state)
          .map((each) => each.certificatePem)
          .join(""),
        ...(serverIssuers.length === 0 ? {} : { serverIssuers }),
        notices: certificateNoticesOf(role, authority, after.state),
      };
    },
  }),
  read("GET /v1/access/role-certificates", {
    scope: "viewer",
    group: "roles",
    summary: "List the client certificates of all roles that have not expired",
    description: "Revoked ones are listed until they expire.",
    answers: { 200: RoleCertificatesSchema },
    show: ({ ports, snapshot }) => describeRoleCertificates(snapshot, ports, null),
  }),
  command("DELETE /v1/access/roles/:name/certificate", {
    scope: "access",
    group: "roles",
    summary: "Revoke every certificate of a role and of its logins",
    description: `${REVOKE_DESCRIPTION} Dropping a role revokes its certificates too.`,
    params: ROLE_PARAM,
    answers: { 200: RoleCertificatesSchema },
    repeatAs: ({ params }) => `revoke-role-certificate ${params.name} null`,
    change: ({ params }) => ({ kind: "revoke-role-certificates", role: params.name, serial: null }),
    explainRefusal(problem, ports) {
      if (problem.parts.code !== "role-certificate-unknown") return problem;
      const [hint] = describeCertificatesOfLinkedSite(readSnapshot(ports).state);
      return hint === undefined ? problem : new ApiProblem({ ...problem.parts, hint });
    },
    show: ({ ports, snapshot, params }) => describeRoleCertificates(snapshot, ports, params.name),
  }),
  command("DELETE /v1/access/roles/:name/certificate/:serial", {
    scope: "access",
    group: "roles",
    summary: "Revoke one certificate of a role",
    description: REVOKE_DESCRIPTION,
    params: {
      ...ROLE_PARAM,
      serial: t.String({
        maxLength: 64,
        description: "The serial number in hexadecimal, as in the certificate",
        examples: ["4d2f7c0b9a6e41d38c5512f0a7be9d01"],
      }),
    },
    answers: { 200: RoleCertificatesSchema },
    repeatAs: ({ params }) => `revoke-role-certificate ${params.name} ${params.serial}`,
    change: ({ params: { name, serial } }) => ({ kind: "revoke-role-certificates", role: name, serial }),
    show: ({ ports, snapshot, params }) => describeRoleCertificates(snapshot, ports, params.name),
  }),
];

/**
 * Describes the certificates that have not expired and whose CA is still trusted.
 * @param name the role, whose logins are included, or null for all roles.
 */
function describeRoleCertificates(
  snapshot: ClusterSnapshot,
  { clock }: ApiPorts,
  name: string | null,
): RoleCertificatesDocument {
  const wallMs = clock.wallMs();
  const servers = snapshot.state.members.filter(({ kind }) => kind === "data");
  const loadedRevocations = servers.map((member) => ({
    name: member.name,
    count: statusOf(snapshot, member.id)?.certificates?.revocations ?? 0,
  }));
  const describe = ({ role, serial, by, atMs, expiresAtMs, revoked }: RoleCertificate) => ({
    role,
    serial,
    by,
    issuedAt: toInstant(atMs),
    expiresAt: toInstant(expiresAtMs),
    revoked:
      revoked === undefined
        ? null
        : {
            by: revoked.by,
            at: toInstant(revoked.atMs),
            pendingOn: loadedRevocations.flatMap((each) => (each.count < revoked.number ? [each.name] : [])),
          },
  });
  const names = name === null ? null : namesOfRole(snapshot.state.spec.declared, name);
  const currentCertificates = (snapshot.state.roleCertificates ?? []).filter(
    ({ role, expiresAtMs, isEnded }) =>
      (names === null || names.includes(role)) && expiresAtMs > wallMs && isEnded !== true,
  );
  return { certificates: currentCertificates.map(describe) };
}

/**
 * Whoever has a certificate can log in as the role, so issuing one needs the same scope as setting the role's
 * password.
 *
 * @throws {ApiProblem} 422 for an invalid name, 404 for a role that is not declared, 403 if the caller's
 * scopes are not enough, and 409 if the role's rights are unknown.
 */
async function requireMayIssueCertificate(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  caller: Caller,
  name: string,
): Promise<void> {
  const flaw = validateRoleName(name);
  if (flaw !== null) throw invalidDeclarationProblem("role", name, flaw);
  const role = roleSpecOf(snapshot.state.spec.declared, name);
  const holder = roleSpecOf(snapshot.state.spec.declared, roleOfLogin(snapshot.state.spec.declared, name));
  if (holder?.isAbsent === true) throw notDeclaredProblem("role", name);
  if (includesScope(caller.scopes, "admin")) return;
  if (role === null) throw notDeclaredProblem("role", name);
  requireValidRole(caller, name, role);
  if (role.isTrusted === true) {
    throw lacksScope(
      `The role ${name.slice(0, 80)} was last set with a token of scope 'admin', so it may have the rights of a superuser. Its certificates need a token of scope 'admin'; this one has ${scopesText(caller)}. Nothing was issued.`,
      "Use a token of scope 'admin', or set the role again with your token: 'guacamole role set NAME'.",
    );
  }
  const { state, reason } = stateLookupOf(await askDeclaredReport(ports, snapshot))(
    { kind: "role", name },
    role.since,
  );
  if (state === "in-force") return;
  throw new ApiProblem({
    status: 409,
    code: "role-not-in-force",
    detail: `The role ${name.slice(0, 80)} is not confirmed as applied on the primary, so its privileges are unknown.${reason === null ? "" : ` ${reason}`} Nothing was issued.`,
    hint: "'guacamole role show NAME' says why. With a token of scope 'admin' this is not checked.",
    ...((state === "pending" || state === "unknown") && { headers: { "retry-after": "1" } }),
  });
}

/** Returns the reasons why PostgreSQL may not accept the certificate, now or later. */
function certificateNoticesOf(
  name: string,
  authority: string,
  { spec, authorityChange }: ClusterState,
): string[] {
  const role = roleSpecOf(spec.declared, name);
  const rules = spec.access?.hba ?? [];
  const hasCertificateRule = rules.some(
    ({ type, method, options, users }) =>
      type.startsWith("hostssl") &&
      (method === "cert" || options?.["clientcert"] === "verify-full") &&
      // A group or a regular expression may include the role.
      users.some((user) => user === name || user === `"${name}"` || /^(?:all$|[+/])/.test(user)),
  );
  return [
    ...(authorityChange == null || authority !== outgoingAuthority(authorityChange)
      ? []
      : [
          "The cluster's certificate authority is being replaced, and this certificate stops working when the old CA is removed. Issue it again when every member trusts the new CA.",
        ]),
    ...(hasCertificateRule
      ? []
      : [
          `No pg_hba.conf rule accepts this certificate. Add one: 'guacamole hba add hostssl all ${name} all cert --before 1'.`,
        ]),
    ...(role?.login === false
      ? [`${name} has NOLOGIN, so it cannot log in. Run 'guacamole role set ${name} --login'.`]
      : []),
    ...(role?.logins === undefined
      ? []
      : [
          `The password of ${name} is rotated between two logins. When ${name} itself is locked, this certificate stops working.`,
        ]),
  ];
}
