/** What a host says of PostgreSQL's certificates, for the plan of a takeover. Certificates are named by their SHA-256. */
import type { OwnTlsInUse } from "../identity/own-tls.ts";

export interface TlsFacts {
  /** Null: no server was read there, or it has no TLS. */
  readonly former: FormerTls | null;
  /** What the host's `guacamole.toml` names, as far as the files are usable. */
  readonly offered: OwnTlsInUse;
  /** The values of `ssl_cert_file` and its like under guacamole. */
  readonly places: Readonly<Record<"certificate" | "key" | "authorities" | "revocations", string>>;
  readonly dataDirectory: string;
}

/** Paths are absolute; null: it has none. */
export interface FormerTls {
  readonly certificateFile: string;
  readonly keyFile: string;
  readonly caFile: string | null;
  readonly crlFile: string | null;
  readonly crlDirectory: string | null;
  /** Of its certificate. Null: the file cannot be read. */
  readonly issuer: string | null;
  /** Those in `caFile`. Null: it cannot be read. */
  readonly authorities: readonly string[] | null;
}
