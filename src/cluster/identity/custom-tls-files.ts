/**
 * The custom TLS files for PostgreSQL's port, which `guacamole.toml` names, in the form in which a member has
 * read them.
 */
import type { CertificatePath, CustomTls } from "./custom-tls.ts";

/** The custom certificate chain and key that PostgreSQL is to present. */
export type CustomServerCertificate = NonNullable<CustomTls["shown"]> & {
  readonly endsAtMs: number;
  readonly path: CertificatePath;
};

/**
 * The custom CAs of PostgreSQL's clients, with their revocation lists. `cover` is null without such lists.
 */
export type CustomClientCas = NonNullable<CustomTls["clients"]> & {
  readonly cover: RevocationListCoverage | null;
};

/** Which CAs the revocation lists cover, and for which periods. */
export interface RevocationListCoverage {
  /** The names of the CAs that have no revocation list. */
  readonly unlisted: readonly string[];
  /** For each CA that has revocation lists, the validity period of each list. */
  readonly spans: readonly (readonly { readonly startsAtMs: number; readonly endsAtMs: number }[])[];
  /** The earliest time at which some CA's last list expires. Null if that never happens. */
  readonly endsAtMs: number | null;
}
