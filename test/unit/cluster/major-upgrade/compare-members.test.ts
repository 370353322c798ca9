import { expect, test } from "bun:test";
import { describeMixedChecksums } from "../../../../src/api/status/describe-checksums.ts";
import type { UpgradeFacts } from "../../../../src/cluster/major-upgrade/major-upgrade.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { decideUpgrade } from "../../../../src/decision/major-upgrade/decide-upgrade.ts";
import { clusterState, clusterView, epoch, id, primary, standby } from "../../../support/situation.ts";
import { regex, wording } from "../../../support/wording/wording.ts";

interface Host {
  readonly lacksChecksums?: true;
  readonly facts?: Pick<UpgradeFacts, "build">;
}

const catalog = (version: string) => ({ build: { "Catalog version number": version } });
const LACKING = { lacksChecksums: true } as const;
const STEP = { operationId: "op-up", epoch: epoch(1) };

/** Both hosts have done their checks. */
function viewOf(m1: Host, m2: Host) {
  const seen = (kind: "primary" | "standby", { facts = catalog("1"), ...own }: Host) => ({
    postgres: kind === "primary" ? primary(1, ["m2"], own) : standby(own),
    more: {
      upgrade: {
        ...STEP,
        step: "check",
        state: "done",
        facts: { slots: [], subscriptions: [], archive: "none", ...facts },
      } as const,
    },
  });
  const members = { primaryId: id("m1"), standbyIds: [id("m2")], keeps: null };
  const upgrade = { ...STEP, ...members, goal: "upgrade", phase: "checking", from: 15, to: 18 } as const;
  return clusterView(clusterState({ upgrade }), { m1: seen("primary", m1), m2: seen("standby", m2) });
}

test.each<[string, Host, Host, RegExp]>([
  ["equal members", {}, {}, /"stopping"},"notes":\[\]/],
  ["none has checksums", LACKING, LACKING, /"stopping"},"notes":\[\]/],
  [
    "only the primary has them",
    {},
    LACKING,
    regex`"undoing".*${wording("has-no-data-checksums", "m2")}.*--clone m2`,
  ],
  ["only the standby has them", LACKING, {}, regex`"stopping".*${wording("loses-its-data-checksums", "m2")}`],
  [
    "another build",
    {},
    { facts: catalog("2") },
    regex`"undoing".*${wording("on-could-not-run", "m2")}.*${wording("property-differs", "Catalog version number", "2", "1", "m1")}`,
  ],
])("before any session ends: %s", (_, m1, m2, decision) => {
  expect(JSON.stringify(decideUpgrade(viewOf(m1, m2)))).toMatch(decision);
});

test("status tells only of checksums that are known to differ", () => {
  const texts = (m1: Host, m2: Host) => {
    const snapshot = { ...viewOf(m1, m2), selfId: id("m3"), selfStatus: null };
    return describeMixedChecksums(snapshot as unknown as ClusterSnapshot).map(({ text }) => text);
  };
  expect(texts({}, LACKING)).toEqual([expect.stringContaining(wording("data-checksums", "m1", "m2"))]);
  expect([...texts({}, {}), ...texts(LACKING, LACKING)]).toEqual([]);
});
