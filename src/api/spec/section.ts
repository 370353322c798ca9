/**
 * A section of the spec is one declaration, in its subject's folder, and one line in `spec-body.ts`. It is then part of
 * the export, of `PUT /v1/spec` and of a rollback. Its own routes get the same checks from `changeSections`.
 */
import type { Static, TSchema } from "@sinclair/typebox";
import type { Hides } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { HbaDocument } from "../hba/access-documents.ts";
import type { ClusterCall } from "../http/endpoint.ts";
import { type ApiProblem, invalidInput } from "../http/problem.ts";

export type SectionKey = keyof ClusterSpec;
type Stored<Key extends SectionKey> = NonNullable<ClusterSpec[Key]>;

export const SECTION_SCOPES = ["operator", "access", "admin"] as const;

/** A request to change the spec. */
export interface SpecCall extends Pick<ClusterCall, "ports" | "caller" | "snapshot" | "state"> {
  /** See `declares` of `validateParameters`. */
  readonly declaresSettings?: boolean;
  /** The sender has the publishers' passwords from elsewhere than its file. */
  readonly hasPasswords?: boolean;
  /** As in the change `change-spec`. */
  readonly fromFiles?: readonly string[];
}

export interface Section<Key extends SectionKey = SectionKey, Schema extends TSchema = TSchema> {
  readonly key: Key;
  /** Needed to change the section. */
  readonly scope: (typeof SECTION_SCOPES)[number];
  /** As it is shown and sent. Null, where it is allowed, removes the section. */
  readonly schema: Schema;
  /** Shown while the section is not set. A new section has none, so that an upgrade does not change the export. */
  readonly whileUnset?: (spec: ClusterSpec) => Stored<Key> | null;
  /** In the form of a request, with masked secrets. `state` has the spec that is shown, which may be an earlier one. */
  show(stored: Stored<Key>, state: ClusterState, hides: Hides): NoInfer<Static<Schema>>;
  /** The stored form; null if it has only defaults. A rollback skips this. @throws {ApiProblem} 422 */
  read(sent: NoInfer<NonNullable<Static<Schema>>>, call: SpecCall): Stored<Key> | null;
  /** Absent: the stored forms are compared. */
  isSame?(present: ClusterSpec[Key], wanted: ClusterSpec[Key]): boolean;
  /** Runs if the section differs in `target`, the whole new spec. @throws {ApiProblem} */
  check?(target: ClusterSpec, call: SpecCall): void;
  /** The checks that need the members. They take the longest, so they run after every section's `check`. */
  checkOnServers?(target: ClusterSpec, call: SpecCall): Promise<ServerCheck<Key>>;
}

interface ServerCheck<Key extends SectionKey> {
  /** To be stored instead of the target's section. */
  readonly stored?: Stored<Key> | null;
  /** Which effects come later, one sentence each. */
  readonly notices?: readonly string[];
  /** The members whose PostgreSQL checked the rules for connections. */
  readonly tried?: HbaDocument["tried"];
}

export function section<Key extends SectionKey, Schema extends TSchema>(
  key: Key,
  declared: Omit<Section<NoInfer<Key>, Schema>, "key">,
): Section<Key, Schema> {
  return { key, ...declared };
}

/** Null or undefined removes a section that has a default. */
export type SectionValues = {
  readonly [Key in SectionKey]?: undefined extends ClusterSpec[Key]
    ? Stored<Key> | null | undefined
    : ClusterSpec[Key];
};

export function withSections(spec: ClusterSpec, values: SectionValues): ClusterSpec {
  const entries = Object.entries({ ...spec, ...values }).filter(([, value]) => value != null);
  return { durability: spec.durability, timing: spec.timing, ...Object.fromEntries(entries) };
}

/** 422 for a value that does not fit the other settings, or the cluster. */
export function contradiction(field: string, what: string): ApiProblem {
  return invalidInput(`${field}: ${what}. Nothing was changed.`);
}
