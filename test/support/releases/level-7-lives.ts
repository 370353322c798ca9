/** Lives with what release 0.5.0 has added to the log, and with each sentence that its rules write into the cluster state. */
import type { ClusterId, LogIndex } from "../../../src/base/ids.ts";
import type { ChangeOf } from "../../../src/cluster/applied.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { UpgradePlan } from "../../../src/cluster/major-upgrade/major-upgrade.ts";
import type { UpgradeAdvance } from "../../../src/cluster/major-upgrade/upgrade-changes.ts";
import { DEFAULT_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { NO_SITE_DECISIONS } from "../../../src/cluster/site/link.ts";
import { type ClusterSpec, DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  epoch,
  FOR_EVER_MS,
  fenced,
  formed,
  generation,
  id,
  joined,
  Life,
  member,
  position,
  promoted,
  START_MS,
  timeline,
} from "../first-release/life.ts";
import { SERVING } from "../operation-steps.ts";
import { FOUND, heard, LINK, WEST } from "./later-lives.ts";

export function livesOfLevel7(): Readonly<Record<string, Life>> {
  return {
    "clean-stop": cleanStopLife(),
    "member-notes": memberNotesLife(),
    drops: dropsLife(),
    "left-slots": leftSlotsLife(),
    pooling: poolingLife(),
    protections: protectionsLife(),
    "job-causes": jobCausesLife(),
    "former-clusters": formerClustersLife(),
    drill: drillLife(),
    unlinked: unlinkedLife(),
    "failed-upgrades": failedUpgradesLife(),
    "linked-upgrade": linkedUpgradeLife(),
    renewal: renewalLife(),
  };
}

const RAISE: Change = { kind: "raise-feature-level", level: 7 };
const SHARING = { ...WEST, sharesPassword: true } as const;
const LINKED: readonly Change[] = [
  { kind: "add-link", linkId: LINK.id, secret: LINK.secret, sharedHash: "0a" },
  { kind: "update-link", linkId: LINK.id, other: SHARING },
];

const ARCHIVE = {
  archive_mode: "on",
  archive_command: "guacamole wal archive %p /backup/wal",
  restore_command: "guacamole wal fetch /backup/wal %f %p",
};
const ARCHIVING: ClusterSpec = { ...DEFAULT_SPEC, postgres: { parameters: { cluster: ARCHIVE } } };
const BACKUPS = {
  schedule: { full: "0 2 * * *" },
  rehearsal: { schedule: "@weekly" },
  retention: { fullBackups: 3 },
};
const PROTECTED: ClusterSpec = { ...ARCHIVING, backups: BACKUPS };

/** m1 is the primary of four members. */
function serving(): Life {
  return new Life().leader(...SERVING, RAISE);
}

/** No commit waits for m4 any more. */
function withoutM4(): readonly Change[] {
  const cohort = { standbyIds: [id(2), id(3)], k: 1 };
  return [
    { kind: "change-cohort", epoch: epoch(1), cohort },
    { kind: "settle-cohort", epoch: epoch(1), cohort },
  ];
}

export function specAt(number: number, spec: ClusterSpec): ChangeOf<"change-spec"> {
  return { kind: "change-spec", generation: generation(number), spec };
}

export function declaredAt(number: number, changes: ChangeOf<"declare">["changes"]): Change {
  return { kind: "declare", generation: generation(number), changes };
}

export function ended(operationId: string, status: "succeeded" | "failed"): ChangeOf<"finish-operation"> {
  return { kind: "finish-operation", operationId, status, message: "it is over" };
}

/** The primary starts again after a clean stop, hands over to a member outside the cohort, and is replaced before it has promoted. */
function cleanStopLife(): Life {
  const allowed = (lsn: number): Change => ({
    kind: "allow-resume",
    epoch: epoch(1),
    fromLsn: position(1, lsn).lsn,
    bootId: "boot",
  });
  const resumed: Change = { kind: "record-resumed", epoch: epoch(1) };
  const lost = { emptied: { count: 1, first: ["shop.public.cart"], unreadDatabases: 0 }, slots: ["feed"] };
  return serving()
    .leader(resumed, allowed(8_192), allowed(4_096), resumed, allowed(8_192), allowed(16_384))
    .leader(...withoutM4())
    .ann({
      kind: "begin-switchover",
      operationId: "op-out",
      targetId: id(4),
      epoch: epoch(1),
      isOutside: true,
    })
    .leader(fenced(1, "switchover", 4), allowed(32_768), appointed(4, 1, [2, 3]))
    .leader({ kind: "record-lost", epoch: epoch(2), lost }, { kind: "record-lost", epoch: epoch(9), lost })
    .leader(fenced(2), appointed(2, 2, [3], { position: position(1, 8_192) }), promoted(3));
}

function memberNotesLife(): Life {
  const index = 9 as LogIndex;
  const data = { dataId: "data", position: { ...position(1, 4_096), epoch: epoch(1) }, seenAtMs: START_MS };
  const shows = { roots: ["a root"], isNamed: true, untilMs: FOR_EVER_MS };
  const erased: Change = { kind: "note-erased", memberId: id(4) };
  const patient = { ...DEFAULT_SPEC, timing: { ...DEFAULT_SPEC.timing, isPatient: true } } as const;
  const zoneOf = (number: number) => ({ memberId: id(number), tags: { zone: "b" } });
  return serving()
    .leader({ kind: "note-log", memberId: id(1), index, data, others: [{ memberId: id(2), index, data }] })
    .leader({ kind: "ask-password", memberId: id(2), isAsked: true, shows })
    .ann(
      { ...specAt(1, patient), tags: [zoneOf(2), zoneOf(9)] },
      { ...specAt(1, patient), tags: [zoneOf(2)] },
    )
    .ann({ kind: "reinitialize-member", memberId: id(3), operationId: "op-reinit", dataId: "data" })
    .leader({ ...ended("op-reinit", "failed"), keepsData: true })
    .ann({ kind: "remove-member", memberId: id(4), operationId: "op-remove" })
    .leader(...withoutM4(), erased, { kind: "forget-member", memberId: id(4) }, erased, erased);
}

/** A drop is declared, forgotten, declared again, and ordered anew. */
function dropsLife(): Life {
  const drops = { shop: { isAbsent: true }, sales: { extensions: { hstore: null } } } as const;
  const targets = { '["database","shop",2]': 16_384, '["extension","hstore","sales"]': 16_400, other: 1 };
  return serving()
    .ann(declaredAt(1, { databases: drops, roles: { app: { isAbsent: true } } }))
    .leader({ kind: "note-drops", targets })
    .ann(declaredAt(2, { databases: { shop: null, sales: null } }), declaredAt(3, { databases: drops }))
    .ann(declaredAt(4, { databases: { shop: null } }), declaredAt(5, { databases: drops, isOrder: true }))
    .ann(declaredAt(6, { databases: { shop: {}, sales: { extensions: { hstore: {} } } } }));
}

function leftSlotsLife(): Life {
  const left = (source: { hosts?: string[] }, isGone: boolean): Change => ({
    kind: "note-left-slot",
    isGone,
    leftSlot: {
      source: { database: "sales", ...source },
      database: "reports",
      subscription: "orders",
      slot: "orders",
      copySlots: "pg_16400_sync_",
      system: "7300000000000000002",
      receivedLsn: 4_096,
    },
  });
  const elsewhere = { hosts: [FOUND.address] };
  return serving()
    .leader(left({}, false), left(elsewhere, false), left(elsewhere, false), left(elsewhere, true))
    .ann({ kind: "confirm", subjects: ["left-slots"] });
}

function poolingLife(): Life {
  const failed = (role: string | null, moves: boolean): Change => ({
    kind: "note-deallocate",
    memberId: id(1),
    failure: { role, statement: "pdo_stmt_00000001", sinceMs: START_MS, untilMs: START_MS + 1_000 },
    moves,
  });
  const chosen = { isChosen: true, reset: false, readFallback: "none", reserve: 5 } as const;
  const pooler = {
    ...DEFAULT_POOLER,
    mode: "transaction",
    ...chosen,
    roles: { postgres: { admit: true } },
  } as const;
  return serving()
    .leader(failed("app", false), failed("app", false), failed(null, true), failed("app", true))
    .ann(specAt(2, { ...DEFAULT_SPEC, pooler }))
    .leader(failed("reports", true))
    .ann({ kind: "confirm", subjects: ["lost-commits"] });
}

/** The retention is shortened and carried out. Then every protection ends and comes back. */
function protectionsLife(): Life {
  const shorter = { ...PROTECTED, backups: { ...BACKUPS, retention: { fullBackups: 1 } } };
  const idle = { parameters: { cluster: { ...ARCHIVE, archive_command: "/bin/true" } } };
  const expiry = { expiryId: "expiry-1", walBefore: "000000010000000000000007" };
  const stanza = { name: "orders", system: "7300000000000000001", repositories: [1] };
  return serving()
    .ann(specAt(1, PROTECTED), specAt(2, shorter), { kind: "end-retention-grace" })
    .leader({ kind: "begin-expiry", ...expiry, backups: ["b1"], generation: generation(3), epoch: epoch(1) })
    .leader({ kind: "end-expiry", ...expiry, removed: ["b1"] })
    .leader(
      { kind: "note-stanza", stanza },
      { kind: "note-stanza", stanza: { ...stanza, repositories: [1, 2] } },
    )
    .ann(specAt(3, { ...shorter, postgres: idle }), specAt(4, DEFAULT_SPEC))
    .ann({ kind: "confirm", subjects: ["archive", "retention"] }, specAt(5, PROTECTED));
}

/** The rules put the cause of each run into words. */
function jobCausesLife(): Life {
  const causes = [
    "schedule",
    "first",
    "rehearsal",
    "restore",
    "promotion",
    "major",
    "gap",
    "tablespace",
  ] as const;
  const backups = causes.flatMap((cause, at): readonly Change[] => {
    const run = { number: at + 1, servesMs: START_MS, cause, type: "full", attempt: 1 + (at % 2) } as const;
    const operationId = `op-${cause}`;
    return [
      { kind: "begin-job", job: "backup", operationId, memberId: id(3), run },
      ended(operationId, "succeeded"),
    ];
  });
  const run = { number: 1, servesMs: START_MS, cause: "first", attempt: 1 } as const;
  const rehearsed = { backup: "first", backupAtMs: START_MS, fault: "wal", isProven: true } as const;
  return serving()
    .ann(specAt(1, PROTECTED))
    .leader(...backups, { kind: "begin-job", job: "rehearsal", operationId: "op-try", memberId: id(3), run })
    .leader({ ...ended("op-try", "failed"), rehearsed });
}

/** @param number of the survivor, which also makes the new cluster's id and epoch. */
export function recovered(number: number, more: Partial<ChangeOf<"recover-group">>): Change {
  const clusterId = `5555555${number}-5555-4555-8555-555555555555` as ClusterId;
  const recovery = { clusterId, memberId: id(number), makePrimary: true, epoch: epoch(number * 5_000) };
  return { kind: "recover-group", ...recovery, former: {}, ...more };
}

const NEWCOMER = { member: member(5), history: { timeline: timeline(3), ancestors: [] } };

function formerClustersLife(): Life {
  return serving()
    .ann(specAt(1, PROTECTED))
    .leader(recovered(2, { former: { logIndex: 20 as LogIndex } }), appointed(2, 9_999, []))
    .ann({ kind: "confirm-recovery" }, { kind: "confirm-recovery" })
    .leader(recovered(5, { newcomer: NEWCOMER }))
    .ann({ kind: "confirm", subjects: ["recovered-tokens", "recovered-retention"] })
    .leader(recovered(6, { newcomer: { ...NEWCOMER, member: member(6) }, former: { isConfirmed: true } }));
}

/** A drill loses all that would act on the living cluster, and cannot get it back. */
function drillLife(): Life {
  const source = { hosts: [FOUND.address], database: "sales" };
  const databases = { reports: { subscriptions: { orders: { source, publications: ["orders"] } } } };
  return serving()
    .ann(specAt(1, PROTECTED), declaredAt(2, { databases }), ...LINKED)
    .leader(recovered(5, { newcomer: NEWCOMER, isDrill: true }))
    .ann(specAt(4, PROTECTED), declaredAt(4, { databases }), {
      kind: "add-link",
      linkId: "link-2",
      secret: "another",
    });
}

/** A handover with slots is refused, and the link is removed. Its secret cannot be used again. */
function unlinkedLife(): Life {
  return serving()
    .ann(...LINKED, {
      kind: "begin-handover",
      operationId: "op-over",
      epoch: epoch(1),
      mark: "a",
      slots: ["feed"],
    })
    .leader(fenced(1, "switchover", 1), { kind: "cede", epoch: epoch(1), lsn: position(1, 4_096).lsn })
    .leader(heard({ refused: 2 }), appointed(1, 1, [2, 3]), promoted(2))
    .ann({ kind: "remove-link", linkId: LINK.id, spentHashes: ["0a"] }, ...LINKED)
    .ann({ kind: "add-link", linkId: "link-2", secret: "another", sharedHash: "0b" })
    .leader({ kind: "update-link", linkId: "link-2", other: SHARING });
}

function upgradeBegun(operationId: string, more: Partial<UpgradePlan> = {}): Change {
  const members = { primaryId: id(1), standbyIds: [id(2), id(3), id(4)], keeps: null };
  const plan = {
    goal: "upgrade",
    from: 16,
    to: 18,
    epoch: epoch(1),
    ...members,
    archive: {},
    ...more,
  } as const;
  return { kind: "begin-upgrade", operationId, plan, notes: [] };
}

function advanced(operationId: string, ...all: readonly UpgradeAdvance[]): readonly Change[] {
  return all.map((advance) => ({ kind: "advance-upgrade", operationId, advance, notes: [] }));
}

/** One is cancelled while it checks, and a removal gets in the way of another. Neither lets a logical slot be added. */
function failedUpgradesLife(): Life {
  return serving()
    .ann(
      upgradeBegun("op-cancelled"),
      declaredAt(1, { databases: { sales: { logicalSlots: { feed: {} } } } }),
    )
    .ann(...advanced("op-cancelled", { to: "undoing", why: "ann cancelled it" }), upgradeBegun("op-late"))
    .ann({ kind: "remove-member", memberId: id(4), operationId: "op-remove" })
    .leader(...advanced("op-late", { to: "stopping" }));
}

const NEW_SYSTEM = "7400000000000000001";

/** Both a member and the linked site keep the way back. */
function linkedUpgradeLife(): Life {
  const keeps = { memberId: id(4), forMs: 60_000 };
  const archive = { archive_command: "guacamole wal archive %p /backup/wal/18" };
  const made = { systemIdentifier: NEW_SYSTEM, bundleHash: "00", tookMs: 900 };
  const why = "an operator has ended it";
  return serving()
    .ann(specAt(1, PROTECTED), ...LINKED, upgradeBegun("op-alone"))
    .ann(upgradeBegun("op-up", { keeps, archive, siteKeepsForMs: 60_000 }))
    .leader(...advanced("op-up", { to: "stopping" }), fenced(1, "switchover", 1))
    .leader(...advanced("op-up", { to: "upgrading", endLsn: position(1, 4_096).lsn }))
    .leader(...advanced("op-up", { to: "relinking", made }, { to: "commit" }))
    .leader(appointed(1, 2, [2, 3]), promoted(3), ...advanced("op-up", { to: "completing" }))
    .leader(ended("op-up", "succeeded"))
    .ann({ kind: "end-way-back", why, isOfMember: true }, { kind: "end-way-back", why });
}

/** A site that follows copies the other one's new major, gets a directory for its WAL, and takes over with slots. */
function renewalLife(): Life {
  const theirs = { ...NO_SITE_DECISIONS, tookAt: 1, servedAt: 1 };
  const data = { step: 1, systemIdentifier: NEW_SYSTEM, major: 18 };
  const renewal: Change = { kind: "begin-renewal", epoch: epoch(1), renewal: { ...data, ...FOUND } };
  const offer = { term: 2, history: FOUND.history, lsn: position(1, 4_096).lsn, slots: ["feed"] };
  const step = { declares: { drift: "report" } } as const;
  return new Life()
    .leader(formed(6, PROTECTED), ...joined(member(2)), RAISE)
    .ann({
      kind: "follow",
      operationId: "op-follow",
      headId: id(1),
      systemIdentifier: "7300000000000000002",
      ...FOUND,
      spentHashes: ["0a"],
      from: { link: { ...LINK, other: SHARING, theirs } },
    })
    .leader({ kind: "mirror-site", linkId: LINK.id, generation: generation(2), step })
    .leader(renewal, heard({ ...theirs, data }), renewal, {
      kind: "renew-site",
      epoch: epoch(2),
      memberId: id(2),
    })
    .leader(heard({ ...theirs, data, offer }), { kind: "take-offer", term: 2, epoch: epoch(2) })
    .leader(appointed(2, 2, [1]))
    .leader({ kind: "record-lineage", epoch: epoch(3), timeline: timeline(2), ancestors: [], mark: "a" });
}
