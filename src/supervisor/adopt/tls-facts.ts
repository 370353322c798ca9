import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { tlsSetting } from "../../cluster/adopt/certificates.ts";
import type { ExistingServer } from "../../cluster/adopt/existing-server.ts";
import type { FormerTls, TlsFacts } from "../../cluster/adopt/tls-facts.ts";
import type { OwnTlsInUse } from "../../cluster/identity/own-tls.ts";
import { type CertificateSummary, summariesOf } from "../identity/tls-files.ts";
import type { StatePaths } from "../state-directory.ts";

/** @param server null: none was read here. */
export function readTlsFacts(
  server: ExistingServer | null,
  paths: StatePaths,
  offered: OwnTlsInUse,
): TlsFacts {
  const { dataDirectory } = paths;
  return {
    former: server === null || tlsSetting(server, "ssl") === "off" ? null : formerTls(server, dataDirectory),
    offered,
    places: {
      certificate: paths.certificateFile,
      key: paths.keyFile,
      authorities: paths.caFile,
      revocations: paths.revocationsFile,
    },
    dataDirectory,
  };
}

function formerTls(server: ExistingServer, dataDirectory: string): FormerTls {
  const [caFile = null, crlFile = null, crlDirectory = null] = (
    ["ssl_ca_file", "ssl_crl_file", "ssl_crl_dir"] as const
  )
    .map((name) => tlsSetting(server, name))
    .map((value) => (value === "" ? null : resolve(dataDirectory, value)));
  const certificateFile = resolve(dataDirectory, tlsSetting(server, "ssl_cert_file"));
  return {
    certificateFile,
    keyFile: resolve(dataDirectory, tlsSetting(server, "ssl_key_file")),
    caFile,
    crlFile,
    crlDirectory,
    issuer: readSummaries(certificateFile)?.[0]?.issuer ?? null,
    authorities: caFile === null ? [] : (readSummaries(caFile)?.map(({ sha256 }) => sha256) ?? null),
  };
}

function readSummaries(file: string): readonly CertificateSummary[] | null {
  try {
    return summariesOf(readFileSync(file, "utf8"));
  } catch {
    // It may have been removed since the server read it. The plan says that it is not known.
    return null;
  }
}
