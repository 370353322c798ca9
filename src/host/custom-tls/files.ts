/**
 * Reads and validates the user's custom TLS files for PostgreSQL's port. Each error is a sentence for the
 * user, and names the configuration key.
 */

import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { readTextFile } from "../../cli/client/read-text.ts";
import type { Clients, Shown } from "../../cluster/identity/own-files.ts";
import type { CertificateFiles, ClientAuthorityFiles, OwnTlsConfig } from "../../config/custom-tls-config.ts";
import { certificatesIn } from "../../peer/certificates.ts";
import { coverOf, hasRoot, namesFitHandshake, whyNotShown } from "../../peer/owners-certificates.ts";
import { revocationListsIn } from "../../peer/revocation-list.ts";
import { pathOf } from "../../postgres/certificate-path.ts";
import { readChain, readPair } from "../identity/own-certificate.ts";
import { shownTrustOf } from "./shown-trust.ts";

const SHOWN_KEYS = "[postgres] certificate-file and key-file in guacamole.toml";
const CA_KEY = "[postgres] client-ca-file in guacamole.toml";
const LISTS_KEY = "[postgres] client-crl-file in guacamole.toml";

/**
 * The limit for the client CAs and their revocation lists. Together with the server's certificates they must
 * fit into one request to the supervisor.
 */
const CLIENTS_CHARACTERS_MAX = 900 * 1024;

/**
 * Returns the functions with which a side loop reads the files, before it sends their contents to the
 * supervisor.
 */
export function readersOf({ shown, clients }: OwnTlsConfig) {
  return {
    shown: shown && (() => readShown(shown)),
    clients: clients && (() => readClients(clients)),
    trustOf: shownTrustOf,
  };
}

export function readShown(files: CertificateFiles): Result<Shown, string> {
  const pair = readPair(files, SHOWN_KEYS);
  if (!pair.ok) return pair;
  const { cert, key, endsAtMs } = pair.value;
  const why = attempt(() => whyNotShown(certificatesIn(cert)));
  const flaw = why.ok ? why.value : why.error;
  if (flaw !== null) return err(`${files.certificateFile} ${flaw} (${SHOWN_KEYS})`);
  const path = attempt(() => pathOf(certificatesIn(cert)));
  if (!path.ok) return err(`${files.certificateFile} ${path.error} (${SHOWN_KEYS})`);
  return ok({ certificatePem: cert, privateKeyPem: key, endsAtMs, path: path.value });
}

export function readClients({ caFile, crlFile }: ClientAuthorityFiles): Result<Clients, string> {
  const chain = readChain(caFile, CA_KEY);
  if (!chain.ok) return chain;
  const authorities = chain.value.map(({ pem }) => pem);
  if (!hasRoot(authorities))
    return err(`${caFile} has no root certificate, and PostgreSQL trusts no chain without one (${CA_KEY})`);
  if (!namesFitHandshake(authorities))
    return err(
      `${caFile} has more CAs than a handshake can name: leave only those that sign for clients (${CA_KEY})`,
    );
  const lists = crlFile === null ? ok(null) : readLists(crlFile);
  if (!lists.ok) return lists;
  const [caPem, revocationsPem] = [authorities.join(""), lists.value?.join("") ?? null];
  if (caPem.length + (revocationsPem?.length ?? 0) > CLIENTS_CHARACTERS_MAX)
    return err(`${caFile} and its revocation lists are larger than 900 KiB, which is the limit (${CA_KEY})`);
  const cover = attempt(() => (lists.value === null ? null : coverOf(lists.value, authorities)));
  if (!cover.ok) return err(`${crlFile} ${cover.error} (${LISTS_KEY})`);
  const listsEndAtMs = cover.value?.endsAtMs;
  return ok({ caPem, revocationsPem, cover: cover.value, ...(listsEndAtMs == null ? {} : { listsEndAtMs }) });
}

function readLists(file: string): Result<readonly string[], string> {
  const text = readTextFile(file);
  if (!text.ok) return err(`${text.error} (${LISTS_KEY})`);
  const lists = revocationListsIn(text.value);
  if (lists.length === 0)
    return err(
      `${file} holds no revocation list in PEM: 'openssl crl -inform DER' converts one (${LISTS_KEY})`,
    );
  const isWhole = lists.length === text.value.split("-----BEGIN X509 CRL-----").length - 1;
  return isWhole ? ok(lists) : err(`${file} holds a revocation list that is cut off (${LISTS_KEY})`);
}

function attempt<T>(read: () => T): Result<T, string> {
  try {
    return ok(read());
  } catch (error) {
    return err(`cannot be read: ${messageOf(error)}`);
  }
}
