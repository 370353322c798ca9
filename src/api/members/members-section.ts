/**
 * The section `members` of a spec document, which has each member's tags by the member's name. The tags are
 * stored with the members, so the stored spec and its versions do not contain them.
 */
import { type Static, t } from "elysia";
import { isSameJson } from "../../base/json-hash.ts";
import { type MemberTags, type TagChange, withTags } from "../../cluster/member.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { NO_EXTRA_PROPERTIES } from "../http/schema.ts";
import { TAG_CHANGES } from "./member-documents.ts";

export const members = {
  key: "members",
  scope: "operator",
  schema: t.Record(
    t.String(),
    t.Object(TAG_CHANGES, { ...NO_EXTRA_PROPERTIES, description: "Tags that are omitted are unchanged" }),
    {
      maxProperties: 1_000,
      description:
        "Tags, by member name. Only `spec export --full` shows them, and a rollback does not change them",
    },
  ),
} as const;

export type SentTags = Static<typeof members.schema>;

/** The value of each tag that was never set. */
const UNSET_TAGS = {
  failoverPriority: 0,
  isNoFailover: false,
  isNoSync: false,
  isCloneSource: false,
  zone: "",
  isNoLoadBalance: false,
  custom: {},
} as const satisfies Required<MemberTags>;

interface TagChanges {
  /** Only the tags that differ from the current ones. */
  readonly tags: readonly TagChange[];
  /** The cluster state with the changed tags applied. */
  readonly state: ClusterState;
  readonly notices: readonly string[];
}

/**
 * Compares the tags in a request with the current ones. A name that belongs to no member is no error, because
 * the same spec file is used while a host is replaced, and before a host is added. Such a name gets a notice
 * each time.
 */
export function tagChangesOf(state: ClusterState, sent: SentTags = {}): TagChanges {
  const tags: TagChange[] = [];
  const updatedMembers = state.members.map((member) => {
    if (!Object.hasOwn(sent, member.name)) return member;
    const currentTags: Readonly<Record<string, unknown>> = { ...UNSET_TAGS, ...member.tags };
    const changedTags = Object.entries(sent[member.name] ?? {})
      .map(([tag, value]) => [tag, value ?? UNSET_TAGS.zone] as const)
      .filter(([tag, value]) => !isSameJson(value, currentTags[tag]));
    if (changedTags.length === 0) return member;
    const change: Partial<MemberTags> = Object.fromEntries(changedTags);
    tags.push({ memberId: member.id, tags: change });
    return withTags(member, change);
  });
  const names = state.members.map(({ name }) => name);
  const notices = Object.keys(sent)
    .filter((name) => !names.includes(name))
    .map(
      (name) =>
        `members: ${JSON.stringify(name.slice(0, 60))} was skipped, because the members are ${names.join(", ")}. Correct the name, or apply this again when that host has joined.`,
    );
  return { tags, state: tags.length === 0 ? state : { ...state, members: updatedMembers }, notices };
}

/**
 * Returns the section in the form of a request: each member, with those of its tags that differ from the
 * defaults.
 */
export function describeTags(state: ClusterState): SentTags {
  const unset: Readonly<Record<string, unknown>> = UNSET_TAGS;
  const nonDefaultTagsOf = (tags: MemberTags) =>
    Object.entries(tags).filter(([tag, value]) => !isSameJson(value, unset[tag]));
  const sorted = state.members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return Object.fromEntries(
    sorted.map(({ name, tags }) => [
      name,
      Object.fromEntries(nonDefaultTagsOf(tags).sort(([a], [b]) => (a < b ? -1 : 1))),
    ]),
  );
}
