/** The owner's files for PostgreSQL's port, as a member has read them. */
import type { CertificatePath, OwnTls } from "./own-tls.ts";

export type Shown = NonNullable<OwnTls["shown"]> & {
  readonly endsAtMs: number;
  readonly path: CertificatePath;
};

export type Clients = NonNullable<OwnTls["clients"]> & { readonly cover: ListsCover | null };

/** What revocation lists cover. */
export interface ListsCover {
  /** The names of the CAs without a list. */
  readonly unlisted: readonly string[];
  /** For each CA that has lists, when each of them is valid. */
  readonly spans: readonly (readonly { readonly startsAtMs: number; readonly endsAtMs: number }[])[];
  /** When the first CA's last list expires. Null: none does. */
  readonly endsAtMs: number | null;
}
