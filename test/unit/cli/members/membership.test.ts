import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TimelineId } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { FEATURE_LEVEL } from "../../../../src/cluster/feature-level.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, M2, M3, PRIMARY, statusOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;
beforeEach(async () => {
  member = await startFakeMember();
  directory = mkdtempSync(join(tmpdir(), "guacamole-cli-"));
  applyCommands(member.fake);
});
afterEach(async () => {
  await member.close();
  rmSync(directory, { recursive: true, force: true });
});

describe("member list", () => {
  test("shows each member's vote, and how far it has caught up", async () => {
    const ends = { memberEndsAtMs: Date.UTC(2027, 4, 1), apiEndsAtMs: Date.UTC(2028, 0, 1) };
    const certificates = { ...ends, authorityEndsAtMs: Date.UTC(2036, 0, 1), problems: [] };
    const trust = { issuer: "ab".repeat(32), trusted: ["ab".repeat(32), "cd".repeat(32)] };
    member.fake.local = statusOf(M1, PRIMARY, { certificates: { ...certificates, ...trust } });
    const { out } = await member.guacamole(["member", "list"]);
    expect(out.split("\n").slice(0, 3).join("\n")).toEqual(recorded("member-list"));
    expect(out).toMatch(/^m1 +primary +running +voter +yes +\* +0\.1\.0 +2027-05-01 +abababab/m);
    expect(out).toMatch(/^m2 +standby +streaming +voter +yes +0\.1\.0 +- +- /m);
    expect(out).not.toContain(wording("its-supervisor-runs-release-member"));
  });

  test("shows each server's version, connections and size, and 'unknown' if it does not answer", async () => {
    member.fake.local = statusOf(M1, { ...PRIMARY, version: "17.5" });
    member.fake.hosts["read-usage"] = (id) =>
      id === M1 ? ok({ connections: 12, maxConnections: 100, sizeBytes: 2 ** 30 }) : err("it is away");
    const { out } = await member.guacamole(["member", "list"]);
    expect(out).toMatch(/^m1 +17\.5 +- +12 of 100 +1\.0 GB$/m);
    expect(out).toMatch(/^m2 +unknown +0 s +unknown +unknown$/m);
    const [first] = JSON.parse((await member.guacamole(["member", "list", "-o", "json"])).out);
    expect(first).toMatchObject({ postgresVersion: "17.5", usage: { connections: 12, sizeBytes: 2 ** 30 } });
  });

  test("names members whose supervisor runs another release, with the reason", async () => {
    const supervisor = { release: "1.0 (a)", whyKept: "it came with a container" };
    member.fake.local = statusOf(M1, PRIMARY, { release: "1.1 (b)", supervisor });
    const { out } = await member.guacamole(["member", "list"]);
    expect(out).toContain(
      `\n\n${wording("supervisor-of-other-release", "m1", "1.0 (a)", "1.1 (b)", "it came with a container")}\n`,
    );
  });
});

describe("member remove", () => {
  test.each([
    [false, "guacamole certificates rotate-authority"],
    [true, wording("has-erased-cluster-secrets", "m3")],
    [true, "take m3's host out of [cluster] members"],
    [false, "take m3's host out of [cluster] members"],
  ])("follows the removal to its end, and says whether the secrets are erased: %p", async (erases, said) => {
    member.onSleep = () => {
      const { state } = member.fake;
      if (state?.reign == null) return;
      if (state.removed !== undefined) {
        const change = { kind: "note-erased", memberId: M3 } as const;
        if (erases) member.fake.onCommand({ id: "e", atMs: 2, by: "m1", change });
        return;
      }
      const released = { ...state.reign, cohort: { standbyIds: [M2], k: 1 } };
      member.fake.state = { ...state, reign: released };
      member.fake.onCommand({
        id: "f",
        atMs: 1,
        by: "leader",
        change: { kind: "forget-member", memberId: M3 },
      });
    };
    const { code, out, err } = await member.guacamole(["member", "remove", "m3"]);
    expect(code).toBe(0);
    expect(out).toStartWith(`${wording("is-removed", "m3")}\n`);
    expect(out).toContain(said);
    expect(err).toContain(wording("line-sentences-is-removed", "m3"));
  });

  function makeM2Primary(): void {
    const { state } = member.fake;
    if (state?.reign == null) throw new Error("there is a primary");
    const reign = { ...state.reign, primaryId: M2, cohort: { standbyIds: [M1, M3], k: 1 } };
    member.fake.state = { ...state, reign };
  }

  test.each([true, false])(
    "the member that answers reports its own removal; erased: %p",
    async (isErased) => {
      makeM2Primary();
      member.onSleep = () => {
        member.fake.ownRemoval = { isErased };
      };
      const { code, out } = await member.guacamole(["member", "remove", "m1", "--output", "json"]);
      expect(code).toBe(0);
      expect(JSON.parse(out)).toMatchObject({ member: "m1", status: "succeeded", isErased });
    },
  );

  test("6: the member that answers dies before the end, and the hint leads to another host", async () => {
    makeM2Primary();
    member.onSleep = () => {
      member.onSleep = () => {};
      void member.close();
    };
    const { code, err } = await member.guacamole(["member", "remove", "m1"]);
    expect(code).toBe(6);
    const [, warning] = err.split("\n");
    expect(warning).toStartWith(wording("this-removes-from-cluster", "m1"));
    expect(err).toContain(wording("on-another-member-host-guacamole"));
  });

  test("3: the primary cannot be removed, with what to do instead", async () => {
    const { code, err } = await member.guacamole(["member", "remove", "m1"]);
    expect(code).toBe(3);
    expect(err).toContain("guacamole switchover");
  });
});

describe("member replace", () => {
  test("prints the command for the host that takes the name", async () => {
    const { code, out } = await member.guacamole(["member", "replace", "m3"]);
    expect(code).toBe(0);
    expect(out).toContain('name = "m3"');
    expect(out).toContain("guacamole join m1.test:8008");
    expect(member.fake.state?.joinTokens.at(-1)?.replaces).toBe(M3);
  });
});

describe("member promote-voter, demote-voter, set", () => {
  test("0: nothing to change", async () => {
    const { code, out } = await member.guacamole(["member", "promote-voter", "m3"]);
    expect(code).toBe(0);
    expect(out).toContain("m3      standby  streaming  voter");
  });

  test("6: accepted, but not in effect in time, with the reason", async () => {
    const { code, err } = await member.guacamole(["member", "demote-voter", "m3"]);
    expect(code).toBe(6);
    expect(err).toContain(wording("is-not-yet", "m3", "learner"));
    expect(member.fake.state?.members.find(({ id }) => id === M3)?.voting).toBe("learner");
  });

  test("--no-wait shows the desired state beside the present one", async () => {
    const { out } = await member.guacamole(["member", "demote-voter", "m3", "--no-wait"]);
    expect(out).toContain(wording("voting-as-configured", "voter", "learner"));
  });

  test("set changes only the named tags", async () => {
    const argv = ["member", "set", "m2", "--failover-priority", "-3", "--failover", "no"];
    expect((await member.guacamole(argv)).code).toBe(0);
    expect(member.fake.state?.members.find(({ id }) => id === M2)?.tags).toEqual({
      failoverPriority: -3,
      isNoFailover: true,
    });
    expect((await member.guacamole(["member", "set", "m2"])).code).toBe(2);
    const place = ["member", "set", "m3", "--zone", "b", "--sync", "no", "--clone-source", "yes"];
    expect((await member.guacamole(place)).code).toBe(0);
    expect(member.fake.state?.members.find(({ id }) => id === M3)?.tags).toMatchObject({
      zone: "b",
      isNoSync: true,
      isCloneSource: true,
    });
  });
});

test("member forks lists transactions in doubt", async () => {
  expect((await member.guacamole(["member", "forks", "m2"])).out).toContain(wording("was-never-rewound"));
  member.fake.forks = [
    {
      timeline: 2 as TimelineId,
      forkLsn: 0x3000148 as Lsn,
      keptAtMs: 0,
      bytes: 4_194_304,
      transactions: [
        { transactionId: 740, kind: "commit", at: "2026-11-25 21:00:00.5 UTC", lsn: 0x3000200 as Lsn },
      ],
      transactionCount: 3,
      problem: null,
    },
  ];
  expect((await member.guacamole(["member", "forks", "m2"])).out).toEqual(
    recorded("timeline-after-saved-mb-transactions"),
  );
});

describe("consensus", () => {
  test("shows the Raft group, also with status --verbose", async () => {
    const { out } = await member.guacamole(["consensus"]);
    expect(out.replace(`level ${FEATURE_LEVEL}`, "level N")).toEqual(recorded("consensus"));
    expect(out).toStartWith(
      wording("leader-term-committed-applied-log", "m1", "4", "41", "41", "1", "41", `${FEATURE_LEVEL}`),
    );
    expect(out).toMatch(/^m2 +41 +0 +yes +yes\nm3 +41 +0 +yes +yes$/m);
    expect((await member.guacamole(["status", "--verbose"])).out).toContain(out);
  });
});

describe("backup-state", () => {
  test("writes the file for its owner only, and overwrites one only with --force", async () => {
    const file = join(directory, "state.backup");
    const serve = () => {
      member.fake.backupPath = join(directory, "served");
      writeFileSync(member.fake.backupPath, "agreed");
    };
    serve();
    const { code, out } = await member.guacamole(["backup-state", file]);
    expect(code).toBe(0);
    expect(out).toContain(wording("cluster-state-up-to-entry", file, "41", "6 B"));
    expect(readFileSync(file, "utf8")).toBe("agreed");
    expect(statSync(file).mode & 0o777).toBe(0o600);
    serve();
    expect((await member.guacamole(["backup-state", file])).code).toBe(2);
    expect((await member.guacamole(["backup-state", file, "--force"])).code).toBe(0);
    expect(readdirSync(directory)).toEqual(["state.backup"]);
  });

  test("writes into no file that somebody else has put there", async () => {
    const file = join(directory, "state.backup");
    writeFileSync(`${file}.partial`, "somebody else's");
    member.fake.backupPath = join(directory, "served");
    writeFileSync(member.fake.backupPath, "agreed");
    expect((await member.guacamole(["backup-state", file])).code).toBe(0);
    expect(readFileSync(`${file}.partial`, "utf8")).toBe("somebody else's");
    expect(readFileSync(file, "utf8")).toBe("agreed");
  });

  test("leaves no file after a failure", async () => {
    const { code, err } = await member.guacamole(["backup-state", join(directory, "state.backup")]);
    expect(code).toBe(4);
    expect(err).toContain(wording("could-not-be-written"));
    expect(readdirSync(directory)).toEqual([]);
    expect((await member.guacamole(["backup-state", "/nowhere/x"])).code).toBe(2);
  });
});
