/**
 * What a host reports about PostgreSQL's certificates, for the plan of an adoption. Certificates are
 * identified by their SHA-256 fingerprint.
 */
import type { CustomTlsInUse } from "../identity/custom-tls.ts";

export interface TlsFacts {
  /** The TLS files of the existing server. Null if no running server was read, or if it has TLS off. */
  readonly former: FormerTls | null;
  /**
   * The operator's own certificates that the host's `guacamole.toml` names, as far as their files are usable.
   */
  readonly offered: CustomTlsInUse;
  /**
   * The paths that `ssl_cert_file`, `ssl_key_file`, `ssl_ca_file` and `ssl_crl_file` will have under
   * guacamole.
   */
  readonly places: Readonly<Record<"certificate" | "key" | "authorities" | "revocations", string>>;
  readonly dataDirectory: string;
}

/**
 * The TLS files of an existing server. The paths are absolute, and null if the server does not set the
 * parameter.
 */
export interface FormerTls {
  readonly certificateFile: string;
  readonly keyFile: string;
  readonly caFile: string | null;
  readonly crlFile: string | null;
  readonly crlDirectory: string | null;
  /** The issuer of the server's certificate. Null if the file cannot be read. */
  readonly issuer: string | null;
  /** The fingerprints of the CAs in `caFile`. Null if that file cannot be read. */
  readonly authorities: readonly string[] | null;
}
