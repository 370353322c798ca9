/** Builds the API document with the configured and the active values of PostgreSQL's parameters. */

import type { MemberId } from "../../base/ids.ts";
import { mapValues, ownProperty } from "../../base/records.ts";
import type { Result } from "../../base/result.ts";
import {
  isInEffect,
  SHARED_PRELOAD_LIBRARIES,
  settingNamed,
} from "../../cluster/parameters/check-parameters.ts";
import { needsAdmin } from "../../cluster/parameters/keep-archive.ts";
import { whyManagedByGuacamole } from "../../cluster/parameters/parameter-rules.ts";
import {
  describeAllowedValues,
  normalizeValue,
  showValue,
} from "../../cluster/parameters/parameter-value.ts";
import {
  type DesiredParameter,
  desiredParameters,
  namesOf,
  type ParameterLayers,
  type ParameterRole,
  type Parameters,
} from "../../cluster/parameters/parameters.ts";
import type {
  ParameterOverrides,
  ServerSetting,
  ServerSettings,
} from "../../cluster/parameters/server-settings.ts";
import { isSameValue } from "../../cluster/parameters/shown-value.ts";
import { type HidingRule, maskedSetting } from "../../cluster/spec/secrets.ts";
import { type ClusterState, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { PendingCancelHold } from "../failover/cancel-hold-texts.ts";
import type { ParametersDocument } from "./parameter-documents.ts";

type ParameterDocument = ParametersDocument["parameters"][number];
/** Each member's answer to a request for its server's settings, or the reason why it did not answer. */
export type SettingsAnswers = ReadonlyMap<MemberId, Result<ServerSettings, string>>;

export interface ParametersView {
  readonly state: ClusterState;
  readonly answers: SettingsAnswers;
  /**
   * The parameters to describe. If null, the document has the configured parameters and all that the servers
   * have reported.
   */
  readonly names: readonly string[] | null;
  readonly notices: readonly string[];
  /** The servers' answers lack a restart that guacamole's own module waits for. */
  readonly pendingCancelHoldOf?: (id: MemberId) => PendingCancelHold | undefined;
  readonly unapplied?: ParametersDocument["unapplied"];
  /**
   * Decides which values are masked for the caller. Null if the caller may see everything, even passwords.
   */
  readonly hides: HidingRule | null;
}

export function describeParameters(view: ParametersView): ParametersDocument {
  const { state, answers, names, notices, hides, unapplied = [] } = view;
  const layers = state.spec.postgres?.parameters ?? {};
  const answeredMembers = [...answers].flatMap(([id, answer]) =>
    answer.ok ? [{ id, said: answer.value }] : [],
  );
  const firstSettingNamed = (name: string) =>
    answeredMembers.flatMap(({ said: reported }) => settingNamed(reported, name) ?? [])[0] ?? null;
  const namesByMember = (selectNames: (reported: ServerSettings) => readonly string[]) =>
    answeredMembers.flatMap(({ id, said: reported }) => {
      const selectedNames = [...selectNames(reported)];
      return selectedNames.length === 0 ? [] : [{ member: memberName(state, id), names: selectedNames }];
    });
  return {
    generation: state.generation,
    desired: describeLayers(state, layers, (value, name) => visibleValue(name, value, hides) ?? value),
    drift: state.spec.postgres?.drift ?? "correct",
    parameters: namesToDescribe(layers, answeredMembers, names).map((name) => ({
      ...describeDefinition(
        layers,
        name,
        firstSettingNamed(name),
        answeredMembers.length === 0 || firstSettingNamed(SHARED_PRELOAD_LIBRARIES)?.pendingRestart === true,
      ),
      overrides: describeOverrides(
        name,
        ownProperty(answeredMembers[0]?.said.overrides, name.toLowerCase()),
        hides,
      ),
      ...(differsBetweenMembers(view, name) ? { differsBetweenMembers: true } : {}),
      members: stayingDataMembers(state).map((member) => {
        const answer = answers.get(member.id);
        const setting = answer?.ok === true ? settingNamed(answer.value, name) : null;
        const role = roleIn(state, member.id);
        const desired = desiredParameters(layers, member.id, role).get(name) ?? null;
        const altered =
          answer?.ok === true ? answer.value.altered.find((each) => each.name === name) : undefined;
        const value = describeValue(desired, setting, altered?.value);
        const { desired: wanted, effective } = value;
        return {
          member: member.name,
          role,
          ...value,
          desired: visibleValue(name, wanted, hides),
          effective: visibleValue(name, effective, hides),
        };
      }),
    })),
    pendingRestart: answeredMembers.flatMap(({ id, said: { settings } }) => {
      const cancelHold = view.pendingCancelHoldOf?.(id);
      const pending = new Set(
        settings.filter(({ pendingRestart }) => pendingRestart).map(({ name }) => name),
      );
      if (cancelHold !== undefined) pending.add(SHARED_PRELOAD_LIBRARIES);
      return pending.size === 0
        ? []
        : [{ member: memberName(state, id), names: [...pending], ...(cancelHold && { cancelHold }) }];
    }),
    alterSystem: answeredMembers.flatMap(({ id, said: reported }) =>
      reported.altered.map(({ name, value }) => ({
        member: memberName(state, id),
        name,
        value: visibleValue(name, value, hides) ?? "",
      })),
    ),
    takenOut: namesByMember(({ takenOut }) => takenOut),
    rewritten: namesByMember(({ rewritten }) => rewritten),
    fileErrors: answeredMembers.flatMap(({ id, said: reported }) =>
      reported.fileErrors.map((each) => ({ member: memberName(state, id), ...each })),
    ),
    unseen: [...answers].flatMap(([id, answer]) =>
      answer.ok ? [] : [{ member: memberName(state, id), why: answer.error }],
    ),
    ...(unapplied.length === 0 ? {} : { unapplied }),
    notices: [...notices],
  };
}

/**
 * Returns the parameters that some servers have reported, and others have not. The result is empty if a member
 * has not answered, so that nobody waits for it a second time.
 */
export function namesMissingOnSomeMembers(answers: SettingsAnswers): readonly string[] {
  const reports = [...answers.values()].flatMap((answer) => (answer.ok ? [answer.value] : []));
  if (reports.length < answers.size) return [];
  const names = new Set(reports.flatMap(({ settings }) => settings.map(({ name }) => name.toLowerCase())));
  return [...names].filter((name) => reports.some((report) => settingNamed(report, name) === null));
}

/** The sources of a value that an operator can change on one host alone. */
const HOST_SOURCES: readonly string[] = ["base-file", "alter-system", "command-line", "unknown"];

/**
 * Checks whether a parameter's active value differs between members by accident. Values that guacamole sets,
 * that are configured for a role or a member, or that PostgreSQL derives from the host, differ by design.
 */
function differsBetweenMembers({ state, answers }: ParametersView, name: string): boolean {
  if (whyManagedByGuacamole(name) !== null) return false;
  const layers = state.spec.postgres?.parameters ?? {};
  const values = [...answers].flatMap(([id, answer]) => {
    const setting = answer.ok ? settingNamed(answer.value, name) : null;
    const desired = desiredParameters(layers, id, roleIn(state, id)).get(name) ?? null;
    if (setting === null || (desired !== null && desired.from !== "cluster")) return [];
    const source = sourceOf(setting, desired);
    return source === "guacamole" ? [] : [{ source, value: showValue(setting) }];
  });
  const isSetOnHost = values.some(({ source }) => HOST_SOURCES.includes(source));
  return isSetOnHost && new Set(values.map(({ value }) => value)).size > 1;
}

/**
 * Lists the members whose status shows that they have not applied the current spec generation, each with its
 * reason.
 */
export function describeMembersBehindSpec(snapshot: ClusterSnapshot): ParametersDocument["unapplied"] {
  return stayingDataMembers(snapshot.state).flatMap(({ id, name }) => {
    const status = statusOf(snapshot, id);
    if (status === null || (status.spec?.generation ?? 0) >= snapshot.state.generation) return [];
    return [
      { member: name, why: status.detail === null ? status.reason : `${status.reason}: ${status.detail}` },
    ];
  });
}

/** Returns the value, or a mask if the caller may not see it. */
function visibleValue(name: string, value: string | null, hides: HidingRule | null): string | null {
  return value === null || hides === null ? value : maskedSetting(name, value, hides);
}

export function roleIn({ reign }: ClusterState, id: MemberId): ParameterRole {
  return reign?.primaryId === id ? "primary" : "standby";
}

/**
 * Returns the layers with the members' names instead of their ids, and with each value passed through `show`.
 */
export function describeLayers(
  state: ClusterState,
  { cluster, primary, standby, members = {} }: ParameterLayers,
  show: (value: string, name: string) => string,
): ParametersDocument["desired"] {
  const showLayer = (values: Parameters = {}) => mapValues(values, show);
  const namedLayers = Object.entries(members).flatMap(([id, values]) => {
    const member = state.members.find((each) => each.id === id);
    return member === undefined ? [] : [[member.name, showLayer(values)] as const];
  });
  const byName = Object.fromEntries(namedLayers);
  return {
    cluster: showLayer(cluster),
    primary: showLayer(primary),
    standby: showLayer(standby),
    members: byName,
  };
}

function namesToDescribe(
  layers: ParameterLayers,
  answeredMembers: readonly { readonly said: ServerSettings }[],
  names: readonly string[] | null,
): readonly string[] {
  if (names !== null) return [...new Set(names)].sort();
  const reportedNames = answeredMembers.flatMap(({ said: { settings } }) =>
    settings.map(({ name }) => name.toLowerCase()),
  );
  return [...new Set([...namesOf(layers), ...reportedNames])].sort();
}

function describeDefinition(
  layers: ParameterLayers,
  name: string,
  setting: ServerSetting | null,
  awaitsStart: boolean,
): Omit<ParameterDocument, "members" | "overrides"> {
  return {
    name: setting?.name ?? name,
    description: setting?.description ?? "",
    unit: setting?.unit ?? null,
    allowed: setting === null ? "" : describeAllowedValues(setting),
    // A parameter that no server knows takes effect at a reload, which stores the value for the application
    // or library that will read it. While a change of the preloaded libraries is pending, it needs the
    // restart. If no server answers, only a start is sure to apply the value.
    takesEffect: setting === null ? (awaitsStart ? "restart" : "reload") : whenChangeTakesEffect(setting),
    needs: whyManagedByGuacamole(name) !== null ? "nobody" : needsAdmin(layers, name) ? "admin" : "operator",
  };
}

/**
 * Describes the overrides of ALTER ROLE and ALTER DATABASE. One server's answer is enough, because the
 * catalogs are the same on every member.
 */
function describeOverrides(
  name: string,
  { count, first }: ParameterOverrides = { count: 0, first: [] },
  hides: HidingRule | null,
): ParameterDocument["overrides"] {
  return {
    count,
    first: first.map((each) => ({ ...each, value: visibleValue(name, each.value, hides) ?? "" })),
  };
}

function whenChangeTakesEffect({ context }: ServerSetting): ParameterDocument["takesEffect"] {
  if (context === "internal") return "never";
  if (context === "postmaster") return "restart";
  return context === "backend" || context === "superuser-backend" ? "new-connections" : "reload";
}

type MemberParameter = ParameterDocument["members"][number];

/**
 * Describes a parameter's configured and active value on one member.
 * @param altered the value in `postgresql.auto.conf`, which would take effect at a restart.
 */
function describeValue(
  desired: DesiredParameter | null,
  setting: ServerSetting | null,
  altered: string | undefined,
): Omit<MemberParameter, "member" | "role"> {
  const isDesiredInEffect = desired === null || setting === null ? null : isInEffect(desired, setting);
  const pendingRestart = setting?.pendingRestart ?? false;
  const isOverridden =
    desired !== null &&
    setting !== null &&
    altered !== undefined &&
    !areEquivalentValues(desired.value, altered, setting);
  return {
    desired: desired?.value ?? null,
    desiredFrom: desired?.from ?? null,
    effective: setting === null ? null : showValue(setting),
    source: setting === null ? null : sourceOf(setting, isDesiredInEffect === true ? desired : null),
    pendingRestart,
    isDrifting: isDesiredInEffect === false && (!pendingRestart || isOverridden),
  };
}

function areEquivalentValues(one: string, other: string, setting: ServerSetting): boolean {
  const [first, second] = [normalizeValue(one, setting), normalizeValue(other, setting)];
  return first.ok && second.ok && isSameValue(first.value, { ...setting, setting: second.value });
}

function sourceOf({ source, sourceFile }: ServerSetting, wanted: DesiredParameter | null): string {
  if (source === "command line") return "command-line";
  // The querying session has set this parameter itself, which hides the source of the server's value.
  if (source === "session") return wanted?.from ?? "unknown";
  if (source !== "configuration file") return source;
  const file = sourceOfFile(sourceFile ?? "");
  return file === "guacamole" ? (wanted?.from ?? file) : file;
}

/** Classifies a configuration file by who writes it: ALTER SYSTEM, guacamole, or the user. */
export function sourceOfFile(path: string): "alter-system" | "guacamole" | "base-file" {
  if (path.endsWith("/postgresql.auto.conf")) return "alter-system";
  return /\.guacamole\/(?:postgresql|wal-buffers)\.conf$/.test(path) ? "guacamole" : "base-file";
}
