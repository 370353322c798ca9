/**
 * Decides by their validity dates whether custom TLS files may be used now. PostgreSQL loads the files
 * whatever their dates are, and the handshakes then fail.
 */

import type { CustomTlsInUse } from "../../cluster/identity/custom-tls.ts";
import type { CustomClientCas, CustomServerCertificate } from "../../cluster/identity/custom-tls-files.ts";

const formatIsoTime = (ms: number) => new Date(ms).toISOString();
const formatNotYetValid = (ms: number) =>
  `is valid only from ${formatIsoTime(ms)} by this host's clock, and will be used from then on`;

function chainExpiryOf({
  endsAtMs,
  path,
}: Pick<NonNullable<CustomTlsInUse["shown"]>, "endsAtMs" | "path">): number {
  return Math.min(endsAtMs, path?.intermediatesEndAtMs ?? endsAtMs);
}

/**
 * Returns why the new server certificate must not be used now, or null if it may. An expired certificate is
 * refused only while the custom certificate in use is still valid.
 */
export function whyDeferServerCertificate(
  next: CustomServerCertificate,
  { shown }: CustomTlsInUse,
  wallMs: number,
): string | null {
  const subject = "a certificate in certificate-file";
  if (next.path.startsAtMs > wallMs) return `${subject} ${formatNotYetValid(next.path.startsAtMs)}`;
  const isWorse = chainExpiryOf(next) <= wallMs && shown !== null && chainExpiryOf(shown) > wallMs;
  return isWorse ? `${subject} expired at ${formatIsoTime(chainExpiryOf(next))}: replace it` : null;
}

/**
 * Returns why the new client CAs must not be used now because of the dates of their revocation lists, or null
 * if they may. OpenSSL needs one valid list of each CA. Expired lists are refused only while the lists in use
 * are still valid.
 */
export function whyDeferClientCas(
  { cover }: CustomClientCas,
  inUse: CustomTlsInUse,
  wallMs: number,
): string | null {
  if (cover === null) return null;
  const subject = "a revocation list in client-crl-file";
  const starts = cover.spans
    .map((group) => group.filter(({ endsAtMs }) => endsAtMs > wallMs).map(({ startsAtMs }) => startsAtMs))
    .flatMap((group) => (group.length === 0 ? [] : [Math.min(...group)]));
  const startsAtMs = Math.max(...starts);
  if (startsAtMs > wallMs) return `${subject} ${formatNotYetValid(startsAtMs)}`;
  const areListsInUseValid =
    inUse.hasClientRevocations && (inUse.listsEndAtMs ?? Number.POSITIVE_INFINITY) > wallMs;
  return areListsInUseValid && cover.endsAtMs !== null && cover.endsAtMs <= wallMs
    ? `${subject} expired at ${formatIsoTime(cover.endsAtMs)}: replace it`
    : null;
}
