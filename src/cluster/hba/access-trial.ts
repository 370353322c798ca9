/** The result of letting a PostgreSQL read new rules before they are used. */
export type AccessTrial =
  | { readonly kind: "good"; readonly version: string }
  | { readonly kind: "bad"; readonly version: string; readonly faults: readonly AccessFault[] }
  /** They could not be checked, so nothing is known about them. */
  | { readonly kind: "untried"; readonly why: string };

export interface AccessFault {
  /** The checked line. Null: PostgreSQL names none. */
  readonly line: string | null;
  /** PostgreSQL's own message. */
  readonly message: string;
}

/** For people, one sentence. */
export function describeFault({ line, message }: AccessFault): string {
  return line === null ? message : `'${line.replace(/\s+/g, " ")}': ${message}`;
}
