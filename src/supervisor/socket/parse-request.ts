import { type MemberId, parseMemberId, type TimelineId } from "../../base/ids.ts";
import { parseIpNetwork } from "../../base/ip-network.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { TimelineEpoch } from "../../cluster/failover/timelines.ts";
import type { ForkCare } from "../../cluster/machine-request.ts";
import type { LateReplay, LogicalSettings, ManagedSettings } from "../../cluster/managed-settings.ts";
import { BREAK_GLASS_PREFIX, type GuardedGrant } from "../../cluster/roles/break-glass.ts";
import type { HealthPlace, PortCertificate } from "../../cluster/status/health-notice.ts";
import type { StandbyToBe } from "../../cluster/takeover/existing-data.ts";
import {
  accessLines,
  ancestors,
  clusterId,
  epoch,
  type Fields,
  object,
  optional,
  ownTls,
  parameters,
  record,
  slot,
  text,
  texts,
  timelineId,
  upstream,
  whole,
} from "./fields.ts";
import type { MemberNotice, SupervisorRequest } from "./protocol.ts";
import { isQuestionKind, kindAndValue, parseQuestion } from "./questions.ts";

/** A checked request from the socket. Nothing unparsed goes further. */
export interface Envelope {
  readonly id: number;
  readonly request: SupervisorRequest;
}

/** The error in a message, and the id to answer to: null if not even that can be read. */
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

/** A message of the member that gets no answer. Null: the line is none. */
export function parseNotice(line: string): (() => MemberNotice) | null {
  if (!line.startsWith(NOTICE_BEGINNING)) return null;
  // Our own member wrote it, whole. That of another release may have another form, which `HealthResponder` allows for.
  return () => parseJson(line) as MemberNotice;
}

const NOTICE_BEGINNING = '{"health":';

function parseRequest(fields: Fields): SupervisorRequest {
  const kind = text(fields["kind"], "kind");
  if (isQuestionKind(kind)) return parseQuestion(kind, fields);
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
        ...(fields["endFrom"] === undefined ? {} : { endFrom: whole(fields["endFrom"], "endFrom") as Lsn }),
      };
    case "reload":
    case "discard-aside":
    case "hand-over":
    case "list-shared-ports":
      return { kind };
    case "hang-up": {
      const what = fields["what"];
      if (what !== "receiver" && what !== "copy") throw new Error("what must be 'receiver' or 'copy'");
      return { kind, what };
    }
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
        ...(fields["own"] === undefined ? {} : { own: ownTls(fields["own"]) }),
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
        ...forkCareIn(fields),
        ...(fields["formerDataId"] === undefined
          ? {}
          : { formerDataId: text(fields["formerDataId"], "formerDataId") }),
        ...(fields["rateMax"] === undefined ? {} : { rateMax: whole(fields["rateMax"], "rateMax") }),
        ...(fields["backup"] === undefined ? {} : { backup: backupToClone(fields["backup"], "backup") }),
      };
    case "rewind":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        timelines: timelines(fields["timelines"]),
        source: upstream(fields["source"], "source"),
        forkTimeline: whole(fields["forkTimeline"], "forkTimeline") as TimelineId,
        forkLsn: whole(fields["forkLsn"], "forkLsn") as Lsn,
        ...forkCareIn(fields),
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
        ...(fields["takenTimeline"] === undefined
          ? {}
          : { takenTimeline: timelineId(fields["takenTimeline"], "takenTimeline") }),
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
    case "start":
      return {
        kind,
        epoch: epoch(fields["epoch"]),
        ...(fields["dropsLogicalSlots"] === true ? { dropsLogicalSlots: true } : {}),
      };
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

const backupToClone = object({
  name: text,
  bytes: whole,
  source: kindAndValue(["directory", "command"]),
  systemIdentifier: text,
  restoreCommand: text,
  timeline: timelineId,
  ancestors,
  timelineMark: optional(text),
  parameters,
});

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
    ...(fields["admitsPoolers"] === true ? { admitsPoolers: true } : {}),
    ...(fields["admitsLink"] === true ? { admitsLink: true } : {}),
    ...(fields["access"] === undefined ? {} : { access: accessLines(fields["access"], "access") }),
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

function synchronousRule(fields: Fields): { readonly k: number; readonly names: readonly string[] } {
  return {
    k: whole(fields["k"], "synchronousStandbyNames.k"),
    names: texts(fields["names"], "synchronousStandbyNames.names"),
  };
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

function forkCareIn({ forkCare }: Fields): { readonly forkCare?: ForkCare } {
  if (forkCare === undefined) return {};
  if (forkCare === "lasting" || forkCare === "whole") return { forkCare };
  throw new Error("forkCare must be 'lasting' or 'whole'");
}
