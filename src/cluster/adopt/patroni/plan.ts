/**
 * The part of an adoption's plan that covers Patroni. Patroni's tags become the members' tags, and each
 * configured feature that guacamole does not carry over is reported.
 */
import { DEFAULT_TAGS, type MemberTags } from "../../member.ts";
import { type AdoptionHost, type AdoptionInput, standbyHosts } from "../host.ts";
import type { PlanPart } from "../part.ts";
import type { PatroniFeature, PatroniLocal, PatroniTags } from "./facts.ts";

/** The message for each feature, as the end of a sentence that starts with the feature's name. */
const FEATURE_MESSAGES: Readonly<Record<PatroniFeature, string>> = {
  callbacks:
    "no longer run. Put the program of on_role_change into guacamole.toml ([hooks] on-role-change, with the same arguments), and restart guacamole; the others have no counterpart",
  pre_promote: "no longer runs: a former primary is fenced without a script",
  before_stop: "no longer runs; [hooks] before-switchover in guacamole.toml runs before a switchover",
  watchdog: "is not used unless guacamole.toml has [watchdog], and only with async",
  failsafe_mode: "has no counterpart: a primary without a Raft majority stops only with async durability",
  check_timeline: "has no counterpart: timelines are always compared",
  create_replica_methods: "are not used: a standby is cloned from a member",
  maximum_lag_on_syncnode: "has no counterpart: whichever standbys answer first acknowledge a commit",
  nostream: "has no counterpart: the standby will stream",
  sync_priority: "has no counterpart: whichever standbys answer first acknowledge a commit",
  primary_start_timeout: "is not kept: use 'guacamole topology set --on-crash restart --restart-max 20s'",
  ttl: "and its other timeouts are not carried over: guacamole has one heartbeat timeout, 6.5 s by default. To change it: 'guacamole topology set --patience 30s'",
  "restapi.certfile":
    "means that load balancers check over HTTPS, but health-listen serves plain HTTP. Point their checks at guacamole before Patroni stops",
  "settings by role": "(parameters_primary, pg_hba_replica, …) do not follow a change of the primary",
  citus: "is not supported: the coordinator would not be told of a failover. Keep this cluster with Patroni",
  standby_cluster:
    "cannot be taken over. Promote the cluster first: remove that section with 'patronictl edit-config'. Or follow its source with a new cluster: 'guacamole init --follow'",
};

/** The features that prevent an adoption. All others cause only a warning. */
const BLOCKING_FEATURES: readonly PatroniFeature[] = ["citus", "standby_cluster"];

const DCS_READERS_WARNING =
  "Patroni's keys in etcd or Consul expire soon after it stops, even if it is paused. Programs that read them then cut clients off, so move them first: give vip-manager 'dcs-type: patroni', stop confd, and replace Consul's service registration and pgwatch's discovery with the members' addresses.";

const SYNC_HEALTH_CHECK_WARNING =
  "Load balancers that check /sync, /read-only-sync, /quorum or /async lose their standbys when Patroni stops or at the takeover: point them at /replica first. Afterwards commits wait for whichever standbys answer first, and these answer /quorum, and neither /sync nor /async.";

/**
 * Plans Patroni's tags and features. `durability.ts` plans its replication mode, and
 * `upstreams-and-delays.ts` its cascading replication.
 */
export function planPatroni(adoption: AdoptionInput): PlanPart {
  const { primary } = adoption;
  const hosts = [primary, ...standbyHosts(adoption)];
  const memberConfigs = hosts.flatMap((host) => {
    const local = host.facts.patroni?.local;
    return local?.ok === true ? [{ member: host.member, local: local.value }] : [];
  });
  const hasPriorities = memberConfigs.some(({ local }) => local.tags.failoverPriority !== null);
  const taggedMembers = memberConfigs.map((each) => ({
    ...each,
    tags: tagsToAdd(each.member.tags, each.local.tags, hasPriorities),
  }));
  const dynamic = primary.facts.patroni?.dynamic;
  const isUnderPatroni = hosts.some(({ facts }) => facts.patroni !== null);
  const isSynchronous =
    adoption.choices.durability === "quorum" || (dynamic?.ok === true && dynamic.value.synchronous !== null);
  const featureMessages = (isBlocking: boolean) =>
    (Object.keys(FEATURE_MESSAGES) as PatroniFeature[])
      .filter((feature) => BLOCKING_FEATURES.includes(feature) === isBlocking)
      .flatMap((feature) => {
        const names = memberConfigs.flatMap(({ member, local }) =>
          local.features.includes(feature) ? member.name : [],
        );
        const isClusterWide = dynamic?.ok === true && dynamic.value.features.includes(feature);
        const where = isClusterWide ? "" : `On ${names.join(", ")}: `;
        return isClusterWide || names.length > 0
          ? [`${where}Patroni's ${feature} ${FEATURE_MESSAGES[feature]}.`]
          : [];
      });
  const hasPromotableStandby = adoption.others.some(({ member }) => {
    const addedTags = taggedMembers.find((each) => each.member === member)?.tags;
    return !{ ...member.tags, ...addedTags }.isNoFailover;
  });
  return {
    changes: taggedMembers.flatMap(({ member, local, tags }) => {
      const [before, after] = [formatTags(member.tags), formatTags({ ...member.tags, ...tags })];
      const why = `Patroni's, from ${local.source}`;
      return before === after ? [] : [{ member: member.name, subject: "tags", before, after, why }];
    }),
    warnings: [
      ...(isUnderPatroni ? [DCS_READERS_WARNING] : []),
      ...memberConfigs.flatMap(({ member, local }) => lostTagWarnings(member.name, member.tags, local)),
      ...(memberConfigs.length === 0 || hasPromotableStandby || adoption.others.length === 0
        ? []
        : ["Every standby has the tag no-failover, so none is ever promoted."]),
      ...(isUnderPatroni && isSynchronous ? [SYNC_HEALTH_CHECK_WARNING] : []),
      ...featureMessages(false),
    ],
    obstacles: [...hosts.flatMap(unreadConfigObstacles), ...featureMessages(true)],
    tags: taggedMembers.flatMap(({ member, tags }) =>
      Object.keys(tags).length === 0 ? [] : [{ memberId: member.id, tags }],
    ),
  };
}

/**
 * Returns the Patroni tags to add to a member. The tags that an operator has already given the member are not
 * changed.
 */
function tagsToAdd(
  memberTags: MemberTags,
  patroniTags: PatroniTags,
  hasPriorities: boolean,
): Partial<MemberTags> {
  // A member without the tag has the priority 1 in Patroni, but would have 0 in guacamole.
  const failoverPriority = patroniTags.failoverPriority ?? 1;
  const shouldCopyPriority =
    hasPriorities &&
    !patroniTags.isNoFailover &&
    memberTags.failoverPriority === DEFAULT_TAGS.failoverPriority;
  const hasNewCustomTags = Object.keys(patroniTags.custom).some(
    (name) => !Object.hasOwn(memberTags.custom ?? {}, name),
  );
  return {
    ...(shouldCopyPriority ? { failoverPriority } : {}),
    ...(patroniTags.isNoFailover && !memberTags.isNoFailover ? { isNoFailover: true } : {}),
    ...(patroniTags.isNoSync && memberTags.isNoSync !== true ? { isNoSync: true } : {}),
    ...(patroniTags.isCloneFrom && memberTags.isCloneSource !== true ? { isCloneSource: true } : {}),
    ...(patroniTags.isNoLoadBalance && memberTags.isNoLoadBalance !== true ? { isNoLoadBalance: true } : {}),
    ...(hasNewCustomTags ? { custom: { ...patroniTags.custom, ...memberTags.custom } } : {}),
  };
}

function lostTagWarnings(name: string, memberTags: MemberTags, { tags }: PatroniLocal): readonly string[] {
  const { failoverPriority, unusable } = tags;
  const isOverruled =
    failoverPriority !== null && ![0, failoverPriority].includes(memberTags.failoverPriority);
  return [
    ...(isOverruled
      ? [
          `${name} keeps its failover-priority ${memberTags.failoverPriority}; Patroni's is ${failoverPriority}.`,
        ]
      : []),
    ...(unusable.length === 0
      ? []
      : [
          `On ${name}: Patroni's tags ${unusable.join(", ")} are not carried over. In guacamole, names and values have 1 to 60 letters, digits, dots, dashes or underscores.`,
        ]),
  ];
}

function unreadConfigObstacles({ member: { name }, facts: { patroni } }: AdoptionHost): readonly string[] {
  if (patroni === null || patroni.local.ok) return [];
  return [
    `Patroni has managed the data on ${name}, and its tags are not known: ${patroni.local.error}. On that host, copy patroni.yml to ${patroni.copyFile}, readable by PostgreSQL's system user. Its section 'tags' is enough, and an empty file says that there are none.`,
  ];
}

function formatTags(tags: MemberTags): string {
  const labels = [
    tags.isNoFailover ? "no-failover" : "",
    tags.failoverPriority === DEFAULT_TAGS.failoverPriority
      ? ""
      : `failover-priority ${tags.failoverPriority}`,
    tags.isNoSync === true ? "no-sync" : "",
    tags.isCloneSource === true ? "clone-source" : "",
    tags.isNoLoadBalance === true ? "no-load-balance" : "",
    tags.zone === undefined ? "" : `zone ${tags.zone}`,
    ...Object.entries(tags.custom ?? {}).map(([name, value]) => `${name}=${value}`),
  ].filter((tag) => tag !== "");
  return labels.length === 0 ? "none" : labels.join(", ");
}
