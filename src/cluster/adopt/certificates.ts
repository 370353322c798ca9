/**
 * The part of an adoption's plan that covers the server's certificate, and the CAs that the server trusts for
 * client certificates.
 */

import { REPLICATION_ROLE } from "../hba/hba-own.ts";
import type { HbaRule } from "../hba/hba-rule.ts";
import { FEATURE_LEVEL_OF_OWN_TLS, NO_OWN_TLS, type OwnTlsInUse } from "../identity/own-tls.ts";
import type { ExistingServer } from "./existing-server.ts";
import { serverOn, type Takeover, type TakeoverHost } from "./host.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import { readRules } from "./read-rules.ts";
import type { FormerTls } from "./tls-facts.ts";

const DEFAULTS = {
  ssl: "off",
  ssl_cert_file: "server.crt",
  ssl_key_file: "server.key",
  ssl_ca_file: "",
  ssl_crl_file: "",
  ssl_crl_dir: "",
} as const;

type TlsParameter = keyof typeof DEFAULTS;

/**
 * Returns the value of a TLS parameter on the server, or PostgreSQL's default if the server does not set it.
 */
export function tlsSetting({ settings }: ExistingServer, parameter: TlsParameter): string {
  return settings.find(({ name }) => name === parameter)?.value ?? DEFAULTS[parameter];
}

/** The end of the path of the self-signed certificate that Debian's package creates on every host. */
const PLACEHOLDER = "/ssl-cert-snakeoil.pem";

/**
 * Plans the TLS settings of every host. Hosts without data are included, because clients connect to them
 * after a failover.
 */
export function planCertificates(takeover: Takeover): PlanPart {
  const hosts = [takeover.primary, ...takeover.others];
  const rules = certificateRules(hosts);
  const parts = hosts.map((host) => planHost(takeover, host, rules.length > 0));
  const namesOf = (has: (inUse: OwnTlsInUse) => boolean) =>
    hosts.flatMap((host) => (has(inUseOn(host)) ? [host.member.name] : [])).join(", ");
  const showing = namesOf(({ shown }) => shown !== null);
  const trusting = namesOf(({ clientAuthorities }) => clientAuthorities.length > 0);
  const placeholders = hosts.filter(
    (host) => showsPlaceholder(formerOn(takeover, host)) && inUseOn(host).shown === null,
  );
  const roles = [...new Set(rules.flatMap(({ users }) => users))].join(", ");
  return {
    changes: hosts.flatMap((host) => changesOn(takeover, host)),
    warnings: [
      ...parts.flatMap(({ warnings = [] }) => warnings),
      ...(placeholders.length === 0
        ? []
        : [
            `PostgreSQL on ${placeholders.map(({ member }) => member.name).join(", ")} will present a certificate from the cluster's CA instead of Debian's snakeoil certificate. Clients that verify the old one will be locked out: give them the CA that 'guacamole certificates ca' prints.`,
          ]),
      ...(showing === ""
        ? []
        : [
            `PostgreSQL on ${showing} will present your own certificate: clients that verify it need your CA, not the one from 'guacamole certificates ca'.`,
          ]),
      ...(trusting === "" && (rules.length === 0 || takeover.primary.facts.tls.former?.caFile == null)
        ? []
        : [
            `The CAs in client-ca-file can sign for every role with a 'cert' rule, superusers too${roles === "" ? "" : ` (rules that ask for a certificate: ${roles})`}. They cannot sign for members, which also need a password.`,
          ]),
    ],
    obstacles: parts.flatMap(({ obstacles = [] }) => obstacles),
  };
}

/**
 * Returns the `pg_hba.conf` rules that ask clients for a certificate. Rules that cannot be parsed are
 * skipped, because `planRules` reports them as an obstacle. Rules only for guacamole's replication role are
 * skipped too: a server that `guacamole release` has left has them for its former members.
 */
function certificateRules(hosts: readonly TakeoverHost[]): readonly HbaRule[] {
  return hosts
    .flatMap(({ facts: { access } }) => {
      const read = access === null ? null : readRules(access);
      return read?.ok === true ? read.value.hba : [];
    })
    .filter(({ method, options }) => method === "cert" || options?.["clientcert"] !== undefined)
    .filter(({ users }) => users.some((user) => user !== REPLICATION_ROLE));
}

/**
 * Returns the TLS files that clients expect on this host. If no server with TLS runs there, they expect what
 * they know from the primary.
 */
function formerOn({ primary }: Takeover, { facts }: TakeoverHost): FormerTls | null {
  return facts.tls.former ?? primary.facts.tls.former;
}

/**
 * Returns the operator's own certificates that this host will use. They are used only on a server that asks
 * members for their password.
 */
function inUseOn({ member, facts }: TakeoverHost): OwnTlsInUse {
  return member.asksPassword === true ? facts.tls.offered : NO_OWN_TLS;
}

function showsPlaceholder(former: FormerTls | null): boolean {
  return former?.certificateFile.endsWith(PLACEHOLDER) === true;
}

/**
 * Compares the former TLS files of one host with the ones that it will use, and reports the clients that are
 * affected.
 */
function planHost(takeover: Takeover, host: TakeoverHost, areCertificatesAsked: boolean): PlanPart {
  const former = formerOn(takeover, host);
  if (former === null) return {};
  const { name } = host.member;
  const { shown, clientAuthorities, hasClientRevocations } = inUseOn(host);
  const lacks = {
    certificate: shown === null && !showsPlaceholder(former),
    authorities: former.caFile !== null && clientAuthorities.length === 0,
    revocations:
      former.caFile !== null && (former.crlFile ?? former.crlDirectory) !== null && !hasClientRevocations,
  };
  const effects = [
    ...(lacks.certificate ? ["clients that verify the server's certificate would be locked out"] : []),
    ...(lacks.authorities ? ["clients that present a certificate from your CA would be locked out"] : []),
    ...(lacks.revocations && !lacks.authorities
      ? ["certificates that your CA has revoked would be accepted"]
      : []),
  ];
  const lacking =
    effects.length === 0
      ? []
      : [`On ${name} ${effects.join(", and ")}. ${wayOut(takeover, host, former, lacks)}`];
  const untrusted = former.authorities?.filter(
    (each) => !clientAuthorities.some(({ sha256 }) => sha256 === each),
  );
  const isObstacle = lacks.authorities && areCertificatesAsked;
  return {
    obstacles: isObstacle ? lacking : [],
    warnings: [
      ...(isObstacle ? [] : lacking),
      ...(shown === null || shown.issuer === former.issuer || showsPlaceholder(former)
        ? []
        : [
            `The certificate-file of ${name} was issued by ${shown.issuer}, and the former certificate ${former.issuer === null ? "cannot be read" : `by ${former.issuer}`}: clients that do not trust the new issuer are locked out.`,
          ]),
      ...(lacks.authorities || untrusted?.length === 0
        ? []
        : [
            `The client-ca-file of ${name} ${untrusted === undefined ? "may lack" : "lacks"} CAs of ${former.caFile}: clients with their certificates are locked out.`,
          ]),
    ],
  };
}

type Lacks = Readonly<Record<"certificate" | "authorities" | "revocations", boolean>>;

/** Returns the instructions for naming the missing TLS files in the host's `guacamole.toml`. */
function wayOut(
  { state, primary, server }: Takeover,
  host: TakeoverHost,
  former: FormerTls,
  lacks: Lacks,
): string {
  const isOwn = host.facts.tls.former !== null;
  const { dataDirectory } = (isOwn ? host : primary).facts.tls;
  const files = [
    ...(lacks.certificate
      ? [
          ["certificate-file", former.certificateFile],
          ["key-file", former.keyFile],
        ]
      : []),
    ...(lacks.authorities ? [["client-ca-file", former.caFile ?? ""]] : []),
    ...(lacks.revocations ? [["client-crl-file", former.crlFile ?? `${former.crlDirectory}.pem`]] : []),
  ].map(([key = "", file = ""]) => {
    const isInside = file.startsWith(`${dataDirectory}/`);
    return { key, file, place: isInside ? `/etc/guacamole/${file.slice(file.lastIndexOf("/") + 1)}` : file };
  });
  const moved = files.filter(({ file, place }) => file !== place).map(({ file }) => file);
  const hasPassphrase = (serverOn(host) ?? server).settings.some(
    ({ name, value }) => name === "ssl_passphrase_command" && value !== "",
  );
  return [
    ...(state.featureLevel < FEATURE_LEVEL_OF_OWN_TLS ? ["Run 'guacamole upgrade finish' first."] : []),
    ...(isOwn
      ? []
      : [`Give that host TLS files like those of ${primary.member.name}, with its own certificate.`]),
    ...(isOwn && moved.length > 0
      ? [`Copy ${moved.join(", ")} out of the data directory, which a clone replaces.`]
      : []),
    ...(lacks.revocations && former.crlDirectory !== null
      ? [`Concatenate the revocation lists in ${former.crlDirectory} into one file.`]
      : []),
    ...(lacks.certificate && hasPassphrase ? ["The key must have no passphrase."] : []),
    "Add this under [postgres] in its guacamole.toml, and restart guacamole there (if it is there already, 'guacamole status' says why it is not used):",
    ...files.map(({ key, place }) => `\n    ${key} = ${JSON.stringify(place)}`),
  ]
    .join(" ")
    .replaceAll(" \n", "\n");
}

function changesOn({ state, server }: Takeover, host: TakeoverHost): readonly PlannedChange[] {
  const { places } = host.facts.tls;
  const { shown, clientAuthorities, hasClientRevocations } = inUseOn(host);
  const trusts = clientAuthorities.length > 0;
  const hasLists = trusts
    ? hasClientRevocations
    : (state.roleCertificates ?? []).some(({ revoked }) => revoked !== undefined);
  const noLists = "revocation lists of your own CAs are set with client-crl-file";
  const after: readonly (readonly [TlsParameter, string, string])[] = [
    ["ssl", "on", "members replicate over TLS, and clients may use it"],
    [
      "ssl_cert_file",
      places.certificate,
      shown === null ? "a certificate of the cluster's CA" : "a copy of certificate-file",
    ],
    ["ssl_key_file", places.key, shown === null ? "the member's key" : "a copy of key-file"],
    [
      "ssl_ca_file",
      places.authorities,
      trusts ? "the cluster's CA, and those of client-ca-file" : "only the cluster's CA",
    ],
    [
      "ssl_crl_file",
      hasLists ? places.revocations : "",
      hasClientRevocations ? "the cluster's revocation list, and those of client-crl-file" : noLists,
    ],
    ["ssl_crl_dir", "", noLists],
  ];
  // A host without data has no server whose settings could change.
  const former = host.data === null ? null : (serverOn(host) ?? server);
  return after.flatMap(([subject, value, why]) => {
    const before = former === null ? value : tlsSetting(former, subject);
    return before === value ? [] : [{ member: host.member.name, subject, before, after: value, why }];
  });
}
