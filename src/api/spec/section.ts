/**
 * Defines how a section of the spec is declared for the API. Each section has one declaration in its
 * subject's folder, and one line in `spec-body.ts`. That makes the section part of the export, of `PUT
 * /v1/spec` and of a rollback. The section's own routes get the same checks by calling
 * `prepareSectionChange`.
 */
import type { Static, TSchema } from "@sinclair/typebox";
import type { HidingRule } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { HbaDocument } from "../hba/access-documents.ts";
import type { ClusterCall } from "../http/endpoint.ts";
import { type ApiProblem, invalidInput } from "../http/problem.ts";

export type SectionKey = keyof ClusterSpec;
type StoredSection<Key extends SectionKey> = NonNullable<ClusterSpec[Key]>;

export const SECTION_SCOPES = ["operator", "access", "admin"] as const;

/** A request to change the spec. */
export interface SpecCall extends Pick<ClusterCall, "ports" | "caller" | "snapshot" | "state"> {
  /**
   * If true, a parameter of an unknown library is accepted as a custom setting. See `allowsCustomSettings` of
   * `validateParameters`.
   */
  readonly declaresSettings?: boolean;
  /**
   * If true, plain-text passwords of subscriptions are accepted. The sender sets `?passwords=true` to state
   * that it has read them from separate files, and not from the spec file itself.
   */
  readonly hasPasswords?: boolean;
  /**
   * The names of the settings that become secrets because their values came from files, as in the Raft
   * command `change-spec`.
   */
  readonly fromFiles?: readonly string[];
}

export interface Section<Key extends SectionKey = SectionKey, Schema extends TSchema = TSchema> {
  readonly key: Key;
  /** The scope that a caller needs to change the section. */
  readonly scope: (typeof SECTION_SCOPES)[number];
  /**
   * The section's schema in answers and requests. If the schema allows null, sending null removes the
   * section.
   */
  readonly schema: Schema;
  /**
   * Returns the value to show while the section is not set. A newly introduced section must not have this
   * function, so that an upgrade of guacamole does not change the export.
   */
  readonly defaultToShow?: (spec: ClusterSpec) => StoredSection<Key> | null;
  /**
   * Converts the stored section to the form of a request, with masked secrets. `state.spec` is the spec that
   * is shown, which may be an earlier version.
   */
  show(stored: StoredSection<Key>, state: ClusterState, hides: HidingRule): NoInfer<Static<Schema>>;
  /**
   * Converts a sent section to its stored form, or to null if it has only default values. A rollback does not
   * call this method.
   * @throws {ApiProblem} 422
   */
  read(sent: NoInfer<NonNullable<Static<Schema>>>, call: SpecCall): StoredSection<Key> | null;
  /** Returns the stored form for a section that was sent as null. If absent, null removes the section. */
  readNull?(call: SpecCall): StoredSection<Key> | null;
  /** Checks whether two stored forms of the section mean the same. If absent, they are compared as JSON. */
  isSame?(present: ClusterSpec[Key], wanted: ClusterSpec[Key]): boolean;
  /**
   * Validates the section against `target`, the whole new spec. It is called only if the section has changed.
   * @throws {ApiProblem}
   */
  check?(target: ClusterSpec, call: SpecCall): void;
  /**
   * Runs the checks that must ask the members. These checks take the longest, so they run after every
   * section's `check`.
   */
  checkOnServers?(target: ClusterSpec, call: SpecCall): Promise<ServerCheckResult<Key>>;
}

interface ServerCheckResult<Key extends SectionKey> {
  /** The value to store instead of the section in the target spec. */
  readonly stored?: StoredSection<Key> | null;
  /** One sentence for each effect of the change that comes later. */
  readonly notices?: readonly string[];
  /** The members whose PostgreSQL has checked the `pg_hba.conf` rules. */
  readonly tried?: HbaDocument["tried"];
}

export function section<Key extends SectionKey, Schema extends TSchema>(
  key: Key,
  declared: Omit<Section<NoInfer<Key>, Schema>, "key">,
): Section<Key, Schema> {
  return { key, ...declared };
}

/**
 * New values for some sections. Null or undefined removes an optional section, so that its default applies.
 */
export type SectionValues = {
  readonly [Key in SectionKey]?: undefined extends ClusterSpec[Key]
    ? StoredSection<Key> | null | undefined
    : ClusterSpec[Key];
};

export function withSections(spec: ClusterSpec, values: SectionValues): ClusterSpec {
  const entries = Object.entries({ ...spec, ...values }).filter(([, value]) => value != null);
  return { durability: spec.durability, timing: spec.timing, ...Object.fromEntries(entries) };
}

/** Creates the 422 error for a value that conflicts with the other settings or with the cluster. */
export function conflictingValueProblem(field: string, what: string): ApiProblem {
  return invalidInput(`${field}: ${what}. Nothing was changed.`);
}
