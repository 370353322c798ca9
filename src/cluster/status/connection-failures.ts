/** Why a member's attempts to connect to other members fail. */
import type { MemberId } from "../../base/ids.ts";

/** The reason of the latest failed attempt, for each member to which there is no working connection. */
export type ConnectionFailures = Readonly<Partial<Record<MemberId, string>>>;

/**
 * The reason if the other member closes the connection between the TLS handshake and its hello. Bun verifies a
 * client's certificate only after the handshake, and then lets the server send nothing, not even an alert.
 */
export const CERTIFICATE_PROBABLY_REFUSED =
  "it answers, but closes the connection after the TLS handshake, so it probably refuses the certificate that it is shown";

/** Checks whether a wrong clock on either host would cause this failure. */
export function mayComeFromClock(reason: string): boolean {
  return reason === CERTIFICATE_PROBABLY_REFUSED || /certificate (is not yet valid|has expired)/.test(reason);
}
