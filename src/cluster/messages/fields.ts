/**
 * Readers for the fields of a request to the supervisor. Each reader returns the checked value, or throws an
 * error that names the field.
 */

import { type ClusterId, type Epoch, parseClusterId, type TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { isRecord } from "../../base/records.ts";
import { WAL_FILE } from "../backup/archive.ts";
import type { CustomTls } from "../identity/custom-tls.ts";
import type { AccessLines, Upstream } from "../managed-settings.ts";
import { type Parameters, parseParameterName } from "../parameters/parameters.ts";
import { SLOT_NAME_PATTERN } from "../replication/replication-slots.ts";
import type { Ancestor } from "../safety/timelines.ts";

export type Fields = Readonly<Record<string, unknown>>;

export type Reader<Value> = (value: unknown, name: string) => Value;

/** A reader for each field of an object. */
export type Shape = Readonly<Record<string, Reader<unknown>>>;

type OptionalKeysOf<S extends Shape> = {
  [Name in keyof S]: undefined extends ReturnType<S[Name]> ? Name : never;
}[keyof S];

/**
 * The type of the object that is read with a shape. A field is optional if its reader can return `undefined`.
 */
export type ObjectOf<S extends Shape> = {
  readonly [Name in Exclude<keyof S, OptionalKeysOf<S>>]: ReturnType<S[Name]>;
} & { readonly [Name in OptionalKeysOf<S>]?: Exclude<ReturnType<S[Name]>, undefined> };

/** Creates a reader for an object of the given shape. Fields that the shape does not name are dropped. */
export function object<S extends Shape>(shape: S): Reader<ObjectOf<S>> {
  return (value, name) => {
    const fields = record(value, name);
    const entries = Object.entries(shape).map(([field, read]) => [field, read(fields[field], field)]);
    return Object.fromEntries(entries.filter(([, each]) => each !== undefined));
  };
}

/** Creates a reader for a field that may be absent. An absent field is also absent in the result. */
export function optional<Value>(read: Reader<Value>): Reader<Value | undefined> {
  return (value, name) => (value === undefined ? undefined : read(value, name));
}

/** Creates a reader for a field that must be present, but may be null. */
export function nullable<Value>(read: Reader<Value>): Reader<Value | null> {
  return (value, name) => (value === null ? null : read(value, name));
}

/** Creates a reader that returns null for a field that is absent or null. */
export function orNull<Value>(read: Reader<Value>): Reader<Value | null> {
  return (value, name) => (value == null ? null : read(value, name));
}

/** Creates a reader that returns `fallback` for a field that is absent or null. */
export function defaulted<Value>(read: Reader<Value>, fallback: Value): Reader<Value | undefined> {
  return (value, name) => (value == null ? fallback : read(value, name));
}

/**
 * The reader for a field that the member adds to a request for its own use. The supervisor drops the field.
 */
export function ignoredBySupervisor<Value>(): Value | undefined {
  return undefined;
}

/** Reads an optional flag. Any value other than `true` is treated as absent. */
export function flag(value: unknown): true | undefined {
  return value === true ? true : undefined;
}

/** Reads a boolean. Any value other than `true` is treated as false. */
export function isTrue(value: unknown): boolean {
  return value === true;
}

/** Creates a reader that accepts only the given strings. */
export function oneOf<const Value extends string>(values: readonly Value[]): Reader<Value> {
  return (value, name) => {
    const found = values.find((each) => each === value);
    if (found === undefined) throw new Error(`${name} must be one of ${values.join(", ")}`);
    return found;
  };
}

/** Creates a reader for a list. An error names the list, but not the index of the invalid item. */
export function listOf<Value>(read: Reader<Value>): Reader<readonly Value[]> {
  return (value, name) => {
    if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
    return value.map((each) => read(each, name));
  };
}

/**
 * Creates a reader for the target or the source of a restore, both of which have the form `{ kind, value }`.
 */
export function kindAndValue<const Kind extends string>(kinds: readonly Kind[]) {
  return object({ kind: oneOf(kinds), value: text });
}

/** Reads a non-negative number of milliseconds, which may have a fraction. */
export function duration(value: unknown, name: string): number {
  if (typeof value !== "number" || !Number.isFinite(value) || value < 0)
    throw new Error(`${name} must be a number of milliseconds`);
  return value;
}

/** Reads a WAL position, which consists of a timeline and an LSN. */
export const position: Reader<Position> = object({ timeline: timelineId, lsn });

/** Reads an LSN, which is sent as a number. */
export function lsn(value: unknown, name: string): Lsn {
  return wholeNumber(value, name) as Lsn;
}

/** Reads an object without checking its fields. */
export function record(value: unknown, name: string): Fields {
  if (!isRecord(value)) throw new Error(`${name} must be an object`);
  return Object.fromEntries(Object.entries(value));
}

/** Reads a string that may have several lines, such as PEM or SQL. */
export function multilineText(value: unknown, name: string): string {
  if (typeof value !== "string") throw new Error(`${name} must be a string`);
  return value;
}

/**
 * Reads a string without line breaks or zero bytes, because the value may become part of a line in a
 * configuration file.
 */
export function text(value: unknown, name: string): string {
  const line = multilineText(value, name);
  if (/[\n\r\0]/.test(line)) throw new Error(`${name} must be one line`);
  return line;
}

/** Reads a list of single-line strings. */
export const texts = listOf(text);

/** Reads a non-negative safe integer. */
export function wholeNumber(value: unknown, name: string): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
    throw new Error(`${name} must be a whole number from 0`);
  }
  return value;
}

/** Reads an epoch number. The error always calls the field `epoch`, whatever its real name is. */
export function epoch(value: unknown): Epoch {
  return wholeNumber(value, "epoch") as Epoch;
}

/** Reads a timeline number. */
export function timelineId(value: unknown, name: string): TimelineId {
  return wholeNumber(value, name) as TimelineId;
}

/** Reads a cluster id. The error does not use the field's real name. */
export function clusterId(value: unknown): ClusterId {
  const parsed = parseClusterId(text(value, "clusterId"));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/** Reads the name of a WAL file. The name is checked strictly, because it is used in a file path. */
export function walFile(value: unknown, name: string): string {
  const file = text(value, name);
  if (!WAL_FILE.test(file)) throw new Error(`${name}: '${file}' is no name of a WAL file`);
  return file;
}

/**
 * Reads the name of a replication slot. The name is checked strictly, because it may be inserted into an SQL
 * statement.
 */
export function slot(value: unknown, name: string): string {
  const slotName = text(value, name);
  if (!SLOT_NAME_PATTERN.test(slotName))
    throw new Error(`${name}: '${slotName}' is no name of a replication slot`);
  return slotName;
}

/** Reads a timeline history: each ancestor timeline with the LSN at which it ends. */
export const ancestors: Reader<readonly Ancestor[]> = listOf(object({ timeline: timelineId, endLsn: lsn }));

const externalServerLogin = object({
  name: text,
  user: text,
  password: nullable(text),
  tls: oneOf(["disable", "require", "verify-ca", "verify-full", "bound"]),
  caPem: optional(multilineText),
  slot: optional(slot),
});

/** Reads the address of an upstream server, and how to log in to that server. */
export const upstream: Reader<Upstream> = object({
  host: text,
  port: wholeNumber,
  addresses: optional(texts),
  asksPassword: flag,
  outside: optional(externalServerLogin),
});

/**
 * Reads PostgreSQL parameters. Names and values are checked, because they become lines of a configuration
 * file.
 */
export function parameters(value: unknown): Parameters {
  const entries = Object.entries(record(value, "parameters")).map(([name, each]) => {
    if (parseParameterName(name) !== name) throw new Error(`parameters: '${name}' is no name of a parameter`);
    return [name, text(each, `parameters.${name}`)] as const;
  });
  return Object.fromEntries(entries);
}

/** Reads the lines of `pg_hba.conf` and `pg_ident.conf`, with their revision. */
export const accessLines: Reader<AccessLines> = object({
  revision: wholeNumber,
  hba: texts,
  identMaps: texts,
});

/**
 * Reads the certificates that the operator supplies for PostgreSQL, and the members' password. An absent part
 * is also absent in the result.
 */
export const customTls: Reader<CustomTls> = object({
  shown: optional(nullable(object({ certificatePem: multilineText, privateKeyPem: multilineText }))),
  clients: optional(
    nullable(
      object({
        caPem: multilineText,
        revocationsPem: nullable(multilineText),
        listsEndAtMs: lenientTimestamp,
      }),
    ),
  ),
  memberPassword: optional(text),
});

/**
 * Reads a timestamp that comes from a file that guacamole did not write, so any number is accepted. Any other
 * value is treated as absent.
 */
function lenientTimestamp(value: unknown): number | undefined {
  return typeof value === "number" ? value : undefined;
}
