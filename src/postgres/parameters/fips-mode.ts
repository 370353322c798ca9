/** Finds out whether the host's OpenSSL, which PostgreSQL uses, offers only the algorithms that FIPS allows. */
import { readFileSync } from "node:fs";
import type { Environment } from "../../system/program.ts";

const KERNEL_FLAG_FILE = "/proc/sys/crypto/fips_enabled";
/** OpenSSL's configuration file on Debian's and on Red Hat's systems. */
const OPENSSL_FILES = ["/etc/ssl/openssl.cnf", "/etc/pki/tls/openssl.cnf"];

/**
 * Checks the two switches for FIPS mode. The distributions' OpenSSL follows the kernel's flag, and container
 * images turn the mode on in OpenSSL's configuration file.
 */
export function isFipsMode(environment: Environment, kernelFlagFile = KERNEL_FLAG_FILE): boolean {
  const ownFile = environment["OPENSSL_CONF"];
  return (
    textOf(kernelFlagFile).trim() === "1" ||
    (ownFile === undefined ? OPENSSL_FILES : [ownFile]).some((file) =>
      /^\s*default_properties\s*=[^#\n]*\bfips=yes/m.test(textOf(file)),
    )
  );
}

/** A file that this user cannot read counts as empty, because PostgreSQL's OpenSSL cannot read it either. */
function textOf(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
