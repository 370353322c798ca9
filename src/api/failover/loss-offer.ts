/**
 * The token with which an operator accepts a loss of commits. It contains the epoch (the old primary's term
 * of office), the member to promote, that member's WAL position and an expiry time. It is signed with a key
 * that only members have, so nobody can accept a loss that was not shown, or accept it too late.
 */
import { createHash } from "node:crypto";
import type { Epoch, MemberId, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type LossyPromotionOption, warningsOf } from "../../decision/failover/offer-loss.ts";
import { hasValidSignature, textSignatureOf } from "../http/text-signature.ts";

export interface OfferedLoss {
  readonly epoch: Epoch;
  readonly memberId: MemberId;
  readonly position: Position;
  readonly expiresAtMs: number;
  /** Stands for the members that were shown as having more, or perhaps more. Absent if there were none. */
  readonly warningDigest?: string | undefined;
}

/** Returns the value of `warningDigest` for an offer. */
export function warningDigestOf(offer: LossyPromotionOption): string | undefined {
  const warnings = warningsOf(offer);
  return warnings.length === 0
    ? undefined
    : createHash("sha256").update(warnings.join()).digest("hex").slice(0, 8);
}

const TOKEN_PATTERN =
  /^((\d{1,15}):([0-9a-f-]{36}):(\d{1,10}):(\d{1,16}):(\d{1,16})(?::([0-9a-f]{8}))?):([0-9a-f]{32})$/;

/**
 * Creates the signed token for an offered loss.
 * @param key the private key of the cluster's CA, as for `textSignatureOf`.
 */
export function formatLossOffer(
  { epoch, memberId, position, expiresAtMs, warningDigest }: OfferedLoss,
  key: string,
): string {
  const fields = [
    epoch,
    memberId,
    position.timeline,
    position.lsn,
    expiresAtMs,
    ...(warningDigest === undefined ? [] : [warningDigest]),
  ].join(":");
  return `${fields}:${textSignatureOf("loss-offer", fields, key)}`;
}

/**
 * Parses a token and verifies its signature. An error is the rest of a sentence whose subject is the token.
 */
export function parseLossOffer(token: string, key: string): Result<OfferedLoss, string> {
  const match = TOKEN_PATTERN.exec(token);
  if (match === null) return err("is not a token from 'guacamole explain'");
  const [, fields = "", epoch, memberId = "", timeline, lsn, expiresAtMs, warningDigest, signature = ""] =
    match;
  if (!hasValidSignature(signature, "loss-offer", fields, key))
    return err("was not created by this cluster, or was changed");
  return ok({
    epoch: Number(epoch) as Epoch,
    memberId: memberId as MemberId,
    position: { timeline: Number(timeline) as TimelineId, lsn: Number(lsn) as Lsn },
    expiresAtMs: Number(expiresAtMs),
    ...(warningDigest !== undefined && { warningDigest }),
  });
}
