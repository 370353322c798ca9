import { type MemberId, parseMemberId } from "../../base/ids.ts";
import { err, type Result } from "../../base/result.ts";

/** The prefix of the common name in a member's certificate. The member's id follows it. */
export const MEMBER_NAME_PREFIX = "guacamole-member-";

/** Returns the common name in a member's certificate, which `pg_ident.conf` maps and other members check. */
export function commonNameOf(memberId: MemberId): string {
  return `${MEMBER_NAME_PREFIX}${memberId}`;
}

/** Returns the id of the member with this common name, or an error if the name is not a member's. */
export function memberIdOf(commonName: string): Result<MemberId, string> {
  if (!commonName.startsWith(MEMBER_NAME_PREFIX)) return err(`'${commonName}' is not a member's common name`);
  return parseMemberId(commonName.slice(MEMBER_NAME_PREFIX.length));
}
