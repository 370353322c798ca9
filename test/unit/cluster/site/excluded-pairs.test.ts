/** Each row of the table in `docs/limits.md`, switched on in both orders. Commands, routes and specs all end in the changes that are tried here. */

import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { CustomTlsManager } from "../../../../src/agent/identity/custom-tls-manager.ts";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { describePoolerProblems } from "../../../../src/api/pooler/describe-pooler.ts";
import { defined } from "../../../../src/base/assert.ts";
import type { Epoch } from "../../../../src/base/ids.ts";
import { ok } from "../../../../src/base/result.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import { asDrill, settingsForbiddenInDrill } from "../../../../src/cluster/backup/drill.ts";
import type { Change, Command } from "../../../../src/cluster/command.ts";
import type { CertificatesStatus } from "../../../../src/cluster/identity/certificates-status.ts";
import { NO_CUSTOM_TLS } from "../../../../src/cluster/identity/custom-tls.ts";
import { objectionsTo } from "../../../../src/cluster/major-upgrade/judge-checks.ts";
import type { UpgradePlan } from "../../../../src/cluster/major-upgrade/major-upgrade.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { ruleNotices } from "../../../../src/cluster/pooler/rule-notices.ts";
import { describeOwnSite } from "../../../../src/cluster/site/exchange.ts";
import { judgeSource } from "../../../../src/cluster/site/judge-source.ts";
import type { SourceFacts } from "../../../../src/cluster/site/source-facts.ts";
import type { Source } from "../../../../src/cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { chooseBackupMember } from "../../../../src/decision/backup/choose-source.ts";
import { draftUpgrade } from "../../../../src/decision/major-upgrade/draft-upgrade.ts";
import { memberVerifierOf } from "../../../../src/postgres/member-password.ts";
import { accepted, refusal } from "../../../support/applied-commands.ts";
import { ownMember } from "../../../support/own-member.ts";
import { HISTORY, linkedStates } from "../../../support/site/linked-states.ts";
import { sourcePrimary } from "../../../support/site/site-situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  living,
  M1,
  M2,
  M3,
  NEXT_AUTHORITY,
  observed,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";

const serving = stateOf();
const formed = stateOf({ initialization: null, systemIdentifier: null, reign: null });
/** A site whose record of the other one was stored without `sharesPassword`. */
function beforeAgreement(state: ClusterState): ClusterState {
  const link = defined(state.link, "it is linked");
  const { sharesPassword: _, ...other } = defined(link.other, "the link is used");
  return { ...state, link: { ...link, other } };
}
const writer = beforeAgreement(linkedStates().first);
const follower = beforeAgreement(linkedStates().second);

const CERTIFY: Change = { kind: "ask-password", memberId: M1, isAsked: true };
const POOL: Change = { kind: "note-pooler", memberId: M1, hasPooler: true };
const LINK: Change = { kind: "add-link", linkId: "another", secret: "secret" };
const SOURCE: Source = { hosts: ["a:5432"], user: "guacamole_replicator", password: "word", tls: "require" };
const STRANGER: Source = { ...SOURCE, user: "follower" };
const FACTS: SourceFacts = {
  ...{ major: 18, hasPrograms: true, unwritable: [], logsHints: true, hasSlot: null },
  limits: {} as SourceFacts["limits"],
  catalog: { hasReplicator: true, hasSuperuser: true, mayRewind: true, tablespaces: [], settings: [] },
};
const PLAN: UpgradePlan = {
  ...{ goal: "upgrade", from: 16, to: 18, epoch: 3 as Epoch, keeps: null },
  primaryId: M1,
  standbyIds: [M2, M3],
};

const follow = (source: Source): Change => ({
  ...{ kind: "follow", operationId: "follow", headId: M1, systemIdentifier: "1", address: "a:5432" },
  history: HISTORY,
  from: { source },
});
const judged = (state: ClusterState, source: Source) => judgeSource(state, source, sourcePrimary(), FACTS);
const upgrading = (plan: Partial<UpgradePlan> = {}) =>
  accepted(serving, { kind: "begin-upgrade", operationId: "up", plan: { ...PLAN, ...plan }, notes: [] });
const respec = (state: ClusterState, more: Partial<ClusterState["spec"]>): Change => ({
  kind: "change-spec",
  generation: state.generation,
  spec: { ...state.spec, ...more },
});

/** All members are standbys, and report this. */
function snapshotOf(state: ClusterState, more: Partial<MemberStatus> = {}) {
  const statuses = [M1, M2, M3].map((id) => statusOf(id, STANDBY, more));
  const observations = new Map(statuses.map((each) => [each.memberId, observed(each)]));
  return { ...readSnapshot(living(state).ports), state, observations, selfStatus: statuses[0] ?? null };
}

/** A member starts with certificates in its host's file. @returns whether it uses them, and what it says. */
async function startCertified(state: ClusterState, storedPassword = "word") {
  const consensus = {
    state,
    async propose(command: Command) {
      const applied = apply(consensus.state, command);
      consensus.state = defined(applied.state, "it is formed");
      return { kind: "applied", outcome: applied.outcome } as const;
    },
  };
  const keeper = new CustomTlsManager({
    ...ownMember(consensus),
    selfId: M1,
    status: () => statusOf(M1, STANDBY),
    files: { shown: null, clients: null, trustOf: () => ({ roots: null, isNamed: false, untilMs: null }) },
    supervisor: {
      offerCustomTls: async () => ok(undefined),
      whyCustomTlsRefused: async () => null,
      ownTls: NO_CUSTOM_TLS,
    },
    ensurePassword: async () => {},
    storedVerifier: () => memberVerifierOf(storedPassword),
    terminateOtherSiteSessions: async () => false,
  });
  await keeper.iterate();
  const [why = null] =
    keeper.addTo({ problems: [] as readonly string[] } as CertificatesStatus)?.problems ?? [];
  return { isUsed: consensus.state.members.some(({ asksPassword }) => asksPassword), why };
}

const DELAY = { replication: { delays: { m2: { ms: 60_000 } } } };
const SLOT = { orders: { since: 1, logicalSlots: { cdc: { plugin: "pgoutput" } } } };
const BY_CERTIFICATE = {
  access: {
    revision: 1,
    hba: [{ type: "hostssl", databases: ["all"], users: ["app"], address: "all", method: "cert" }],
  },
} as const;

type Try = () => void | Promise<void>;

/** By the first two cells of a row: if the first comes last, and if the second does. */
const TRIES: Readonly<Record<string, readonly [Try, Try]>> = {
  "own certificates | following a plain server without the password of `guacamole_replicator`": [
    async () => {
      const held = (words: string) => ({ isUsed: false, why: expect.stringContaining(words) });
      expect(await startCertified(accepted(formed, follow(STRANGER)))).toEqual(
        held(wording("only-source-can-set")),
      );
      const following = accepted(formed, follow(SOURCE));
      expect(await startCertified(following, "another")).toEqual(held("ALTER ROLE"));
      expect(await startCertified(following)).toEqual({ isUsed: true, why: null });
    },
    () => {
      const certified = accepted(formed, CERTIFY);
      for (const source of [STRANGER, { ...SOURCE, password: null }])
        expect(judged(certified, source).objections).toEqual([
          expect.stringContaining(wording("only-source-can-set")),
        ]);
      expect(judged(certified, SOURCE).objections).toEqual([]);
    },
  ],
  "own certificates | a linked site of an older release": [
    async () => {
      for (const site of [writer, follower])
        expect(await startCertified(site)).toEqual({
          isUsed: false,
          why: expect.stringContaining("has not agreed"),
        });
    },
    () => {
      const together = { ...accepted(follower, CERTIFY), operations: [] };
      const linkId = together.link?.id ?? "";
      const upgraded = accepted(together, { kind: "update-link", linkId, other: describeOwnSite(writer) });
      const changes: readonly Change[] = [
        { kind: "remove-member", memberId: M3, operationId: "remove" },
        {
          ...{ kind: "replace-authority", operationId: "replace", memberId: M1, isHeld: false },
          ...{ authority: NEXT_AUTHORITY, fingerprint: "next", presentFingerprint: "present" },
          presentPem: together.authority.certificatePem,
        },
      ];
      for (const change of changes) {
        expect(refusal(together, change)).toBe("password-unshared");
        accepted(upgraded, change);
      }
    },
  ],
  "a site link | another link, or being a standby cluster": [
    () => expect(refusal(accepted(formed, follow(SOURCE)), LINK)).toBe("following"),
    () => {
      expect(refusal(writer, LINK)).toBe("site-linked");
      expect(refusal(writer, follow(SOURCE))).toBe("already-initialized");
    },
  ],
  "a site link, another archive or subscriptions | a disaster recovery drill": [
    () => {
      const drill = asDrill(serving);
      const archiving = respec(drill, { postgres: { parameters: { cluster: { archive_mode: "on" } } } });
      for (const change of [LINK, archiving]) expect(refusal(drill, change)).toBe("drill");
    },
    () => {
      expect(asDrill(writer).link).toBeUndefined();
      expect(settingsForbiddenInDrill(asDrill(writer).spec)).toEqual([]);
    },
  ],
  "a major upgrade | a new link, or one to a site of an older release": [
    () => {
      const begin: Change = { kind: "begin-upgrade", operationId: "up", plan: PLAN, notes: [] };
      expect(refusal(linkedStates().first, begin)).toBe("site-linked");
    },
    () => {
      expect(refusal(upgrading(), LINK)).toBe("operation-running");
      const invited = { ...upgrading(), link: defined(accepted(serving, LINK).link, "it has a link") };
      const other = describeOwnSite(follower);
      expect(refusal(invited, { kind: "update-link", linkId: invited.link.id, other })).toBe(
        "operation-running",
      );
    },
  ],
  "a major upgrade | a delayed standby": [
    () => {
      const delayed = accepted(serving, respec(serving, DELAY));
      const reign = defined(delayed.reign, "it serves");
      expect(draftUpgrade(snapshotOf(delayed), reign, [], { to: 18, wayBackMs: 0 })).toMatchObject({
        error: expect.arrayContaining([expect.stringContaining(`m2 ${wording("is-delayed-and-its-older")}`)]),
      });
    },
    () => {
      expect(refusal(upgrading(), respec(serving, DELAY))).toBe("operation-running");
      accepted(upgrading({ standbyIds: [M3] }), respec(serving, DELAY));
    },
  ],
  "a major upgrade from 15 or 16 | logical slots and subscriptions": [
    () => {
      const slots = [{ name: "cdc", isActive: true, lagBytes: 0 }];
      const primary = { slots, subscriptions: ["feed"], archive: "none", build: {} } as const;
      expect(objectionsTo(PLAN, { primary, standbys: [], declaredSlots: [] })).toEqual([
        expect.stringMatching(/cdc.*feed.*--give-up-replication/),
      ]);
    },
    () => {
      const declare: Change = {
        kind: "declare",
        generation: serving.generation,
        changes: { databases: SLOT },
      };
      for (const change of [declare, respec(serving, { declared: { revision: 1, databases: SLOT } })]) {
        expect(refusal(upgrading(), change)).toBe("operation-running");
        accepted(upgrading({ from: 17 }), change);
      }
    },
  ],
  "backups with pgBackRest | being a standby cluster": [
    () =>
      expect(chooseBackupMember(snapshotOf(follower, { backupTool: "pgbackrest" }), {})).toMatchObject({
        error: { code: "following" },
      }),
    () => {
      const linkId = writer.link?.id ?? "";
      const report = { ...defined(writer.link, "linked").theirs, tookAt: 2 };
      const gaveWay = accepted(writer, { kind: "hear-site", linkId, report });
      expect(chooseBackupMember(snapshotOf(gaveWay, { backupTool: "pgbackrest" }), {})).toMatchObject({
        error: { code: "following" },
      });
    },
  ],
  "poolers | following a plain server": [
    () => {
      const pooler = {
        state: "failing",
        problem: "refused",
        address: "a:1",
        clients: 0,
        waiting: 0,
      } as const;
      const [warning] = describePoolerProblems(
        snapshotOf(accepted(formed, follow(SOURCE), POOL), { pooler }),
      );
      expect(warning?.hint).toContain(wording("log-nobody-in"));
    },
    () => expect(judged(accepted(formed, POOL), SOURCE).notices.join()).toContain(wording("log-nobody-in")),
  ],
  "poolers | rules with `cert`, `clientcert`, `ldap`, `radius`, `pam`, `gss` or `ident`": [
    () =>
      expect(ruleNotices(accepted(serving, respec(serving, BY_CERTIFICATE), POOL)).unenforced).toHaveLength(
        1,
      ),
    () =>
      expect(ruleNotices(accepted(serving, POOL, respec(serving, BY_CERTIFICATE))).unenforced).toHaveLength(
        1,
      ),
  ],
};

test("the manual's table has exactly the pairs that are tried", () => {
  const [page = ""] = readFileSync(`${import.meta.dir}/../../../../docs/limits.md`, "utf8").split("\n## ");
  const rows = page.split("\n").filter((line) => line.startsWith("| "));
  const pairOf = (row: string) =>
    row
      .replaceAll(/\[([^\]]+)\]\([^)]+\)/g, "$1")
      .slice(2)
      .split(" | ", 2)
      .join(" | ");
  expect(rows.slice(2).map(pairOf)).toEqual(Object.keys(TRIES));
});

describe.each(Object.entries(TRIES))("%s", (_, [firstLast, secondLast]) => {
  test("if the first comes last", firstLast);
  test("if the second comes last", secondLast);
});
