/** A member's tags for load balancers, from all places that can have some. */
import { CUSTOM_TAG, type MemberTags } from "../member.ts";

export interface Balancing {
  /** `no-load-balance`: health checks send readers to other standbys. */
  readonly isExcluded: boolean;
  /** The tags in `custom`, for `?tag_NAME=VALUE`. */
  readonly tags: Readonly<Record<string, string>>;
}

/**
 * @param ofFile guacamole.toml, which wins where several have a tag.
 * @param ofFormer the manager of a server that is not taken over yet: load balancers get the answers that it gave.
 */
export function balancingOf(ofFile: Balancing, tags?: MemberTags, ofFormer?: Balancing): Balancing {
  return {
    isExcluded: ofFile.isExcluded || tags?.isNoLoadBalance === true || ofFormer?.isExcluded === true,
    tags: { ...ofFormer?.tags, ...tags?.custom, ...ofFile.tags },
  };
}

/** `dc=ams, disk=ssd`. Null: that is not its form. */
export function parseCustomTags(text: string): Readonly<Record<string, string>> | null {
  const tags = text
    .split(/[\s,]+/)
    .filter((each) => each !== "")
    .map((each) => CUSTOM_TAG.exec(each)?.slice(1) ?? null);
  return tags.includes(null) ? null : Object.fromEntries(tags.filter((tag) => tag !== null));
}
