/**
 * Compares the hosts' user-provided TLS files for PostgreSQL's port: the server certificates, the client CAs
 * and the revocation lists.
 */
import { type CustomTlsInUse, NO_CUSTOM_TLS } from "../../cluster/identity/custom-tls.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

interface HostTls extends CustomTlsInUse {
  readonly name: string;
}

/** Lists the members with PostgreSQL that have reported their certificates. */
function hostsOf(snapshot: ClusterSnapshot): readonly HostTls[] {
  return snapshot.state.members.flatMap(({ id, name, kind, asksPassword }) => {
    const certificates = statusOf(snapshot, id)?.certificates;
    const inUse = certificates?.postgres ?? (asksPassword === true ? undefined : NO_CUSTOM_TLS);
    return kind !== "data" || certificates === undefined || inUse === undefined ? [] : [{ name, ...inUse }];
  });
}

const namesOf = (hosts: readonly HostTls[]): string => hosts.map(({ name }) => name).join(", ");

/**
 * Warns of user-provided TLS files that differ between the hosts. A client that can connect to one primary
 * might then be locked out after a failover.
 */
export function describeDifferentTls(snapshot: ClusterSnapshot): Warning[] {
  const hosts = hostsOf(snapshot);
  const warnUnlessAll = (
    affected: readonly HostTls[],
    compared: readonly HostTls[],
    text: string,
    key: string,
  ) =>
    affected.length === 0 || affected.length === compared.length
      ? []
      : [
          {
            code: "certificate" as const,
            about: key,
            reporters: hosts.map(({ name }) => name),
            text: `${namesOf(affected)}: ${text}`,
            hint: `Set [postgres] ${key} consistently in guacamole.toml on all hosts.`,
          },
        ];
  const allClientAuthorities = new Set(
    hosts.flatMap(({ clientAuthorities }) => clientAuthorities.map(({ sha256 }) => sha256)),
  );
  const hostsLackingAuthority = hosts.filter(
    ({ clientAuthorities }) =>
      new Set(clientAuthorities.map(({ sha256 }) => sha256)).size < allClientAuthorities.size,
  );
  const hostsWithClientAuthorities = hosts.filter(({ clientAuthorities }) => clientAuthorities.length > 0);
  return [
    ...warnUnlessAll(
      hosts.filter(({ shown }) => shown === null),
      hosts,
      "PostgreSQL presents a certificate of the cluster's CA, while other hosts present your own. A failover would lock out clients that verify the server",
      "certificate-file and key-file",
    ),
    ...describeDifferentRoots(hosts),
    // The list for comparison is empty, so that the warning also appears if every host lacks a CA that
    // another host trusts.
    ...warnUnlessAll(
      hostsLackingAuthority,
      [],
      "PostgreSQL does not trust a CA that other hosts trust. A failover would lock out clients with certificates of that CA",
      "client-ca-file",
    ),
    ...warnUnlessAll(
      hostsWithClientAuthorities.filter(({ hasClientRevocations }) => !hasClientRevocations),
      hostsWithClientAuthorities,
      "PostgreSQL has no revocation lists of your CAs, but other hosts do. It accepts revoked certificates that they refuse",
      "client-crl-file",
    ),
  ];
}

/**
 * Warns if the hosts' server certificates have different root CAs. Different intermediate CAs below one root
 * make no difference to a client.
 */
export function describeDifferentRoots(hosts: readonly Pick<HostTls, "name" | "shown">[]): Warning[] {
  const roots = hosts.flatMap(({ name, shown }) =>
    shown?.path === undefined ? [] : [{ host: name, ...shown.path.root }],
  );
  const hasOneName = new Set(roots.map(({ name }) => name)).size <= 1;
  if (hasOneName && new Set(roots.flatMap(({ keyId }) => keyId ?? [])).size <= 1) return [];
  const rootDescriptions = roots.map(
    ({ host, name, keyId }) =>
      `${host}: ${name}${hasOneName && keyId !== null ? ` with key ${keyId.slice(0, 8)}` : ""}`,
  );
  return [
    {
      code: "certificate",
      about: "roots",
      reporters: roots.map(({ host }) => host),
      text: `PostgreSQL's server certificates have different root CAs (${rootDescriptions.join("; ")}). A failover would lock out clients that trust only one of them`,
      hint: "Give all hosts certificates under one root CA, each with its intermediate CAs in [postgres] certificate-file.",
    },
  ];
}

/**
 * Lists the issuers of the user-provided certificates that PostgreSQL presents instead of the cluster's. The
 * list is empty if no host presents such a certificate.
 */
export function userCertificateIssuers(snapshot: ClusterSnapshot): readonly string[] {
  return [...new Set(hostsOf(snapshot).flatMap(({ shown }) => shown?.issuer ?? []))];
}
