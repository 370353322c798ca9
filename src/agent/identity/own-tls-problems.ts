/** Describes the problems with the custom certificate and client CAs of one host's PostgreSQL. */
import type { Clients } from "../../cluster/identity/own-files.ts";
import { FEATURE_LEVEL_OF_OWN_TLS, type OwnTlsInUse } from "../../cluster/identity/own-tls.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { OWN_NOTICE_MS } from "../../decision/identity/decide-renewal.ts";

export interface OwnTlsSituation {
  readonly state: Pick<ClusterState, "featureLevel" | "roleCertificates">;
  /**
   * Whether this host's `guacamole.toml` names a custom certificate or custom CAs. If it does not, another
   * host's file does.
   */
  readonly isConfigured: boolean;
  /**
   * The custom TLS that PostgreSQL uses. Null if that is not known, and undefined if the supervisor runs an
   * older release.
   */
  readonly inUse: OwnTlsInUse | null | undefined;
}

/** Returns one sentence for each problem, for `CertificatesStatus.problems`. */
export function ownTlsProblems(
  { state, isConfigured, inUse }: OwnTlsSituation,
  wallMs: number,
): readonly string[] {
  if (isConfigured && state.featureLevel < FEATURE_LEVEL_OF_OWN_TLS)
    return [
      "PostgreSQL uses the certificate files of guacamole.toml only after the upgrade is finished: 'guacamole upgrade finish'",
    ];
  if (inUse === undefined)
    return [
      "its supervisor is of an older release, which cannot use your own certificates or connect to a PostgreSQL that uses them: upgrade guacamole on that host",
    ];
  if (inUse === null) return [];
  const { shown, clientAuthorities, hasClientRevocations } = inUse;
  const endsSoon = ({ endsAtMs }: { readonly endsAtMs: number }) => wallMs >= endsAtMs - OWN_NOTICE_MS;
  const until = (endsAtMs: number) => `is valid until ${new Date(endsAtMs).toISOString()} only`;
  const ending = clientAuthorities.filter(endsSoon).map(({ endsAtMs }) => endsAtMs);
  const intermediatesEndAtMs = shown?.path?.intermediatesEndAtMs ?? null;
  const hasRevoked = (state.roleCertificates ?? []).some(
    ({ revoked, expiresAtMs }) => revoked !== undefined && expiresAtMs > wallMs,
  );
  return [
    ...(shown !== null && endsSoon(shown)
      ? [`PostgreSQL's own certificate ${until(shown.endsAtMs)}: replace its files`]
      : []),
    ...(intermediatesEndAtMs !== null && endsSoon({ endsAtMs: intermediatesEndAtMs })
      ? [`an intermediate CA in certificate-file ${until(intermediatesEndAtMs)}: replace it`]
      : []),
    ...(ending.length > 0
      ? [`a CA in client-ca-file ${until(Math.min(...ending))}: replace or remove it`]
      : []),
    ...(hasRevoked && clientAuthorities.length > 0 && !hasClientRevocations
      ? [
          "PostgreSQL accepts revoked role certificates, because it checks revocations for all CAs or for none: set [postgres] client-crl-file",
        ]
      : []),
  ];
}

/**
 * Returns the problems of the revocation lists that make PostgreSQL refuse clients of the custom CAs,
 * although nobody has revoked their certificates.
 */
export function listProblems({ cover }: Clients, wallMs: number): readonly string[] {
  if (cover === null) return [];
  const { unlisted, endsAtMs } = cover;
  return [
    ...unlisted.map(
      (name) =>
        `client-crl-file has no list of ${name}, so PostgreSQL refuses all certificates of that CA: add its revocation list`,
    ),
    ...(endsAtMs === null || endsAtMs > wallMs
      ? []
      : [
          `a revocation list in client-crl-file expired at ${new Date(endsAtMs).toISOString()}, so PostgreSQL refuses the certificates of its CA: replace it`,
        ]),
  ];
}
