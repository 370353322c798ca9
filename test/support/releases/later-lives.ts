/** Lives with what the first release does not know (`first-release/lives.ts`), and any life at another feature level. */
import type { ClusterId, LogIndex } from "../../../src/base/ids.ts";
import type { ChangeOf } from "../../../src/cluster/applied.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { UpgradeAdvance } from "../../../src/cluster/major-upgrade/upgrade-changes.ts";
import { DEFAULT_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { NO_SITE_DECISIONS, type SiteReport } from "../../../src/cluster/site/link.ts";
import { DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  type EntryRequest,
  epoch,
  FOR_EVER_MS,
  fenced,
  formed,
  generation,
  id,
  initialized,
  joined,
  Life,
  member,
  position,
  promoted,
  timeline,
} from "../first-release/life.ts";

/** What is proposed in this life, in a cluster that was formed at this level. */
export function requestsAt(featureLevel: number, { requests }: Life): readonly EntryRequest[] {
  return requests.map((request) => {
    if (request.kind !== "command" || request.command.change.kind !== "form") return request;
    const change = { ...request.command.change, featureLevel };
    return { ...request, command: { ...request.command, change } };
  });
}

export function livesOfLevel5(): Readonly<Record<string, Life>> {
  const raised = new Life().leader(formed(4), { kind: "raise-feature-level", level: 5 });
  return { raised, stops: stopsLife(), "take-over": takeOverLife(), replication: replicationLife() };
}

export function livesOfLevel6(): Readonly<Record<string, Life>> {
  return {
    "going-on": goingOnLife(),
    "from-backup": fromBackupLife(),
    restore: restoreLife(),
    schedule: scheduleLife(),
    window: windowLife(),
    return: returnLife(),
    expiry: expiryLife(),
    following: followingLife(),
    "first-site": firstSiteLife(),
    "second-site": secondSiteLife(),
    major: majorLife(),
  };
}

const SOURCE = { hosts: ["10.1.0.1:5432"], user: "reader", password: "never shown", tls: "require" } as const;
export const FOUND = {
  address: "10.1.0.1:5432",
  history: { timeline: timeline(1), ancestors: [], mark: null },
};
export const LINK = { id: "link-1", secret: "never shown" };
export const WEST = {
  clusterId: "44444444-4444-4444-8444-444444444444" as ClusterId,
  name: "west",
  apiAddresses: ["10.1.0.1:8008"],
  postgresAddresses: [FOUND.address],
  trustedPem: "other authority",
};

function follows(from: ChangeOf<"follow">["from"]): Life {
  const begun = { operationId: "op-follow", headId: id(1), systemIdentifier: "7300000000000000002" };
  return new Life()
    .leader(formed(5), ...joined(member(2)), { kind: "raise-feature-level", level: 6 })
    .ann({ kind: "follow", ...begun, ...FOUND, from });
}

export function heard(report: Partial<SiteReport>): Change {
  return { kind: "hear-site", linkId: LINK.id, report: { ...NO_SITE_DECISIONS, servedAt: 0, ...report } };
}

function followingLife(): Life {
  const promotion = (number: number, loss: string | null): Change => ({
    kind: "begin-promotion",
    operationId: `op-promotion-${number}`,
    epoch: epoch(number),
    position: { ...position(1, 4_096), epoch: epoch(1) },
    loss,
  });
  return follows({ source: SOURCE })
    .leader({ kind: "move-head", epoch: epoch(1), memberId: id(2) })
    .ann(promotion(1, null))
    .leader(
      { kind: "abort-promotion", operationId: "op-promotion-1", reason: "the source has written again" },
      { kind: "record-source", epoch: epoch(2), ...FOUND },
      { kind: "halt-following", epoch: epoch(3), why: "it was set back" },
    )
    .ann({ kind: "change-source", source: SOURCE, isAnew: true }, promotion(5, "what the source has more"))
    .leader(appointed(2, 5, [1]));
}

/** Its handovers end without an offer, with a refusal, by an operator, and with the other site's promotion. */
function firstSiteLife(): Life {
  const stopped = (number: number): readonly Change[] => [
    { kind: "begin-handover", operationId: `op-handover-${number}`, epoch: epoch(number), mark: null },
    fenced(number, "switchover", 1),
  ];
  const ceded = (number: number): readonly Change[] => [
    ...stopped(number),
    { kind: "cede", epoch: epoch(number), lsn: position(number, 4_096).lsn },
  ];
  const goesOn = (number: number) => [appointed(1, number, [2, 3]), promoted(number + 1)];
  const added: Change = { kind: "add-link", linkId: LINK.id, secret: LINK.secret };
  return threeMembers()
    .leader(promoted(1), { kind: "raise-feature-level", level: 6 })
    .ann(added, { kind: "remove-link", linkId: LINK.id }, added)
    .leader({ kind: "update-link", linkId: LINK.id, other: WEST }, ...stopped(1), ...goesOn(1))
    .leader(...ceded(2), heard({ refused: 2 }), ...goesOn(2), ...ceded(3))
    .ann({ kind: "reclaim", operationId: "op-reclaim", term: 3, loss: "what west has acknowledged" })
    .leader(...goesOn(3), ...ceded(4), heard({ tookAt: 5, wasOffered: true }));
}

function secondSiteLife(): Life {
  const theirs = { ...NO_SITE_DECISIONS, tookAt: 1, servedAt: 1 };
  const offered = (term: number) =>
    heard({ ...theirs, offer: { term, history: FOUND.history, lsn: position(1, 4_096).lsn } });
  const step = { declares: { roles: { shop: {} } } };
  return follows({ link: { ...LINK, other: WEST, theirs } }).leader(
    { kind: "mirror-site", linkId: LINK.id, generation: generation(2), step },
    offered(2),
    { kind: "refuse-offer", term: 2, why: "too few members have the last record" },
    offered(3),
    { kind: "take-offer", term: 3, epoch: epoch(1) },
    appointed(1, 1, [2]),
    { kind: "record-lineage", epoch: epoch(2), timeline: timeline(2), ancestors: [], mark: "first record" },
    heard({ tookAt: 4 }),
  );
}

/** A rehearsal, and three upgrades: one is undone, one rolled back, and one stays. */
function majorLife(): Life {
  const advanced = (operationId: string, ...all: readonly UpgradeAdvance[]): readonly Change[] =>
    all.map((advance) => ({ kind: "advance-upgrade", operationId, advance, notes: [] }));
  const ended = (operationId: string): Change => ({
    kind: "finish-operation",
    operationId,
    status: "failed",
    message: "it is over",
  });
  const begun = (operationId: string, number: number, goal: "rehearse" | "upgrade"): Change => {
    const members = {
      primaryId: id(1),
      standbyIds: [id(2), id(3)],
      keeps: { memberId: id(3), forMs: 60_000 },
    };
    const plan = {
      goal,
      from: 17,
      to: 18,
      epoch: epoch(number),
      ...members,
      archive: { archive_command: "true" },
    };
    return { kind: "begin-upgrade", operationId, plan, notes: ["m3 is the way back"] };
  };
  const relinked = (operationId: string, number: number): readonly Change[] => [
    begun(operationId, number, "upgrade"),
    ...advanced(operationId, { to: "stopping" }),
    fenced(number, "switchover", 1),
    ...advanced(
      operationId,
      { to: "upgrading", endLsn: position(number, 4_096).lsn },
      {
        to: "relinking",
        made: { systemIdentifier: `740000000000000000${number}`, bundleHash: "00", tookMs: 900 },
      },
    ),
  ];
  const goesOn = (number: number) => [appointed(1, number, [2]), promoted(number + 1)];
  return threeMembers()
    .leader(promoted(1), { kind: "raise-feature-level", level: 6 })
    .leader({ kind: "finish-operation", operationId: "op-init", status: "succeeded", message: "it serves" })
    .ann(begun("op-try", 1, "rehearse"))
    .leader(...advanced("op-try", { to: "rehearsing" }), ended("op-try"), ...relinked("op-undone", 1))
    .ann(...advanced("op-undone", { to: "undoing", why: "ann cancelled it" }))
    .leader(
      ...goesOn(1),
      ended("op-undone"),
      ...relinked("op-first", 2),
      ...advanced("op-first", { to: "commit" }),
    )
    .leader(...goesOn(3), ...advanced("op-first", { to: "completing" }))
    .ann({ kind: "begin-rollback", operationId: "op-back" })
    .leader(...advanced("op-back", { to: "commit" }), ...goesOn(5), ended("op-back"))
    .leader(...relinked("op-second", 6), ...advanced("op-second", { to: "commit" }))
    .ann({ kind: "end-way-back", why: "an operator has ended it" });
}

function scheduleLife(): Life {
  const backups = {
    schedule: { full: "0 2 * * *" },
    rehearsal: { schedule: "@weekly" },
    retention: { fullBackups: 2 },
  };
  const run = { number: 1, servesMs: 1_000, cause: "first", type: "full", attempt: 1 } as const;
  return threeMembers()
    .leader(promoted(1), { kind: "raise-feature-level", level: 6 })
    .ann({ kind: "change-spec", generation: generation(1), spec: { ...DEFAULT_SPEC, backups } })
    .leader({ kind: "begin-job", job: "backup", operationId: "op-backup", memberId: id(3), run })
    .leader({ kind: "finish-operation", operationId: "op-backup", status: "succeeded", message: "complete" })
    .leader({ kind: "begin-job", job: "rehearsal", operationId: "op-rehearsal", memberId: id(3), run })
    .leader({
      kind: "finish-operation",
      operationId: "op-rehearsal",
      status: "failed",
      message: "damaged",
      rehearsed: { backup: "first", backupAtMs: 1_000, fault: "files" },
    });
}

const LOW_DISK = { code: "disk-low", member: "m3", about: "/data" };

function restoreLife(): Life {
  const [memberId, operationId] = [id(2), "op-restore"];
  const shown = { epoch: epoch(1), memberId, position: position(3, 4_096), expiresAtMs: FOR_EVER_MS };
  return threeMembers()
    .leader(promoted(1), { kind: "raise-feature-level", level: 6 })
    .ann(
      {
        kind: "begin-host-operation",
        operationId,
        operationKind: "restore",
        memberId,
        detail: "to time 2027-01-31 14:03",
        attempt: "1",
      },
      { kind: "accept-loss", ...shown, isRestored: true },
    )
    .ann({ kind: "cancel-host-operation", operationId })
    .ann({
      kind: "reinitialize-member",
      memberId: id(3),
      operationId: "op-reinit",
      dataId: "given-up",
      from: "backup",
    })
    .ann({ kind: "reinitialize-member", memberId: id(3), operationId: "op-reinit-2", from: "primary" })
    .ann({ kind: "note-request" })
    .ann({ kind: "sign-out", sessionId: "session-1", endsAtMs: FOR_EVER_MS }, { kind: "sign-out-all" })
    .leader({ kind: "ask-password", memberId: id(3), isAsked: true })
    .leader({ kind: "note-pooler", memberId: id(3), hasPooler: true })
    .leader({
      kind: "note-warnings",
      begun: [{ ...LOW_DISK, text: "low", hint: "Free space.", reporters: ["m3"] }],
      ended: [],
    })
    .leader({ kind: "note-warnings", begun: [], ended: [LOW_DISK] })
    .leader({ kind: "note-delivery", receiverId: "webhook-1", eventId: 7 })
    .leader({ kind: "note-replay-freed", memberId: id(3), how: "terminate", sessions: ["process 7"] })
    .leader(appointed(2, 1, []));
}

function windowLife(): Life {
  const maintenance = { schedule: "0 3 * * sun", durationMs: 7_200_000, restartPending: true };
  const targets = [{ memberId: id(2), instance: "1-1" }];
  const plan = { operationId: "op-window", strategy: "auto", timeoutMs: 120_000, targets } as const;
  return threeMembers()
    .leader(promoted(1), { kind: "raise-feature-level", level: 6 })
    .ann({
      kind: "change-spec",
      generation: generation(1),
      spec: { ...DEFAULT_SPEC, maintenance, pooler: { ...DEFAULT_POOLER, mode: "transaction" } },
    })
    .leader(
      { kind: "note-window", generation: generation(2), pending: { sinceMs: 1 } },
      { kind: "begin-window-restart", startMs: FOR_EVER_MS, ...plan },
    );
}

function returnLife(): Life {
  const placement = { preferredZone: "a", returnAfterMs: 300_000 };
  return threeMembers()
    .leader(promoted(1), { kind: "raise-feature-level", level: 6 })
    .ann({ kind: "change-spec", generation: generation(1), spec: { ...DEFAULT_SPEC, placement } })
    .leader({
      kind: "plan-return",
      scheduleId: "op-return",
      primaryId: id(1),
      targetId: id(2),
      generation: generation(2),
      lastId: null,
    });
}

function expiryLife(): Life {
  const [expiryId, walBefore] = ["expiry-1", "000000020000000000000007"];
  return threeMembers().leader(
    promoted(1),
    { kind: "raise-feature-level", level: 6 },
    {
      kind: "begin-expiry",
      expiryId,
      backups: ["b1", "b2"],
      walBefore,
      generation: generation(1),
      epoch: epoch(1),
    },
    { kind: "end-expiry", expiryId, removed: ["b1"], walBefore: null },
  );
}

function goingOnLife(): Life {
  const clusterId = "22222222-2222-4222-8222-222222222222" as ClusterId;
  const continues = { timeline: timeline(2), epoch: epoch(1) };
  return threeMembers().leader(
    promoted(1),
    { kind: "raise-feature-level", level: 6 },
    { kind: "recover-group", clusterId, memberId: id(1), makePrimary: false, epoch: epoch(5_000) },
    { ...appointed(1, 4_999, []), continues } as Change,
  );
}

function fromBackupLife(): Life {
  const clusterId = "33333333-3333-4333-8333-333333333333" as ClusterId;
  const newcomer = {
    member: { ...member(4), name: "m1" },
    history: { timeline: timeline(3), ancestors: [] },
  };
  return threeMembers().leader(
    promoted(1),
    { kind: "raise-feature-level", level: 6 },
    { kind: "recover-group", clusterId, memberId: id(4), makePrimary: true, epoch: epoch(5_000), newcomer },
  );
}

function threeMembers(): Life {
  return new Life().leader(
    formed(5),
    ...joined(member(2)),
    ...joined(member(3)),
    ...initialized(),
    appointed(1, 0, [2, 3]),
  );
}

function stopsLife(): Life {
  const memberId = id(3);
  return threeMembers().leader(
    { kind: "stop-member", memberId, operationId: "op-stop", reason: "new disk" },
    { kind: "start-member", memberId, operationId: "op-start" },
  );
}

function takeOverLife(): Life {
  const memberId = id(1);
  const addresses = { apiAddress: "h:1", peerAddress: "h:2", postgresAddress: "h:3" };
  const options = { encoding: "UTF8", locale: "C.UTF-8", isExisting: true } as const;
  return new Life()
    .leader(
      formed(5),
      { kind: "move-member", memberId, addresses },
      { kind: "note-log", memberId, index: 2 as LogIndex },
      { kind: "initialize", memberId, operationId: "op-1", options },
      { kind: "record-powerful-roles", roles: { postgres: ["postgres"] } },
    )
    .ann({ kind: "create-token", tokenId: "t-dba", secretHash: "02", scope: "dba" });
}

function replicationLife(): Life {
  const replication = {
    slots: ["nightly_backup"],
    memberSlots: true,
    upstreams: { m2: "m3" },
    delays: { m3: { ms: 3_600_000 } },
    cloneRateMax: 1_000_000,
  };
  const source = { hosts: ["10.1.0.1:5432"], database: "sales", user: "reader" };
  const databases = {
    sales: { publications: { orders: { allTables: true } }, logicalSlots: { warehouse: {} } },
    reports: { subscriptions: { orders: { source, password: "never shown", publications: ["orders"] } } },
  };
  const restored: Change = {
    kind: "accept-loss",
    epoch: epoch(1),
    memberId: id(2),
    position: position(1, 4_096),
    expiresAtMs: FOR_EVER_MS,
    isRestored: true,
  };
  return threeMembers()
    .leader(promoted(1))
    .ann(
      { kind: "change-spec", generation: generation(1), spec: { ...DEFAULT_SPEC, replication } },
      { kind: "declare", generation: generation(2), changes: { databases } },
      { kind: "change-spec", generation: generation(3), spec: DEFAULT_SPEC, keepsDeclared: true },
    )
    .leader({ kind: "forget-slots", slots: [{ name: "nightly_backup", generation: generation(4) }] })
    .ann(restored);
}
