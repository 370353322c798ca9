import {
  type ClusterId,
  type Epoch,
  type MemberId,
  parseClusterId,
  parseMemberId,
  type TimelineId,
} from "../../base/ids.ts";
import { parseIpNetwork } from "../../base/ip-network.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { WAL_FILE } from "../../cluster/backup/archive.ts";
import type { RestoreRequest } from "../../cluster/backup/restore.ts";
import type { Ancestor, TimelineEpoch } from "../../cluster/failover/timelines.ts";
import type { OwnTls } from "../../cluster/identity/own-tls.ts";
import type {
  AccessLines,
  LateReplay,
  LogicalSettings,
  ManagedSettings,
  Upstream,
} from "../../cluster/managed-settings.ts";
import { type Parameters, parseParameterName } from "../../cluster/parameters/parameters.ts";
import { SLOT_NAME } from "../../cluster/replication/replication-slots.ts";
import { BREAK_GLASS_PREFIX, type GuardedGrant } from "../../cluster/roles/break-glass.ts";
import type { HealthPlace, PortCertificate } from "../../cluster/status/health-notice.ts";
import type { StandbyToBe } from "../../cluster/takeover/existing-data.ts";
import type { MemberNotice, SupervisorRequest } from "./protocol.ts";

/** What came over the socket, as a request: the gateway of the supervisor. Nothing unparsed goes further. */
export interface Envelope {
  readonly id: number;
  readonly request: SupervisorRequest;
}

/** What is wrong with a message, and whom to tell: null where not even its id can be read. */
export interface MalformedRequest {
  readonly id: number | null;
  readonly message: string;
}

/** The error names the first field that is wrong. */
export function parseEnvelope(line: string): Result<Envelope, MalformedRequest> {
  let id: number | null = null;
  try {
    const envelope = record(parseJson(line), "message");
    id = whole(envelope["id"], "id");
    return ok({ id, request: parseRequest(record(envelope["request"], "request")) });
  } catch (error) {
    return err({ id, message: messageOf(error) });
  }
}

/** What a member says without asking anything. Null: it is no such line. */
export function parseNotice(line: string): MemberNotice | null {
  if (!line.startsWith(NOTICE_BEGINNING)) return null;
  // Our own member wrote it, whole. One of another release may see things otherwise: whoever reads it is ready for that.
  return parseJson(line) as MemberNotice;
}

const NOTICE_BEGINNING = '{"health":';

type Fields = Readonly<Record<string, unknown>>;

function parseRequest(fields: Fields): SupervisorRequest {
  const kind = text(fields["kind"], "kind");
  switch (kind) {
    case "look":
      return {
        kind,
        ...(fields["isStarting"] === true ? { isStarting: true } : {}),
        ...(fields["wantsWal"] === true ? { wantsWal: true } : {}),
        ...(fields["wantsReach"] === true ? { wantsReach: true } : {}),
        ...(fields["wholeUpTo"] === undefined
          ? {}
          : { wholeUpTo: position(record(fields["wholeUpTo"], "wholeUpTo")) }),
      };
    case "reload":
    case "discard-aside":
    case "close-former-ways":
    case "list-forks":
    case "hand-over":
    case "describe-machine":
    case "describe-existing":
    case "list-shared-ports":
    case "list-inherited-wal":
    case "list-unarchived-wal":
    case "forget-restore":
      return { kind };
    case "describe-host":
      return { kind, ...majorIn(fields), directories: texts(fields["directories"], "directories") };
    case "try-upstream":
      return { kind, source: upstream(fields["source"], "source") };
    case "note-archive": {
      const archive = fields["archive"] === null ? null : record(fields["archive"], "archive");
      const file = (name: string) => (archive?.[name] == null ? null : walFile(archive[name], name));
      const filledBefore = file("filledBefore");
      const filled = filledBefore === null ? {} : { filledBefore };
      return {
        kind,
        archive: archive === null ? null : { lastWal: file("lastWal"), fromWal: file("fromWal"), ...filled },
      };
    }
    case "archive-wal":
      return {
        kind,
        wal: walFile(fields["wal"], "wal"),
        archiveCommand: text(fields["archiveCommand"], "archiveCommand"),
        restoreCommand: text(fields["restoreCommand"], "restoreCommand"),
      };
    case "forget-wal":
      return { kind, wal: walFile(fields["wal"], "wal") };
    case "make-backup":
      return {
        kind,
        directory: text(fields["directory"], "directory"),
        member: text(fields["member"], "member"),
        ...optional(fields, "operationId", text),
      };
    case "list-backups":
      return { kind, directory: text(fields["directory"], "directory") };
    case "mark-wal": {
      const { as } = fields;
      if (as !== "offered" && as !== "kept" && as !== "archived")
        throw new Error("as must be 'offered', 'kept' or 'archived'");
      return { kind, wal: walFile(fields["wal"], "wal"), as };
    }
    case "check-wal":
      return {
        kind,
        wal: walFile(fields["wal"], "wal"),
        restoreCommand: text(fields["restoreCommand"], "restoreCommand"),
        ancestors: ancestors(fields["ancestors"]),
      };
    case "ask-archive":
      return {
        kind,
        wal: walFile(fields["wal"], "wal"),
        restoreCommand: text(fields["restoreCommand"], "restoreCommand"),
      };
    case "take-over":
      return {
        kind,
        clusterId: clusterId(fields["clusterId"]),
        inSpec: texts(fields["inSpec"] ?? [], "inSpec"),
        ...(fields["asStandby"] === undefined
          ? {}
          : { asStandby: standbyToBe(record(fields["asStandby"], "asStandby")) }),
      };
    case "share-health":
      return {
        kind,
        place: fields["place"] === null ? null : healthPlace(record(fields["place"], "place")),
      };
    case "try-parameters":
      return { kind, ...majorIn(fields), parameters: parameters(fields["parameters"]) };
    case "try-own-tls":
      return { kind, own: ownTls(record(fields["own"], "own")) };
    case "try-access":
      return { kind, lines: accessLines(record(fields["lines"], "lines")) };
    case "list-local-access":
      return { kind, told: texts(fields["told"], "told") };
    case "guard-break-glass":
      return { kind, grants: guardedGrants(fields["grants"]) };
    case "install-certificates":
      return {
        kind,
        caPem: text(fields["caPem"], "caPem"),
        certificatePem: text(fields["certificatePem"], "certificatePem"),
        privateKeyPem: text(fields["privateKeyPem"], "privateKeyPem"),
        revocationsPem:
          fields["revocationsPem"] == null ? null : text(fields["revocationsPem"], "revocationsPem"),
        ...(fields["own"] === undefined ? {} : { own: ownTls(record(fields["own"], "own")) }),
      };
    case "initdb": {
      const options = record(fields["options"], "options");
      return {
        kind,
        clusterId: clusterId(fields["clusterId"]),
        options: {
          encoding: text(options["encoding"], "encoding"),
          locale: text(options["locale"], "locale"),
          ...(options["walSegmentMb"] === undefined
            ? {}
            : { walSegmentMb: whole(options["walSegmentMb"], "walSegmentMb") }),
        },
      };
    }
    case "clone":
      return {
        kind,
        clusterId: clusterId(fields["clusterId"]),
        epoch: epoch(fields["epoch"]),
        timelines: timelines(fields["timelines"]),
        source: upstream(fields["source"], "source"),
        replace: fields["replace"] === null ? null : text(fields["replace"], "replace"),
        ...(fields["mayRemoveFirst"] === true ? { mayRemoveFirst: true } : {}),
        ...(fields["fork"] === undefined ? {} : { fork: position(record(fields["fork"], "fork")) }),
        ...(fields["formerDataId"] === undefined
          ? {}
          : { formerDataId: text(fields["formerDataId"], "formerDataId") }),
        ...(fields["rateMax"] === undefined ? {} : { rateMax: whole(fields["rateMax"], "rateMax") }),
      };
    case "rewind":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        timelines: timelines(fields["timelines"]),
        source: upstream(fields["source"], "source"),
        forkTimeline: whole(fields["forkTimeline"], "forkTimeline") as TimelineId,
        forkLsn: whole(fields["forkLsn"], "forkLsn") as Lsn,
      };
    case "fetch-wal":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        restoreCommand: text(fields["restoreCommand"], "restoreCommand"),
        timeline: whole(fields["timeline"], "timeline") as TimelineId,
        ancestors: ancestors(fields["ancestors"]),
        fromLsn: whole(fields["fromLsn"], "fromLsn") as Lsn,
        toLsn: whole(fields["toLsn"], "toLsn") as Lsn,
      };
    case "configure":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        timelines: timelines(fields["timelines"]),
        settings: settings(record(fields["settings"], "settings")),
        ...(fields["needsLease"] === true ? { needsLease: true } : {}),
      };
    case "promote":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        timelines: timelines(fields["timelines"]),
        needsLease: fields["needsLease"] === true,
      };
    case "extend-lease":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        stampMs: duration(fields["stampMs"], "stampMs"),
        durationMs: duration(fields["durationMs"], "durationMs"),
      };
    case "hello":
      return {
        kind,
        pid: whole(fields["pid"], "pid"),
        startTicks: whole(fields["startTicks"], "startTicks"),
        ...(fields["storeKey"] === undefined ? {} : { storeKey: text(fields["storeKey"], "storeKey") }),
      };
    case "restart-in-place":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        withinMs: whole(fields["withinMs"], "withinMs"),
        needsLease: fields["needsLease"] === true,
      };
    case "describe-restore":
      return { kind, ...(fields["withOutput"] === true ? { withOutput: true } : {}) };
    case "begin-restore":
      return { kind, restore: restoreRequest(record(fields["restore"], "restore")) };
    case "adopt-restored":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        ...optional(fields, "doubt", text),
        ...optional(fields, "dataId", text),
        ...optional(fields, "clusterId", clusterId),
        ...(fields["isGivenUp"] === true ? { isGivenUp: true } : {}),
        ...optional(fields, "takenTimeline", timelineId),
      };
    case "start":
    case "release-lease":
    case "pledge":
      return { kind, epoch: epoch(fields["epoch"]) };
    case "stop": {
      const mode = fields["mode"];
      if (mode !== "fast" && mode !== "immediate") throw new Error("mode must be 'fast' or 'immediate'");
      return { kind, mode, deadlineMs: whole(fields["deadlineMs"], "deadlineMs") };
    }
    default:
      throw new Error(`'${kind}' is not a request that this supervisor knows (is it older than the member?)`);
  }
}

function standbyToBe(fields: Fields): StandbyToBe {
  return {
    systemIdentifier: text(fields["systemIdentifier"], "systemIdentifier"),
    epoch: epoch(fields["epoch"]),
    timelines: timelines(fields["timelines"]),
    timeline: whole(fields["timeline"], "timeline") as TimelineId,
    ancestors: ancestors(fields["ancestors"]),
    source: upstream(fields["source"], "source"),
    ...(fields["staleSlots"] === undefined ? {} : { staleSlots: texts(fields["staleSlots"], "staleSlots") }),
  };
}

/** Its values become arguments and a shell command, which the scope `admin` may give. */
function restoreRequest(fields: Fields): RestoreRequest {
  const target = record(fields["target"], "target");
  const source = record(fields["source"], "source");
  const targets = ["latest", "time", "lsn", "name"] as const;
  const sources = ["directory", "command"] as const;
  const targetKind = targets.find((each) => each === target["kind"]);
  const sourceKind = sources.find((each) => each === source["kind"]);
  if (targetKind === undefined || sourceKind === undefined)
    throw new Error("restore: its target or its source is of no known kind");
  return {
    target: { kind: targetKind, value: text(target["value"], "target.value") },
    source: { kind: sourceKind, value: text(source["value"], "source.value") },
    restoreCommand: text(fields["restoreCommand"], "restoreCommand"),
    ...optional(fields, "lastWal", (value, name) => (value === null ? null : walFile(value, name))),
    ...optional(fields, "history", (value, name) => ({
      timeline: timelineId(record(value, name)["timeline"], "timeline"),
      ancestors: ancestors(record(value, name)["ancestors"]),
    })),
    ...optional(fields, "takenTimeline", timelineId),
    ...optional(fields, "systemIdentifier", text),
    ...(fields["isEndUnknown"] === true ? { isEndUnknown: true } : {}),
    ...optional(fields, "atMs", whole),
    ...optional(fields, "endLsn", (value, name) => whole(value, name) as Lsn),
    ...optional(fields, "replacedAtMs", whole),
    ...optional(fields, "operationId", text),
    ...(fields["acceptsShorter"] === true ? { acceptsShorter: true } : {}),
  };
}

function optional<Name extends string, Value>(
  fields: Fields,
  name: Name,
  parse: (value: unknown, name: string) => Value,
): { readonly [Key in Name]?: Value } {
  return fields[name] === undefined ? {} : ({ [name]: parse(fields[name], name) } as Record<Name, Value>);
}

function timelineId(value: unknown, name: string): TimelineId {
  return whole(value, name) as TimelineId;
}

/** It becomes the name of a file. */
function walFile(value: unknown, name: string): string {
  const file = text(value, name);
  if (!WAL_FILE.test(file)) throw new Error(`${name}: '${file}' is no name of a WAL file`);
  return file;
}

function healthPlace(fields: Fields): HealthPlace {
  const { secure, plain } = fields;
  const endpoint = (value: unknown, name: string) => {
    const { hostname, port } = record(value, name);
    return { hostname: text(hostname, `${name}.hostname`), port: whole(port, `${name}.port`) };
  };
  return {
    secure:
      secure === null
        ? null
        : { ...endpoint(secure, "secure"), certificates: portCertificates(record(secure, "secure")) },
    plain: plain === null ? null : endpoint(plain, "plain"),
    program: text(fields["program"], "program"),
  };
}

function portCertificates({ certificates }: Fields): readonly PortCertificate[] {
  if (!Array.isArray(certificates)) throw new Error("certificates must be a list");
  return certificates.map((each) => {
    const { cert, key, serverName } = record(each, "certificates");
    const pair = { cert: text(cert, "certificatePem"), key: text(key, "privateKeyPem") };
    return serverName === undefined ? pair : { ...pair, serverName: text(serverName, "serverName") };
  });
}

/** Milliseconds, with fractions. */
function duration(value: unknown, name: string): number {
  if (typeof value !== "number" || !Number.isFinite(value) || value < 0)
    throw new Error(`${name} must be a number of milliseconds`);
  return value;
}

function settings(fields: Fields): ManagedSettings {
  const rule = fields["synchronousStandbyNames"];
  return {
    memberName: text(fields["memberName"], "memberName"),
    clusterId: clusterId(fields["clusterId"]),
    listenAddresses: text(fields["listenAddresses"], "listenAddresses"),
    port: whole(fields["port"], "port"),
    socketDirectory: text(fields["socketDirectory"], "socketDirectory"),
    upstream: fields["upstream"] === null ? null : upstream(fields["upstream"], "upstream"),
    synchronousStandbyNames: rule === null ? null : synchronousRule(record(rule, "synchronousStandbyNames")),
    ...(fields["parameters"] === undefined ? {} : { parameters: parameters(fields["parameters"]) }),
    ...(fields["toleratesAlterSystem"] === true ? { toleratesAlterSystem: true } : {}),
    ...(fields["memberIds"] === undefined ? {} : { memberIds: memberIds(fields["memberIds"]) }),
    ...(fields["asksPassword"] === true ? { asksPassword: true } : {}),
    ...(fields["access"] === undefined ? {} : { access: accessLines(record(fields["access"], "access")) }),
    ...(fields["late"] === undefined ? {} : { late: lateReplay(record(fields["late"], "late")) }),
    ...(fields["logical"] === undefined
      ? {}
      : { logical: logicalSettings(record(fields["logical"], "logical")) }),
  };
}

function logicalSettings({ slotName, awaitedSlots }: Fields): LogicalSettings {
  return {
    slotName: slotName === null ? null : slot(slotName, "logical.slotName"),
    awaitedSlots: texts(awaitedSlots, "logical.awaitedSlots").map((name) =>
      slot(name, "logical.awaitedSlots"),
    ),
  };
}

function slot(value: unknown, name: string): string {
  const read = text(value, name);
  if (!SLOT_NAME.test(read)) throw new Error(`${name}: '${read}' is no name of a replication slot`);
  return read;
}

function lateReplay({ ms, restoreCommand, untilMs }: Fields): LateReplay {
  return {
    ms: duration(ms, "late.ms"),
    ...(restoreCommand === undefined ? {} : { restoreCommand: text(restoreCommand, "late.restoreCommand") }),
    ...(untilMs === undefined ? {} : { untilMs: duration(untilMs, "late.untilMs") }),
  };
}

function memberIds(value: unknown): readonly MemberId[] {
  if (!Array.isArray(value)) throw new Error("memberIds must be a list");
  return value.map((each) => {
    const id = parseMemberId(text(each, "memberIds"));
    if (!id.ok) throw new Error(`memberIds: ${id.error}`);
    return id.value;
  });
}

/** Roles and addresses become lines of pg_hba.conf, and roles stand in statements. */
function guardedGrants(value: unknown): readonly GuardedGrant[] {
  if (!Array.isArray(value)) throw new Error("grants must be a list");
  return value.map((each) => {
    const fields = record(each, "grants");
    const role = text(fields["role"], "grants.role");
    if (!role.startsWith(BREAK_GLASS_PREFIX) || !/^[a-z0-9_]{1,63}$/.test(role))
      throw new Error(`grants.role: '${role}' is no role for break-glass access`);
    const address = text(fields["address"], "grants.address");
    const network = parseIpNetwork(address);
    if (!network.ok) throw new Error(`grants.address: ${network.error}`);
    return {
      id: text(fields["id"], "grants.id"),
      role,
      address,
      durationMs: duration(fields["durationMs"], "grants.durationMs"),
      expiresAtMs: duration(fields["expiresAtMs"], "grants.expiresAtMs"),
      isOver: fields["isOver"] === true,
      knownMs: duration(fields["knownMs"], "grants.knownMs"),
    };
  });
}

function accessLines(fields: Fields): AccessLines {
  return {
    revision: whole(fields["revision"], "access.revision"),
    hba: texts(fields["hba"], "access.hba"),
    identMaps: texts(fields["identMaps"], "access.identMaps"),
  };
}

/** Names and values become lines of a configuration file. */
function parameters(value: unknown): Parameters {
  const entries = Object.entries(record(value, "parameters")).map(([name, each]) => {
    if (parseParameterName(name) !== name) throw new Error(`parameters: '${name}' is no name of a parameter`);
    return [name, text(each, `parameters.${name}`)] as const;
  });
  return Object.fromEntries(entries);
}

function synchronousRule(fields: Fields): { readonly k: number; readonly names: readonly string[] } {
  return {
    k: whole(fields["k"], "synchronousStandbyNames.k"),
    names: texts(fields["names"], "synchronousStandbyNames.names"),
  };
}

function majorIn({ major }: Fields): { readonly major: number | null } {
  return { major: major == null ? null : whole(major, "major") };
}

function texts(value: unknown, name: string): readonly string[] {
  if (!Array.isArray(value)) throw new Error(`${name} must be a list`);
  return value.map((each) => text(each, name));
}

function upstream(value: unknown, name: string): Upstream {
  const fields = record(value, name);
  return {
    host: text(fields["host"], `${name}.host`),
    port: whole(fields["port"], `${name}.port`),
    ...(fields["asksPassword"] === true ? { asksPassword: true } : {}),
  };
}

function ownTls({ shown, clients, memberPassword }: Fields): OwnTls {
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

function clusterId(value: unknown): ClusterId {
  const parsed = parseClusterId(text(value, "clusterId"));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

function timelines(value: unknown): readonly TimelineEpoch[] {
  if (!Array.isArray(value)) throw new Error("timelines must be a list");
  return value.map((each) => {
    const fields = record(each, "timelines");
    return {
      timeline: whole(fields["timeline"], "timelines.timeline") as TimelineId,
      epoch: epoch(fields["epoch"]),
    };
  });
}

function position(fields: Fields): Position {
  return {
    timeline: whole(fields["timeline"], "timeline") as TimelineId,
    lsn: whole(fields["lsn"], "lsn") as Lsn,
  };
}

function ancestors(value: unknown): readonly Ancestor[] {
  if (!Array.isArray(value)) throw new Error("ancestors must be a list");
  return value.map((each) => {
    const { timeline, endLsn } = record(each, "ancestors");
    return {
      timeline: whole(timeline, "ancestors.timeline") as TimelineId,
      endLsn: whole(endLsn, "ancestors.endLsn") as Lsn,
    };
  });
}

function epoch(value: unknown): Epoch {
  return whole(value, "epoch") as Epoch;
}

function record(value: unknown, name: string): Fields {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new Error(`${name} must be an object`);
  return Object.fromEntries(Object.entries(value));
}

const PEM: ReadonlySet<string> = new Set(["caPem", "certificatePem", "privateKeyPem", "revocationsPem"]);

/** No line breaks or zero bytes, except in PEM: these become lines of configuration files. */
function text(value: unknown, name: string): string {
  if (typeof value !== "string") throw new Error(`${name} must be a string`);
  if (!PEM.has(name) && /[\n\r\0]/.test(value)) throw new Error(`${name} must be one line`);
  return value;
}

function whole(value: unknown, name: string): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
    throw new Error(`${name} must be a whole number from 0`);
  }
  return value;
}
