/** Interprets Patroni's configuration documents as Patroni 3 and 4 do (`tags.py`, `global_config.py`). */

import { isRecord } from "../../../base/records.ts";
import { CUSTOM_TAG_PATTERN } from "../../member.ts";
import type { PatroniDynamic, PatroniFeature, PatroniLocal, PatroniSlot, PatroniTags } from "./facts.ts";

export type Section = Readonly<Record<string, unknown>>;

/** Returns the value if it is a mapping. Any other value is treated as an empty section. */
export function sectionOf(value: unknown): Section {
  return isRecord(value) ? value : {};
}

const MAX_LAG_BYTES_DEFAULT = 1024 * 1024;

/** Reads Patroni's cluster-wide configuration. @param document the parsed patroni.dynamic.json. */
export function parsePatroniDynamicConfig(document: Section): PatroniDynamic {
  const mode = document["synchronous_mode"];
  const isSynchronous = parsePatroniBoolean(mode) || String(mode).toLowerCase() === "quorum";
  const isStrict = parsePatroniBoolean(document["synchronous_mode_strict"]);
  const count = Math.max(integerOf(document["synchronous_node_count"]) ?? 1, isStrict ? 1 : 0);
  const standbyCluster = sectionOf(document["standby_cluster"]);
  return {
    isPaused: parsePatroniBoolean(document["pause"]),
    synchronous: isSynchronous && count > 0 ? { count, isStrict } : null,
    maxLagBytes: Math.max(0, integerOf(document["maximum_lag_on_failover"]) ?? MAX_LAG_BYTES_DEFAULT),
    slots: slotsOf(document),
    features: [
      ...featuresOfPostgres(document),
      ...enabledFeatures({
        check_timeline: parsePatroniBoolean(document["check_timeline"]),
        failsafe_mode: parsePatroniBoolean(document["failsafe_mode"]),
        maximum_lag_on_syncnode: (integerOf(document["maximum_lag_on_syncnode"]) ?? 0) > 0,
        primary_start_timeout: "primary_start_timeout" in document || "master_start_timeout" in document,
        standby_cluster: ["host", "port", "restore_command"].some((key) => isTruthy(standbyCluster[key])),
        ttl: ["ttl", "loop_wait", "retry_timeout"].some((key) => key in document),
      }),
    ],
  };
}

/** Reads Patroni's configuration of one host. @param document the parsed patroni.yml. */
export function parsePatroniLocalConfig(document: Section, source: string): PatroniLocal {
  const tags = sectionOf(document["tags"]);
  const watchdog = document["watchdog"];
  return {
    source,
    name: textOf(document["name"] ?? sectionOf(document["postgresql"])["name"]),
    apiPort: integerOf(/:(\d+)$/.exec(textOf(sectionOf(document["restapi"])["listen"]) ?? "")?.[1]),
    tags: tagsOf(tags),
    features: [
      ...featuresOfPostgres(document),
      ...enabledFeatures({
        citus: isTruthy(document["citus"]),
        nostream: parsePatroniBoolean(tags["nostream"]),
        "restapi.certfile": isTruthy(sectionOf(document["restapi"])["certfile"]),
        sync_priority: (integerOf(tags["sync_priority"]) ?? 0) > 1,
        watchdog: isTruthy(watchdog) && isTruthy(sectionOf(watchdog)["mode"] ?? "automatic"),
      }),
    ],
  };
}

/** Derives a slot name from a member's name, as Patroni's `slot_name_from_member_name` does. */
export function memberSlotOfPatroni(name: string): string {
  const escaped = (char: string) =>
    "-.".includes(char) ? "_" : `u${String(char.codePointAt(0)).padStart(4, "0")}`;
  return name
    .toLowerCase()
    .replace(/[^a-z0-9_]/gu, escaped)
    .slice(0, 63);
}

/**
 * Returns the features in the section `postgresql`, which both patroni.yml and patroni.dynamic.json may have.
 */
function featuresOfPostgres(document: Section): readonly PatroniFeature[] {
  const postgres = sectionOf(document["postgresql"]);
  // Patroni also accepts the key's older name, which Spilo writes.
  const methods = postgres["create_replica_methods"] ?? postgres["create_replica_method"];
  return enabledFeatures({
    callbacks: isTruthy(postgres["callbacks"]),
    pre_promote: isTruthy(postgres["pre_promote"]),
    before_stop: isTruthy(postgres["before_stop"]),
    create_replica_methods: Array.isArray(methods) && methods.some((method) => method !== "basebackup"),
    "settings by role": Object.keys(postgres).some((key) =>
      /^(parameters|pg_hba|pg_ident)_(primary|replica|standby_leader)$/.test(key),
    ),
  });
}

function enabledFeatures(flags: Partial<Record<PatroniFeature, boolean>>): readonly PatroniFeature[] {
  return (Object.keys(flags) as PatroniFeature[]).filter((feature) => flags[feature]);
}

function slotsOf(document: Section): readonly PatroniSlot[] {
  if (!parsePatroniBoolean(sectionOf(document["postgresql"])["use_slots"] ?? true)) return [];
  const slotSections = ["permanent_replication_slots", "permanent_slots", "slots"].map(
    (key) => document[key],
  );
  return Object.entries(sectionOf(slotSections.find(isTruthy))).flatMap(([name, value]): PatroniSlot[] => {
    const { type, ...slot } = sectionOf(value);
    const [database, plugin] = [textOf(slot["database"]), textOf(slot["plugin"])];
    if ((type ?? "logical") === "logical" && database !== null && plugin !== null)
      return [{ name, type: "logical", database, plugin }];
    const isPhysical = isRecord(value) ? (type ?? "physical") === "physical" : !isTruthy(value);
    return isPhysical ? [{ name, type: "physical", database: null, plugin: null }] : [];
  });
}

const PATRONI_BUILT_IN_TAGS: ReadonlySet<string> = new Set([
  "clonefrom",
  "failover_priority",
  "nofailover",
  "noloadbalance",
  "nostream",
  "nosync",
  "replicatefrom",
  "sync_priority",
]);

function tagsOf(tags: Section): PatroniTags {
  // `nofailover` and `nosync` override the corresponding priority. Without the tag, a priority of 0 or less
  // means the same as the tag.
  const isOptedOut = (tag: string, priority: string) =>
    tags[tag] == null ? (integerOf(tags[priority]) ?? 1) <= 0 : isTruthy(tags[tag]);
  const priority = integerOf(tags["failover_priority"]) ?? 0;
  const isNoFailover = isOptedOut("nofailover", "failover_priority");
  const customTags = Object.entries(tags).filter(([name]) => !PATRONI_BUILT_IN_TAGS.has(name));
  const isUsable = ([name, value]: readonly [string, unknown]) =>
    typeof value !== "object" && CUSTOM_TAG_PATTERN.test(`${name}=${String(value)}`);
  return {
    isNoFailover,
    failoverPriority: priority > 0 && !isNoFailover ? priority : null,
    isNoSync: isOptedOut("nosync", "sync_priority"),
    isNoLoadBalance: isTruthy(tags["noloadbalance"]),
    isCloneFrom: isTruthy(tags["clonefrom"]),
    replicateFrom: textOf(tags["replicatefrom"]),
    custom: Object.fromEntries(customTags.filter(isUsable).map(([name, value]) => [name, String(value)])),
    unusable: customTags.filter((tag) => !isUsable(tag)).map(([name]) => name),
  };
}

/** Parses a boolean as Patroni's `parse_bool` does. */
function parsePatroniBoolean(value: unknown): boolean {
  return ["on", "true", "yes", "1"].includes(String(value).toLowerCase());
}

/**
 * Checks whether a value is true for Python's `bool`, so the string "false" is true. Patroni reads YAML 1.1,
 * in which `no` and `off` are false, but guacamole's parser delivers them as strings.
 */
function isTruthy(value: unknown): boolean {
  if (typeof value === "string") return !/^(|no|No|NO|off|Off|OFF)$/.test(value);
  return typeof value === "object" && value !== null ? Object.keys(value).length > 0 : Boolean(value);
}

function integerOf(value: unknown): number | null {
  if (typeof value !== "number" && (typeof value !== "string" || value.trim() === "")) return null;
  const number = Math.round(Number(value));
  return Number.isSafeInteger(number) ? number : null;
}

function textOf(value: unknown): string | null {
  return (typeof value === "string" && value !== "") || typeof value === "number" ? String(value) : null;
}
