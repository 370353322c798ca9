/**
 * Creates and uses the key of releases. It is a directory with a minisign key, which signs the checksums, and
 * an OpenPGP key, because apt verifies nothing else. Neither has a passphrase, so that a workflow can sign.
 */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { run, write } from "../package-tree.ts";

const MINISIGN_SECRET = "minisign.key";
const MINISIGN_PUBLIC = "minisign.pub";
const OPENPGP_SECRET = "openpgp.key";

type Gpg = (...args: readonly string[]) => string;

export interface PublicKeys {
  /** The text of minisign's file: a comment, and the key on the second line. */
  readonly minisign: string;
  /** The key in ASCII armour. */
  readonly openPgp: string;
}

/** @throws {Error} if the directory has files already. */
export function createKey(directory: string): void {
  if (existsSync(directory) && readdirSync(directory).length > 0)
    throw new Error(`${directory} is not empty, and a key is never overwritten. Choose a new directory.`);
  mkdirSync(dirname(directory), { recursive: true });
  const unfinished = mkdtempSync(`${directory}.unfinished-`);
  try {
    run(["minisign", "-G", "-W", "-s", MINISIGN_SECRET, "-p", MINISIGN_PUBLIC], unfinished);
    chmodSync(join(unfinished, MINISIGN_SECRET), 0o600);
    withGpg((gpg) => {
      gpg("--passphrase=", "--quick-generate-key", "guacamole releases", "ed25519", "sign", "never");
      write(join(unfinished, OPENPGP_SECRET), gpg("--armor", "--export-secret-keys"), 0o600);
    });
    renameSync(unfinished, directory);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}

/** Signs a sample with both keys, and returns their public parts. @throws {Error} if a key cannot sign. */
export function checkKey(key: string): PublicKeys {
  const missing = [MINISIGN_SECRET, MINISIGN_PUBLIC, OPENPGP_SECRET].filter(
    (name) => !existsSync(join(key, name)),
  );
  if (missing.length > 0)
    throw new Error(`${key} lacks ${missing.join(", ")}. 'make release-key KEY=DIRECTORY' creates a key.`);
  return withGpg((gpg, scratch) => {
    const sample = join(scratch, "sample");
    write(sample, "sample\n");
    signWithMinisign(key, sample, "sample");
    gpg("--import", join(key, OPENPGP_SECRET));
    gpg("--clearsign", sample);
    return {
      minisign: readFileSync(join(key, MINISIGN_PUBLIC), "utf8"),
      openPgp: gpg("--armor", "--export"),
    };
  });
}

/** Writes `FILE.minisig`, and verifies it, because the public key might belong to another secret key. */
export function signWithMinisign(key: string, file: string, comment: string): void {
  run(["minisign", "-S", "-s", join(key, MINISIGN_SECRET), "-t", comment, "-m", file]);
  verifyWithMinisign(key, file);
}

/** @throws {Error} unless `FILE.minisig` is this key's signature of the file. */
export function verifyWithMinisign(key: string, file: string): void {
  run(["minisign", "-V", "-p", join(key, MINISIGN_PUBLIC), "-m", file]);
}

/** Returns the text of a file with an OpenPGP signature around it. */
export function clearSign(key: string, file: string): string {
  return withGpg((gpg) => {
    gpg("--import", join(key, OPENPGP_SECRET));
    return gpg("--digest-algo=SHA512", "--output=-", "--clearsign", file);
  });
}

/** Gives gpg a temporary home, so that the user's own keys and agent are not involved. */
function withGpg<T>(work: (gpg: Gpg, home: string) => T): T {
  const home = mkdtempSync(join(tmpdir(), "guacamole-gpg-"));
  try {
    return work(
      (...args) => run(["gpg", "--homedir", home, "--batch", "--pinentry-mode=loopback", ...args]),
      home,
    );
  } finally {
    try {
      run(["gpgconf", "--homedir", home, "--kill", "all"]);
    } finally {
      rmSync(home, { recursive: true, force: true });
    }
  }
}
