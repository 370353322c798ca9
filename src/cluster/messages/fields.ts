/** Readers for the fields of a request. Each returns the checked value, or throws an error that names the field. */

import { type ClusterId, type Epoch, parseClusterId, type TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { isRecord } from "../../base/records.ts";
import { WAL_FILE } from "../backup/archive.ts";
import type { Ancestor } from "../failover/timelines.ts";
import type { OwnTls } from "../identity/own-tls.ts";
import type { AccessLines, Upstream } from "../managed-settings.ts";
import { type Parameters, parseParameterName } from "../parameters/parameters.ts";
import { SLOT_NAME } from "../replication/replication-slots.ts";

export type Fields = Readonly<Record<string, unknown>>;

export type Reader<Value> = (value: unknown, name: string) => Value;

/** A reader for each field of an object. */
export type Shape = Readonly<Record<string, Reader<unknown>>>;

type OptionalIn<S extends Shape> = {
  [Name in keyof S]: undefined extends ReturnType<S[Name]> ? Name : never;
}[keyof S];

/** The object that a shape reads. A field is optional if its reader can return `undefined`. */
export type ObjectOf<S extends Shape> = {
  readonly [Name in Exclude<keyof S, OptionalIn<S>>]: ReturnType<S[Name]>;
} & { readonly [Name in OptionalIn<S>]?: Exclude<ReturnType<S[Name]>, undefined> };

/** Fields that the shape does not name are dropped. */
export function object<S extends Shape>(shape: S): Reader<ObjectOf<S>> {
  return (value, name) => {
    const fields = record(value, name);
    const entries = Object.entries(shape).map(([field, read]) => [field, read(fields[field], field)]);
    return Object.fromEntries(entries.filter(([, each]) => each !== undefined));
  };
}

/** An absent field stays absent. */
export function optional<Value>(read: Reader<Value>): Reader<Value | undefined> {
  return (value, name) => (value === undefined ? undefined : read(value, name));
}

/** The field must be there, and may be null. */
export function nullable<Value>(read: Reader<Value>): Reader<Value | null> {
  return (value, name) => (value === null ? null : read(value, name));
}

/** An absent field counts as null. */
export function orNull<Value>(read: Reader<Value>): Reader<Value | null> {
  return (value, name) => (value == null ? null : read(value, name));
}

/** The sender may leave the field out, or send null. */
export function defaulted<Value>(read: Reader<Value>, fallback: Value): Reader<Value | undefined> {
  return (value, name) => (value == null ? fallback : read(value, name));
}

/** A field that the member adds for itself. The supervisor drops it. */
export function unread<Value>(): Value | undefined {
  return undefined;
}

/** Anything but `true` counts as absent. */
export function flag(value: unknown): true | undefined {
  return value === true ? true : undefined;
}

/** Anything but `true` counts as false. */
export function isTrue(value: unknown): boolean {
  return value === true;
}

/** One of these words. */
export function oneOf<const Value extends string>(values: readonly Value[]): Reader<Value> {
  return (value, name) => {
    const found = values.find((each) => each === value);
    if (found === undefined) throw new Error(`${name} must be one of ${values.join(", ")}`);
    return found;
  };
}

/** An error names the list, not the place in it. */
export function listOf<Value>(read: Reader<Value>): Reader<readonly Value[]> {
  return (value, name) => {
    if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
    return value.map((each) => read(each, name));
  };
}

/** A target or a source of a restore. */
export function kindAndValue<const Kind extends string>(kinds: readonly Kind[]) {
  return object({ kind: oneOf(kinds), value: text });
}

/** Milliseconds, with fractions. */
export function duration(value: unknown, name: string): number {
  if (typeof value !== "number" || !Number.isFinite(value) || value < 0)
    throw new Error(`${name} must be a number of milliseconds`);
  return value;
}

/** A place in a timeline's WAL. */
export const position: Reader<Position> = object({ timeline: timelineId, lsn });

/** A position in the WAL, as a number. */
export function lsn(value: unknown, name: string): Lsn {
  return whole(value, name) as Lsn;
}

/** An object, whose fields are not checked yet. */
export function record(value: unknown, name: string): Fields {
  if (!isRecord(value)) throw new Error(`${name} must be an object`);
  return Object.fromEntries(Object.entries(value));
}

/** A string that may have several lines, as PEM and SQL do. */
export function lines(value: unknown, name: string): string {
  if (typeof value !== "string") throw new Error(`${name} must be a string`);
  return value;
}

/** No line breaks or zero bytes: these become lines of configuration files. */
export function text(value: unknown, name: string): string {
  const line = lines(value, name);
  if (/[\n\r\0]/.test(line)) throw new Error(`${name} must be one line`);
  return line;
}

/** A list of `text`. */
export const texts = listOf(text);

/** A safe integer from 0. */
export function whole(value: unknown, name: string): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
    throw new Error(`${name} must be a whole number from 0`);
  }
  return value;
}

/** Its error always names the field `epoch`. */
export function epoch(value: unknown): Epoch {
  return whole(value, "epoch") as Epoch;
}

/** The number of a timeline. */
export function timelineId(value: unknown, name: string): TimelineId {
  return whole(value, name) as TimelineId;
}

/** Its error always names the field `clusterId`. */
export function clusterId(value: unknown): ClusterId {
  const parsed = parseClusterId(text(value, "clusterId"));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/** It becomes the name of a file. */
export function walFile(value: unknown, name: string): string {
  const file = text(value, name);
  if (!WAL_FILE.test(file)) throw new Error(`${name}: '${file}' is no name of a WAL file`);
  return file;
}

/** It may stand in a statement. */
export function slot(value: unknown, name: string): string {
  const read = text(value, name);
  if (!SLOT_NAME.test(read)) throw new Error(`${name}: '${read}' is no name of a replication slot`);
  return read;
}

/** A timeline's history. */
export const ancestors: Reader<readonly Ancestor[]> = listOf(object({ timeline: timelineId, endLsn: lsn }));

const outsideLogin = object({
  name: text,
  user: text,
  password: nullable(text),
  tls: oneOf(["disable", "require", "verify-ca", "verify-full", "bound"]),
  caPem: optional(lines),
  slot: optional(slot),
});

/** A server to connect to. */
export const upstream: Reader<Upstream> = object({
  host: text,
  port: whole,
  addresses: optional(texts),
  asksPassword: flag,
  outside: optional(outsideLogin),
});

/** Names and values become lines of a configuration file. */
export function parameters(value: unknown): Parameters {
  const entries = Object.entries(record(value, "parameters")).map(([name, each]) => {
    if (parseParameterName(name) !== name) throw new Error(`parameters: '${name}' is no name of a parameter`);
    return [name, text(each, `parameters.${name}`)] as const;
  });
  return Object.fromEntries(entries);
}

/** Lines of `pg_hba.conf` and `pg_ident.conf`. */
export const accessLines: Reader<AccessLines> = object({ revision: whole, hba: texts, identMaps: texts });

/** The owner's certificates and the members' password. Absent parts stay absent. */
export const ownTls: Reader<OwnTls> = object({
  shown: optional(nullable(object({ certificatePem: lines, privateKeyPem: lines }))),
  clients: optional(
    nullable(object({ caPem: lines, revocationsPem: nullable(lines), listsEndAtMs: moment })),
  ),
  memberPassword: optional(text),
});

/** A time that somebody else's file names, so any number. Anything else counts as absent. */
function moment(value: unknown): number | undefined {
  return typeof value === "number" ? value : undefined;
}
