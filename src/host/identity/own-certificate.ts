/** The owner's certificate for the API. Its files are read again when they change. */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { certificatesIn } from "../../base/pem.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { readTextFile } from "../../cli/client/read-text.ts";
import type { CertificateFiles } from "../../config/custom-tls-config.ts";

/** A certificate and a key that fit. */
export interface OwnCertificate {
  readonly cert: string;
  readonly key: string;
  readonly endsAtMs: number;
}

/** The result of a look at the files. */
export type CertificateReload =
  | { readonly kind: "unchanged" }
  | { readonly kind: "changed"; readonly certificate: OwnCertificate }
  /** The files have changed or cannot be read, and their contents are unusable. */
  | { readonly kind: "unusable"; readonly why: string };

export class OwnCertificateFiles {
  readonly #files: CertificateFiles;
  #present: OwnCertificate;
  /** What is wrong with the present files. The previous certificate stays in use. */
  #problem: string | null = null;

  private constructor(files: CertificateFiles, present: OwnCertificate) {
    this.#files = files;
    this.#present = present;
  }

  /** @returns why the files are unusable, for people, with the keys of the configuration. */
  static read(files: CertificateFiles): Result<OwnCertificateFiles, string> {
    const read = readPair(files);
    return read.ok ? ok(new OwnCertificateFiles(files, read.value)) : read;
  }

  get present(): OwnCertificate {
    return this.#present;
  }

  get problem(): string | null {
    return this.#problem;
  }

  /** Each change is reported once, also an invalid one. */
  look(): CertificateReload {
    const read = readPair(this.#files);
    if (!read.ok) {
      if (read.error === this.#problem) return { kind: "unchanged" };
      this.#problem = read.error;
      return { kind: "unusable", why: read.error };
    }
    this.#problem = null;
    if (read.value.cert === this.#present.cert && read.value.key === this.#present.key)
      return { kind: "unchanged" };
    this.#present = read.value;
    return { kind: "changed", certificate: read.value };
  }
}

const API_KEYS = "[api] certificate-file and key-file in guacamole.toml";

/** @param keys where the configuration names the files, for errors. */
export function readPair(
  { certificateFile, keyFile }: CertificateFiles,
  keys = API_KEYS,
): Result<OwnCertificate, string> {
  const chain = readChain(certificateFile, keys);
  if (!chain.ok) return chain;
  const key = readPem(keyFile, keys);
  if (!key.ok) return key;
  let privateKey: KeyObject;
  try {
    privateKey = createPrivateKey(key.value);
  } catch {
    return err(
      `${keyFile} has no private key in PEM, one of an unusable kind, or one with a passphrase (${keys})`,
    );
  }
  // Some CAs put the intermediate certificates first, but clients need them after the server's own.
  const own = chain.value.find(({ certificate }) => certificate.checkPrivateKey(privateKey));
  if (own === undefined)
    return err(`the key in ${keyFile} does not belong to the certificate in ${certificateFile} (${keys})`);
  const cert = [own, ...chain.value.filter((each) => each !== own)].map(({ pem }) => pem).join("");
  return ok({ cert, key: key.value, endsAtMs: Date.parse(own.certificate.validTo) });
}

interface Link {
  readonly pem: string;
  readonly certificate: X509Certificate;
}

export function readChain(certificateFile: string, keys: string): Result<readonly Link[], string> {
  const text = readPem(certificateFile, keys);
  if (!text.ok) return text;
  const pems = certificatesIn(text.value);
  if (!pems.ok) return err(`${certificateFile} ${pems.error} (${keys})`);
  const links: Link[] = [];
  for (const [index, pem] of pems.value.entries())
    try {
      links.push({ pem, certificate: new X509Certificate(pem) });
    } catch {
      return err(
        `${certificateFile}: certificate ${index + 1} of ${pems.value.length} cannot be read (${keys})`,
      );
    }
  return ok(links);
}

function readPem(path: string, keys: string): Result<string, string> {
  const text = readTextFile(path);
  return text.ok ? text : err(`${text.error} (${keys})`);
}
