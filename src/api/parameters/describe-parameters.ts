/** Builds the API document with the configured and the active values of PostgreSQL's parameters. */
import type { MemberId } from "../../base/ids.ts";
import { mapValues, own } from "../../base/records.ts";
import type { Result } from "../../base/result.ts";
import { isInEffect, PRELOADED, settingNamed } from "../../cluster/parameters/check-parameters.ts";
import { needsAdmin } from "../../cluster/parameters/keep-archive.ts";
import { ownerOf } from "../../cluster/parameters/parameter-rules.ts";
import { normalizeValue, rangeOf, showValue } from "../../cluster/parameters/parameter-value.ts";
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
import { type Hides, maskedSetting } from "../../cluster/spec/secrets.ts";
import { type ClusterState, memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { ParametersDocument } from "./parameter-documents.ts";

type ParameterDocument = ParametersDocument["parameters"][number];
/** Each member's answer to a request for its server's settings, or the reason why it did not answer. */
export type Answers = ReadonlyMap<MemberId, Result<ServerSettings, string>>;

export interface ParametersView {
  readonly state: ClusterState;
  readonly answers: Answers;
  /**
   * The parameters to describe. If null, the document has the configured parameters and all that the servers
   * have reported.
   */
  readonly names: readonly string[] | null;
  readonly notices: readonly string[];
  readonly unapplied?: ParametersDocument["unapplied"];
  /**
   * Decides which values are masked for the caller. Null if the caller may see everything, even passwords.
   */
  readonly hides: Hides | null;
}

export function describeParameters(view: ParametersView): ParametersDocument {
  const { state, answers, names, notices, hides, unapplied = [] } = view;
  const layers = state.spec.postgres?.parameters ?? {};
  const asked = [...answers].flatMap(([id, answer]) => (answer.ok ? [{ id, said: answer.value }] : []));
  const of = (name: string) => asked.flatMap(({ said }) => settingNamed(said, name) ?? [])[0] ?? null;
  const perMember = (list: (said: ServerSettings) => readonly string[]) =>
    asked.flatMap(({ id, said }) => {
      const found = [...list(said)];
      return found.length === 0 ? [] : [{ member: memberName(state, id), names: found }];
    });
  return {
    generation: state.generation,
    desired: describeLayers(state, layers, (value, name) => shown(name, value, hides) ?? value),
    drift: state.spec.postgres?.drift ?? "correct",
    parameters: shownNames(layers, asked, names).map((name) => ({
      ...describeKind(layers, name, of(name), of(PRELOADED)?.pendingRestart === true),
      overrides: describeOverrides(name, own(asked[0]?.said.overrides, name.toLowerCase()), hides),
      members: stayingDataMembers(state).map((member) => {
        const answer = answers.get(member.id);
        const setting = answer?.ok === true ? settingNamed(answer.value, name) : null;
        const role = roleIn(state, member.id);
        const desired = desiredParameters(layers, member.id, role).get(name) ?? null;
        const altered =
          answer?.ok === true ? answer.value.altered?.find((each) => each.name === name) : undefined;
        const value = describeValue(desired, setting, altered?.value);
        const { desired: wanted, effective } = value;
        return {
          member: member.name,
          role,
          ...value,
          desired: shown(name, wanted, hides),
          effective: shown(name, effective, hides),
        };
      }),
    })),
    pendingRestart: perMember(({ settings }) =>
      settings.filter(({ pendingRestart }) => pendingRestart).map(({ name }) => name),
    ),
    alterSystem: asked.flatMap(({ id, said }) =>
      alteredOn(said).map(({ name, value }) => ({
        member: memberName(state, id),
        name,
        value: shown(name, value, hides) ?? "",
      })),
    ),
    takenOut: perMember(({ takenOut }) => takenOut),
    rewritten: perMember(({ rewritten = [] }) => rewritten),
    fileErrors: asked.flatMap(({ id, said }) =>
      said.fileErrors.map((each) => ({ member: memberName(state, id), ...each })),
    ),
    unseen: [...answers].flatMap(([id, answer]) =>
      answer.ok ? [] : [{ member: memberName(state, id), why: answer.error }],
    ),
    ...(unapplied.length === 0 ? {} : { unapplied }),
    notices: [...notices],
  };
}

/**
 * Lists the members whose status shows that they have not applied the current spec generation, each with its
 * reason.
 */
export function describeUnapplied(snapshot: ClusterSnapshot): ParametersDocument["unapplied"] {
  return stayingDataMembers(snapshot.state).flatMap(({ id, name }) => {
    const status = statusOf(snapshot, id);
    if (status === null || (status.spec?.generation ?? 0) >= snapshot.state.generation) return [];
    return [
      { member: name, why: status.detail === null ? status.reason : `${status.reason}: ${status.detail}` },
    ];
  });
}

/**
 * Returns the values that ALTER SYSTEM has set on a server. A member of an older release reports only the
 * values that are in effect.
 */
function alteredOn({ altered, settings }: ServerSettings): NonNullable<ServerSettings["altered"]> {
  return (
    altered ??
    settings
      .filter((setting) => sourceOf(setting, null) === "alter-system")
      .map((setting) => ({ name: setting.name.toLowerCase(), value: showValue(setting) }))
  );
}

/** Returns the value, or a mask if the caller may not see it. */
function shown(name: string, value: string | null, hides: Hides | null): string | null {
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
  const of = (values: Parameters = {}) => mapValues(values, show);
  const named = Object.entries(members).flatMap(([id, values]) => {
    const member = state.members.find((each) => each.id === id);
    return member === undefined ? [] : [[member.name, of(values)] as const];
  });
  const byName = Object.fromEntries(named);
  return { cluster: of(cluster), primary: of(primary), standby: of(standby), members: byName };
}

function shownNames(
  layers: ParameterLayers,
  asked: readonly { readonly said: ServerSettings }[],
  names: readonly string[] | null,
): readonly string[] {
  if (names !== null) return [...new Set(names)].sort();
  const said = asked.flatMap(({ said: { settings } }) => settings.map(({ name }) => name.toLowerCase()));
  return [...new Set([...namesOf(layers), ...said])].sort();
}

function describeKind(
  layers: ParameterLayers,
  name: string,
  setting: ServerSetting | null,
  awaitsLibraries: boolean,
): Omit<ParameterDocument, "members" | "overrides"> {
  return {
    name: setting?.name ?? name,
    description: setting?.description ?? "",
    unit: setting?.unit ?? null,
    allowed: setting === null ? "" : rangeOf(setting),
    // A parameter that no server knows takes effect at a reload, which stores the value for the application
    // or library that will read it. While a change of the preloaded libraries is pending, it needs the
    // restart.
    takesEffect: setting === null ? (awaitsLibraries ? "restart" : "reload") : takesEffect(setting),
    needs: ownerOf(name) !== null ? "nobody" : needsAdmin(layers, name) ? "admin" : "operator",
  };
}

/**
 * Describes the overrides of ALTER ROLE and ALTER DATABASE. One server's answer is enough, because the
 * catalogs are the same on every member.
 */
function describeOverrides(
  name: string,
  { count, first }: ParameterOverrides = { count: 0, first: [] },
  hides: Hides | null,
): ParameterDocument["overrides"] {
  return { count, first: first.map((each) => ({ ...each, value: shown(name, each.value, hides) ?? "" })) };
}

function takesEffect({ context }: ServerSetting): ParameterDocument["takesEffect"] {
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
  const isAsWanted = desired === null || setting === null ? null : isInEffect(desired, setting);
  const pendingRestart = setting?.pendingRestart ?? false;
  const isOverridden =
    desired !== null &&
    setting !== null &&
    altered !== undefined &&
    !meansSame(desired.value, altered, setting);
  return {
    desired: desired?.value ?? null,
    desiredFrom: desired?.from ?? null,
    effective: setting === null ? null : showValue(setting),
    source: setting === null ? null : sourceOf(setting, isAsWanted === true ? desired : null),
    pendingRestart,
    isDrifting: isAsWanted === false && (!pendingRestart || isOverridden),
  };
}

function meansSame(one: string, other: string, setting: ServerSetting): boolean {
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
