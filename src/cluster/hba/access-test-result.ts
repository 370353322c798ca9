import { MASK } from "../spec/secrets.ts";
import { SECRET_OPTIONS } from "./hba-rule.ts";

/**
 * The result of letting PostgreSQL parse new `pg_hba.conf` and `pg_ident.conf` lines before they are used.
 * `version` is the version of that PostgreSQL.
 */
export type AccessTestResult =
  | { readonly kind: "good"; readonly version: string }
  | { readonly kind: "bad"; readonly version: string; readonly faults: readonly AccessFault[] }
  /** The test could not run, so it is unknown whether the rules are valid. */
  | { readonly kind: "untried"; readonly why: string };

export interface AccessFault {
  /** The text of the rejected line, or null if PostgreSQL names no line of `pg_hba.conf`. */
  readonly line: string | null;
  /** PostgreSQL's own message. */
  readonly message: string;
}

/** Formats an error as one sentence for people, without the secrets in the rejected line. */
export function describeFault({ line, message }: AccessFault): string {
  return line === null ? message : `'${replaceSecretOptions(line, MASK).replace(/\s+/g, " ")}': ${message}`;
}

/** Returns a line of `pg_hba.conf` in which each secret option has the value `replacement`. */
export function replaceSecretOptions(line: string, replacement: string): string {
  return line.replace(/(?:"[^"]*"|[^\s"])+/g, (token) => {
    const name = /^"?(\w+)=/.exec(token)?.[1] ?? "";
    return SECRET_OPTIONS.has(name) ? `${name}=${replacement}` : token;
  });
}
