/** Readers for the fields of a request. Each returns the checked value, or throws an error that names the field. */

import { type ClusterId, type Epoch, parseClusterId, type TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { WAL_FILE } from "../../cluster/backup/archive.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import type { OwnTls } from "../../cluster/identity/own-tls.ts";
import type { AccessLines, Upstream } from "../../cluster/managed-settings.ts";
import { type Parameters, parseParameterName } from "../../cluster/parameters/parameters.ts";
import { SLOT_NAME } from "../../cluster/replication/replication-slots.ts";

export type Fields = Readonly<Record<string, unknown>>;

type Reader<Value> = (value: unknown, name: string) => Value;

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

/** Anything but `true` counts as absent. */
export function flag(value: unknown): true | undefined {
  return value === true ? true : undefined;
}

/** A position in the WAL, as a number. */
export function lsn(value: unknown, name: string): Lsn {
  return whole(value, name) as Lsn;
}

/** An object, whose fields are not checked yet. */
export function record(value: unknown, name: string): Fields {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new Error(`${name} must be an object`);
  return Object.fromEntries(Object.entries(value));
}

const PEM: ReadonlySet<string> = new Set(["caPem", "certificatePem", "privateKeyPem", "revocationsPem"]);

/** No line breaks or zero bytes, except in PEM: these become lines of configuration files. */
export function text(value: unknown, name: string): string {
  if (typeof value !== "string") throw new Error(`${name} must be a string`);
  if (!PEM.has(name) && /[\n\r\0]/.test(value)) throw new Error(`${name} must be one line`);
  return value;
}

/** A list of `text`. */
export function texts(value: unknown, name: string): readonly string[] {
  if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
  return value.map((each) => text(each, name));
}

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

/** A timeline's history. */
export function ancestors(value: unknown): readonly Ancestor[] {
  if (!Array.isArray(value)) throw new Error("ancestors must be a list");
  return value.map((each) => {
    const { timeline, endLsn } = record(each, "ancestors");
    return {
      timeline: whole(timeline, "ancestors.timeline") as TimelineId,
      endLsn: whole(endLsn, "ancestors.endLsn") as Lsn,
    };
  });
}

/** A server to connect to. */
export function upstream(value: unknown, name: string): Upstream {
  const fields = record(value, name);
  return {
    host: text(fields["host"], `${name}.host`),
    port: whole(fields["port"], `${name}.port`),
    ...(fields["asksPassword"] === true ? { asksPassword: true } : {}),
    ...(fields["outside"] === undefined
      ? {}
      : { outside: outsideLogin(fields["outside"], `${name}.outside`) }),
  };
}

/** A list of `upstream`. */
export function upstreams(value: unknown, name: string): readonly Upstream[] {
  if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
  return value.map((each) => upstream(each, name));
}

/** It may stand in a statement. */
export function slot(value: unknown, name: string): string {
  const read = text(value, name);
  if (!SLOT_NAME.test(read)) throw new Error(`${name}: '${read}' is no name of a replication slot`);
  return read;
}

const TLS_MODES = ["disable", "require", "verify-ca", "verify-full", "bound"] as const;

function tlsMode(value: unknown, name: string): (typeof TLS_MODES)[number] {
  const mode = TLS_MODES.find((each) => each === value);
  if (mode === undefined) throw new Error(`${name} must be one of ${TLS_MODES.join(", ")}`);
  return mode;
}

const outsideLogin = object({
  name: text,
  user: text,
  password: nullable(text),
  tls: tlsMode,
  caPem: optional(text),
  slot: optional(slot),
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
export function accessLines(value: unknown, name: string): AccessLines {
  const fields = record(value, name);
  return {
    revision: whole(fields["revision"], "access.revision"),
    hba: texts(fields["hba"], "access.hba"),
    identMaps: texts(fields["identMaps"], "access.identMaps"),
  };
}

/** The owner's certificates and the members' password. Absent parts stay absent. */
export function ownTls(value: unknown): OwnTls {
  const { shown, clients, memberPassword } = record(value, "own");
  const pem = (part: unknown, name: string) => text(record(part, "own")[name], name);
  const hasLists = clients != null && record(clients, "own")["revocationsPem"] !== null;
  const listsEndAtMs = clients == null ? undefined : record(clients, "own")["listsEndAtMs"];
  const pair =
    shown == null
      ? null
      : { certificatePem: pem(shown, "certificatePem"), privateKeyPem: pem(shown, "privateKeyPem") };
  const trusted =
    clients == null
      ? null
      : {
          caPem: pem(clients, "caPem"),
          revocationsPem: hasLists ? pem(clients, "revocationsPem") : null,
          ...(typeof listsEndAtMs === "number" ? { listsEndAtMs } : {}),
        };
  return {
    ...(shown === undefined ? {} : { shown: pair }),
    ...(clients === undefined ? {} : { clients: trusted }),
    ...(memberPassword === undefined ? {} : { memberPassword: text(memberPassword, "own.memberPassword") }),
  };
}
