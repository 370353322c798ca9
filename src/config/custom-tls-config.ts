/** Reads the keys of `guacamole.toml` that name the user's custom certificates. */

/** The absolute paths of a certificate and its private key, both in PEM. */
export interface CertificateFiles {
  /** The file has the certificate first, and then the chain that leads to its CA. */
  readonly certificateFile: string;
  readonly keyFile: string;
}

/** The absolute paths of the CAs for client certificates and of their revocation lists, both in PEM. */
export interface ClientAuthorityFiles {
  readonly caFile: string;
  /** Null if no revocation lists are configured. */
  readonly crlFile: string | null;
}

/** The user's custom TLS files for PostgreSQL's port. */
export interface CustomTlsConfig {
  /**
   * The certificate that PostgreSQL presents to clients. If null, PostgreSQL presents the member's
   * certificate.
   */
  readonly shown: CertificateFiles | null;
  /**
   * The CAs that PostgreSQL trusts for client certificates. If null, PostgreSQL trusts only the cluster's CA.
   */
  readonly clients: ClientAuthorityFiles | null;
}

interface KeyReader {
  text(key: string): string | null;
  path(key: string, fallback: string): string;
  fail(key: string, sentence: string): void;
}

/** Reads `certificate-file` and `key-file` of a section. Returns null if the section has neither key. */
export function buildCertificateFiles(reader: KeyReader, section: string): CertificateFiles | null {
  const [certificateKey, privateKeyKey] = [`${section}.certificate-file`, `${section}.key-file`] as const;
  const [hasCertificate, hasKey] = [
    reader.text(certificateKey) !== null,
    reader.text(privateKeyKey) !== null,
  ];
  if (!hasCertificate && !hasKey) return null;
  if (!hasCertificate) reader.fail(certificateKey, `is needed where '${privateKeyKey}' is given`);
  if (!hasKey) reader.fail(privateKeyKey, `is needed where '${certificateKey}' is given`);
  return { certificateFile: reader.path(certificateKey, ""), keyFile: reader.path(privateKeyKey, "") };
}

/** Reads the custom TLS files of `[postgres]`. The result is empty if none of their keys is set. */
export function buildCustomTls(
  reader: KeyReader,
  dataDirectory: string,
): { readonly ownTls?: CustomTlsConfig } {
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
