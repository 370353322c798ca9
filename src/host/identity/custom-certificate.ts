/**
 * Reads a custom certificate, which the user supplies in files that `guacamole.toml` names. The API's files
 * are read again at each check, so that a change is noticed.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { certificatesIn } from "../../base/pem.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { CertificateFiles } from "../../config/custom-tls-config.ts";
import { readTextFile } from "../../disk/text-file.ts";

/** A certificate chain, and the private key that belongs to it. */
export interface CustomCertificate {
  readonly cert: string;
  readonly key: string;
  readonly endsAtMs: number;
}

/** The result of reading the files again. */
export type CertificateReload =
  | { readonly kind: "unchanged" }
  | { readonly kind: "changed"; readonly certificate: CustomCertificate }
  /**
   * The files cannot be read or their contents are unusable, for another reason than at the previous check.
   */
  | { readonly kind: "unusable"; readonly why: string };

export class CustomCertificateFiles {
  readonly #files: CertificateFiles;
  #present: CustomCertificate;
  /** Why the present files are unusable, or null. The previous certificate stays in use meanwhile. */
  #problem: string | null = null;

  private constructor(files: CertificateFiles, present: CustomCertificate) {
    this.#files = files;
    this.#present = present;
  }

  /**
   * Reads the files for the first time. An error says why they are unusable, and names the configuration
   * keys.
   */
  static read(files: CertificateFiles): Result<CustomCertificateFiles, string> {
    const read = readCertificateAndKey(files);
    return read.ok ? ok(new CustomCertificateFiles(files, read.value)) : read;
  }

  get present(): CustomCertificate {
    return this.#present;
  }

  get problem(): string | null {
    return this.#problem;
  }

  /** Reads the files again. Each change is reported once, even a change to unusable contents. */
  reload(): CertificateReload {
    const read = readCertificateAndKey(this.#files);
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

const API_CONFIG_KEYS = "[api] certificate-file and key-file in guacamole.toml";

/**
 * Reads a certificate chain and its private key.
 * @param configKeys the configuration keys that name the files, for error messages.
 */
export function readCertificateAndKey(
  { certificateFile, keyFile }: CertificateFiles,
  configKeys = API_CONFIG_KEYS,
): Result<CustomCertificate, string> {
  const chain = readChain(certificateFile, configKeys);
  if (!chain.ok) return chain;
  const key = readPem(keyFile, configKeys);
  if (!key.ok) return key;
  let privateKey: KeyObject;
  try {
    privateKey = createPrivateKey(key.value);
  } catch {
    return err(
      `${keyFile} has no private key in PEM, one of an unusable kind, or one with a passphrase (${configKeys})`,
    );
  }
  // Some CAs put the intermediate certificates first, but clients need the server's certificate first.
  const leaf = chain.value.find(({ certificate }) => certificate.checkPrivateKey(privateKey));
  if (leaf === undefined)
    return err(
      `the key in ${keyFile} does not belong to the certificate in ${certificateFile} (${configKeys})`,
    );
  const cert = [leaf, ...chain.value.filter((each) => each !== leaf)].map(({ pem }) => pem).join("");
  return ok({ cert, key: key.value, endsAtMs: Date.parse(leaf.certificate.validTo) });
}

interface ChainEntry {
  readonly pem: string;
  readonly certificate: X509Certificate;
}

export function readChain(
  certificateFile: string,
  configKeys: string,
): Result<readonly ChainEntry[], string> {
  const text = readPem(certificateFile, configKeys);
  if (!text.ok) return text;
  const pems = certificatesIn(text.value);
  if (!pems.ok) return err(`${certificateFile} ${pems.error} (${configKeys})`);
  const entries: ChainEntry[] = [];
  for (const [index, pem] of pems.value.entries())
    try {
      entries.push({ pem, certificate: new X509Certificate(pem) });
    } catch {
      return err(
        `${certificateFile}: certificate ${index + 1} of ${pems.value.length} cannot be read (${configKeys})`,
      );
    }
  return ok(entries);
}

function readPem(path: string, configKeys: string): Result<string, string> {
  const text = readTextFile(path);
  return text.ok ? text : err(`${text.error} (${configKeys})`);
}
