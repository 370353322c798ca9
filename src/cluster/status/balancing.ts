/** Merges a member's tags for load balancers from all their sources. */
import { CUSTOM_TAG_PATTERN, type MemberTags } from "../member.ts";

/** The tags of a member that affect the answers to load balancers. */
export interface LoadBalancerTags {
  /** True with the tag `no-load-balance`: the health checks then send readers to other standbys. */
  readonly isExcluded: boolean;
  /** The tags in `custom`, which a health check can require with `?tag_NAME=VALUE`. */
  readonly tags: Readonly<Record<string, string>>;
}

/**
 * Merges the tags.
 * @param fromConfigFile the tags in guacamole.toml, which win if several sources have the same tag.
 * @param fromFormerManager the tags from the former manager of a server that is not adopted yet, so that load
 * balancers get the same answers as before.
 */
export function mergeLoadBalancerTags(
  fromConfigFile: LoadBalancerTags,
  tags?: MemberTags,
  fromFormerManager?: LoadBalancerTags,
): LoadBalancerTags {
  return {
    isExcluded:
      fromConfigFile.isExcluded || tags?.isNoLoadBalance === true || fromFormerManager?.isExcluded === true,
    tags: { ...fromFormerManager?.tags, ...tags?.custom, ...fromConfigFile.tags },
  };
}

/** Parses custom tags such as `dc=ams, disk=ssd`. Returns null if the text has another format. */
export function parseCustomTags(text: string): Readonly<Record<string, string>> | null {
  const tags = text
    .split(/[\s,]+/)
    .filter((each) => each !== "")
    .map((each) => CUSTOM_TAG_PATTERN.exec(each)?.slice(1) ?? null);
  return tags.includes(null) ? null : Object.fromEntries(tags.filter((tag) => tag !== null));
}
