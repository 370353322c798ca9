/**
 * Reads and validates the user's custom TLS files for PostgreSQL's port. Each error is a sentence for the
 * user, and names the configuration key.
 */

import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { CustomClientCas, CustomServerCertificate } from "../../cluster/identity/custom-tls-files.ts";
import type {
  CertificateFiles,
  ClientAuthorityFiles,
  CustomTlsConfig,
} from "../../config/custom-tls-config.ts";
import { readTextFile } from "../../disk/text-file.ts";
import { certificatesIn } from "../../peer/certificates.ts";
import {
  doCaNamesFitHandshake,
  hasRootCa,
  revocationCoverageOf,
  whyChainIsUnusable,
} from "../../peer/custom-certificates.ts";
import { revocationListsIn } from "../../peer/revocation-list.ts";
import { certificatePathOf } from "../../postgres/certificate-path.ts";
import { readCertificateAndKey, readChain } from "../identity/custom-certificate.ts";
import { serverCertificateTrustOf } from "./server-certificate-trust.ts";

const SERVER_CERTIFICATE_KEYS = "[postgres] certificate-file and key-file in guacamole.toml";
const CA_KEY = "[postgres] client-ca-file in guacamole.toml";
const CRL_KEY = "[postgres] client-crl-file in guacamole.toml";

/**
 * The limit for the client CAs and their revocation lists. Together with the server's certificates they must
 * fit into one request to the supervisor.
 */
const CLIENT_CA_CHARACTERS_MAX = 900 * 1024;

/**
 * Returns the functions with which a side loop reads the files, before it sends their contents to the
 * supervisor.
 */
export function customTlsReadersOf({ shown, clients }: CustomTlsConfig) {
  return {
    shown: shown && (() => readServerCertificate(shown)),
    clients: clients && (() => readClientCas(clients)),
    trustOf: serverCertificateTrustOf,
  };
}

export function readServerCertificate(files: CertificateFiles): Result<CustomServerCertificate, string> {
  const pair = readCertificateAndKey(files, SERVER_CERTIFICATE_KEYS);
  if (!pair.ok) return pair;
  const { cert, key, endsAtMs } = pair.value;
  const validation = catchReadError(() => whyChainIsUnusable(certificatesIn(cert)));
  const problem = validation.ok ? validation.value : validation.error;
  if (problem !== null) return err(`${files.certificateFile} ${problem} (${SERVER_CERTIFICATE_KEYS})`);
  const path = catchReadError(() => certificatePathOf(certificatesIn(cert)));
  if (!path.ok) return err(`${files.certificateFile} ${path.error} (${SERVER_CERTIFICATE_KEYS})`);
  return ok({ certificatePem: cert, privateKeyPem: key, endsAtMs, path: path.value });
}

export function readClientCas({ caFile, crlFile }: ClientAuthorityFiles): Result<CustomClientCas, string> {
  const chain = readChain(caFile, CA_KEY);
  if (!chain.ok) return chain;
  const authorities = chain.value.map(({ pem }) => pem);
  if (!hasRootCa(authorities))
    return err(`${caFile} has no root certificate, and PostgreSQL trusts no chain without one (${CA_KEY})`);
  if (!doCaNamesFitHandshake(authorities))
    return err(
      `${caFile} has more CAs than a handshake can name: leave only those that sign for clients (${CA_KEY})`,
    );
  const lists = crlFile === null ? ok(null) : readRevocationLists(crlFile);
  if (!lists.ok) return lists;
  const [caPem, revocationsPem] = [authorities.join(""), lists.value?.join("") ?? null];
  if (caPem.length + (revocationsPem?.length ?? 0) > CLIENT_CA_CHARACTERS_MAX)
    return err(`${caFile} and its revocation lists are larger than 900 KiB, which is the limit (${CA_KEY})`);
  const crlCoverage = catchReadError(() =>
    lists.value === null ? null : revocationCoverageOf(lists.value, authorities),
  );
  if (!crlCoverage.ok) return err(`${crlFile} ${crlCoverage.error} (${CRL_KEY})`);
  const listsEndAtMs = crlCoverage.value?.endsAtMs;
  return ok({
    caPem,
    revocationsPem,
    cover: crlCoverage.value,
    ...(listsEndAtMs == null ? {} : { listsEndAtMs }),
  });
}

function readRevocationLists(file: string): Result<readonly string[], string> {
  const text = readTextFile(file);
  if (!text.ok) return err(`${text.error} (${CRL_KEY})`);
  const lists = revocationListsIn(text.value);
  if (lists.length === 0)
    return err(
      `${file} holds no revocation list in PEM: 'openssl crl -inform DER' converts one (${CRL_KEY})`,
    );
  const areAllComplete = lists.length === text.value.split("-----BEGIN X509 CRL-----").length - 1;
  return areAllComplete ? ok(lists) : err(`${file} holds a revocation list that is cut off (${CRL_KEY})`);
}

function catchReadError<T>(read: () => T): Result<T, string> {
  try {
    return ok(read());
  } catch (error) {
    return err(`cannot be read: ${messageOf(error)}`);
  }
}
