/** The keys of `guacamole.toml` that name the owner's certificates. */

/** PEM, at absolute paths. */
export interface CertificateFiles {
  /** The certificate first, then those that lead to its authority. */
  readonly certificateFile: string;
  readonly keyFile: string;
}

/** PEM, at absolute paths. */
export interface ClientAuthorityFiles {
  readonly caFile: string;
  /** Null: there are no revocation lists. */
  readonly crlFile: string | null;
}

/** The owner's files for PostgreSQL's port. */
export interface OwnTlsConfig {
  /** Null: PostgreSQL shows the member's certificate. */
  readonly shown: CertificateFiles | null;
  /** Null: it trusts only the cluster's CA. */
  readonly clients: ClientAuthorityFiles | null;
}

interface KeyReader {
  text(key: string): string | null;
  path(key: string, fallback: string): string;
  fail(key: string, sentence: string): void;
}

/** Null: the section has neither key. */
export function buildCertificateFiles(reader: KeyReader, section: string): CertificateFiles | null {
  const [certificateKey, keyKey] = [`${section}.certificate-file`, `${section}.key-file`] as const;
  const [hasCertificate, hasKey] = [reader.text(certificateKey) !== null, reader.text(keyKey) !== null];
  if (!hasCertificate && !hasKey) return null;
  if (!hasCertificate) reader.fail(certificateKey, `is needed where '${keyKey}' is given`);
  if (!hasKey) reader.fail(keyKey, `is needed where '${certificateKey}' is given`);
  return { certificateFile: reader.path(certificateKey, ""), keyFile: reader.path(keyKey, "") };
}

/** Absent where the file has none of the keys. */
export function buildOwnTls(reader: KeyReader, dataDirectory: string): { readonly ownTls?: OwnTlsConfig } {
  const shown = buildCertificateFiles(reader, "postgres");
  const [caKey, crlKey] = ["postgres.client-ca-file", "postgres.client-crl-file"] as const;
  const [caFile = null, crlFile = null] = [caKey, crlKey].map((key) =>
    reader.text(key) === null ? null : reader.path(key, ""),
  );
  if (caFile === null && crlFile !== null) reader.fail(caKey, `is needed where '${crlKey}' is given`);
  for (const key of ["postgres.certificate-file", "postgres.key-file", caKey, crlKey])
    if (dataDirectory !== "" && reader.text(key)?.startsWith(`${dataDirectory}/`) === true)
      reader.fail(
        key,
        "must be outside PostgreSQL's data directory: a clone or a rewind puts another host's files there",
      );
  const clients = caFile === null ? null : { caFile, crlFile };
  return shown === null && clients === null ? {} : { ownTls: { shown, clients } };
}
