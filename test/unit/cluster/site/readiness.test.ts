/** What the following site says when it is asked whether it could take over. */
import { expect, test } from "bun:test";
import type { Epoch } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { certificateNeedsOf } from "../../../../src/cluster/site/certificate-check.ts";
import { mirrorHashOf } from "../../../../src/cluster/site/mirror.ts";
import { type HandoverRequirements, objectionsToHandover } from "../../../../src/cluster/site/readiness.ts";
import { HISTORY, limitsOf, linkedStates } from "../../../support/site/linked-states.ts";
import { wording } from "../../../support/wording/wording.ts";
import { M1, M2, STANDBY, statusOf } from "../../api/fixture.ts";

const { first, second } = linkedStates();
const epoch = second.following?.epoch as Epoch;
const NEEDS: HandoverRequirements = {
  systemIdentifier: STANDBY.systemIdentifier,
  major: 17,
  history: HISTORY,
  lsn: STANDBY.receivedLsn,
  limits: { max_connections: 100 },
  wantedLimits: { max_connections: 100 },
  certificates: certificateNeedsOf([]),
  generation: 1,
  libraries: ["auto_explain"],
  troubles: [],
  mirrorHash: mirrorHashOf(first),
};
const trouble = { database: "shop", kind: "library", name: "postgis", why: "no such file" } as const;
const troubled = { databases: { troubles: [trouble] } };
const limits = limitsOf(100);

/** m3 is not heard. */
function objections(needs: Partial<HandoverRequirements>, status: Partial<MemberStatus> = {}): string {
  const promises = { newestEpoch: epoch, pledgedEpoch: 0 as Epoch, walEpoch: epoch, timelines: [] };
  const hosts = [M1, M2].map(
    (id) =>
      [
        id,
        {
          status: statusOf(id, STANDBY, { promises, postgresMajor: 17, limits, ...status }),
          libraries: ["auto_explain"],
        },
      ] as const,
  );
  return objectionsToHandover(second, new Map(hosts), { ...NEEDS, ...needs }).join("; ");
}

test("it is ready with as many members as a commit needs, also if a database has a trouble there", () => {
  expect(objections({})).toBe("");
  expect(objections({}, troubled)).toBe("");
});

test.each<[string, Partial<HandoverRequirements>, Partial<MemberStatus>]>([
  [wording("another-system-identifier"), { systemIdentifier: "1" }, {}],
  [wording("does-not-follow-primary-timeline"), { history: { ...HISTORY, mark: "other" } }, {}],
  [`m1 ${wording("has-postgresql-not", "17", "18")}`, { major: 18 }, {}],
  [
    `m2 ${wording("lacks-mb-of-wal", "59")}; m3 ${wording("readiness-cannot-be-reached")}`,
    { lsn: (2 ** 26) as Lsn },
    {},
  ],
  [`m1 ${wording("readiness-does-not-stream")}`, {}, { postgres: { ...STANDBY, walReceiver: null } }],
  [wording("has-and-primary", "max_connections", "100", "200"), { limits: { max_connections: 200 } }, {}],
  [`m2 ${wording("lacks-in-shared-preload-libraries", "timescaledb")}`, { libraries: ["timescaledb"] }, {}],
  [wording("wal-level-logical"), { isLogical: true }, {}],
  [`m1 ${wording("has-not-replayed")}`, { doubtedLsn: (STANDBY.replayedLsn + 1) as Lsn }, {}],
  [wording("latest-roles-and-rules"), { mirrorHash: "other" }, {}],
])("it objects: %s", (said, needs, status) => {
  expect(objections(needs, status)).toContain(said);
});
