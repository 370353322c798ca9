import { expect, test } from "bun:test";
import { ScrapeWatch } from "../../../src/agent/monitoring/scrape-watch.ts";
import type { HbaRule } from "../../../src/cluster/hba/hba-rule.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import type { Link } from "../../../src/cluster/site/link.ts";
import type { StandbyClusterState } from "../../../src/cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { productionGaps } from "../../../src/decision/monitoring/production-gaps.ts";
import { clusterState, primary, status } from "../../support/situation.ts";

const BARE = clusterState();

function commandFor(code: string, over: Partial<ClusterState>, more: Partial<MemberStatus> = {}) {
  return productionGaps({ ...BARE, ...over }, [status("m1", { postgres: primary(1, []), more })]).find(
    (each) => each.code === code,
  )?.command;
}

test("a site that follows is not told of rehearsals, and a drill of nothing", () => {
  const follows = { reign: null, following: {} as StandbyClusterState, link: {} as Link };
  const cluster = { archive_mode: "on", archive_command: "push %p", restore_command: "get %f %p" };
  const spec = { ...BARE.spec, postgres: { parameters: { cluster } } };
  expect(commandFor("rehearsed-backup", { ...follows, spec })).toStartWith("guacamole backup set --full");
  const scheduled = { ...spec, backups: { schedule: { full: "@daily" } } };
  expect(commandFor("rehearsed-backup", { ...follows, spec: scheduled })).toBeUndefined();
  expect(commandFor("rehearsed-backup", { spec: scheduled })).toBe("guacamole backup create");
  expect(productionGaps({ ...BARE, isDrill: true }, [])).toEqual([]);
});

test("an archive of one's own is not replaced for want of a restore_command", () => {
  const cluster = { archive_mode: "on", archive_command: "push %p" };
  const spec = { ...BARE.spec, postgres: { parameters: { cluster } } };
  expect(commandFor("rehearsed-backup", { spec })).toStartWith("guacamole config set restore_command=");
});

test("TLS is judged by the rules in force", () => {
  const rule = (type: HbaRule["type"], address: string, method = "scram-sha-256"): HbaRule => ({
    type,
    databases: ["all"],
    users: ["all"],
    address,
    method,
  });
  const judged = (...hba: HbaRule[]) =>
    commandFor("tls", { spec: { ...BARE.spec, access: { revision: 1, hba } } });
  expect(commandFor("tls", { requiresTls: "everywhere" })).toBeUndefined();
  expect(commandFor("tls", { requiresTls: true })).toBe("guacamole hba remove 4");
  expect(commandFor("tls", {})).toBe("guacamole hba change 3 hostssl all all all scram-sha-256");
  expect(judged(rule("hostssl", "all"), rule("host", "samehost"))).toEndWith("reject --at 2");
  expect(
    judged(rule("host", "127.0.0.1/32"), rule("hostssl", "all"), rule("host", "all", "reject")),
  ).toBeUndefined();
  expect(judged(rule("hostnossl", "all", "reject"), rule("host", "all"))).toBeUndefined();
  expect(judged(rule("hostnossl", "10.0.0.0/8", "reject"), rule("host", "all"))).toEndWith("--at 2");
});

test("a linked site names the plain text that it has copied, and where to end it", () => {
  const follows = { reign: null, following: {} as StandbyClusterState, link: {} as Link };
  const gap = productionGaps({ ...BARE, ...follows }, []).find(({ code }) => code === "tls");
  expect(gap?.note).toContain("primary site");
});

test("a receiver counts while it accepts, and metrics while they are fetched again and again", () => {
  const receiver = { id: "a", kind: "webhook", problem: null, isFailingLong: false } as const;
  expect(commandFor("somebody-told", {}, { receivers: [receiver] })).toBeUndefined();
  expect(commandFor("somebody-told", {}, { receivers: [{ ...receiver, isFailingLong: true }] })).toBe(
    "guacamole notify test",
  );
  let nowMs = 0;
  const watch = new ScrapeWatch({ nowMs: () => nowMs });
  const scrape = () => {
    watch.recordScrape();
    return watch.reports().isScraped;
  };
  expect([scrape(), scrape()]).toEqual([null, true]);
  nowMs += 3_600_000;
  expect([watch.reports().isScraped, scrape()]).toEqual([null, null]);
});

test("three members in two zones need another host", () => {
  const inZones = (...zones: string[]) =>
    commandFor("failure-domains", {
      members: BARE.members.map((each, at) => ({ ...each, tags: { ...each.tags, zone: zones[at] ?? "" } })),
    });
  expect([inZones("a", "a", "b"), inZones("a", "b", "c")]).toEqual(["guacamole member add", undefined]);
});
