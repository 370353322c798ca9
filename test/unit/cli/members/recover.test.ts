import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { err, ok } from "../../../../src/base/result.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import { compareInspections } from "../../../../src/cli/members/compare-survivors.ts";
import type { Inspection, NewGroupPlan, RecoverPorts } from "../../../../src/cli/members/recover-ports.ts";
import { FEATURE_LEVEL } from "../../../../src/cluster/feature-level.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;
beforeEach(async () => {
  member = await startFakeMember();
  directory = mkdtempSync(join(tmpdir(), "guacamole-recover-"));
});
afterEach(async () => {
  await member.close();
  rmSync(directory, { recursive: true, force: true });
});

function inspection(memberName: string, over: Partial<Inspection> = {}): Inspection {
  return {
    dataDir: "/data",
    clusterId: "c1",
    clusterName: "orders",
    recoveryEpoch: 0,
    memberId: `id-${memberName}`,
    memberName,
    term: 7,
    lastTerm: 6,
    lastIndex: 100,
    commitIndex: 99,
    appliedIndex: 99,
    floorIndex: 10,
    voters: ["m1", "m2", "m3", "m4", "m5"],
    learners: [],
    members: ["m1", "m2", "m3", "m4", "m5"],
    primary: "m1",
    epoch: 3,
    featureLevel: FEATURE_LEVEL,
    flaws: [],
    ...over,
  };
}

const PLAN: NewGroupPlan = {
  memberName: "m3",
  clusterName: "orders",
  clusterId: "c1",
  kept: ["all that m3 knows"],
  dropped: ["m1", "m2"],
  elsewhere: ["empty the data-dir of m1 and m2"],
};

/** What was asked of the directory, and how it answers. */
function offline(over: Partial<RecoverPorts> = {}): {
  readonly asked: string[];
  readonly ports: Partial<CliPorts>;
} {
  const asked: string[] = [];
  const recover: RecoverPorts = {
    dataDirOf: async (configPath) =>
      ok(configPath === null ? "/var/lib/guacamole" : `/named-by${configPath}`),
    inspect: async ({ dataDir }) => {
      asked.push(`inspect ${dataDir}`);
      return ok(inspection("m3"));
    },
    plan: async ({ makePrimary }) => {
      asked.push(`plan ${makePrimary}`);
      return ok(PLAN);
    },
    forceNewGroup: async ({ dataDir, makePrimary }) => {
      asked.push(`force ${dataDir} ${makePrimary}`);
      return ok({ ...PLAN, newClusterId: "c2" });
    },
    restore: async ({ file, memberName, dataDir }) => {
      asked.push(`restore ${file} ${memberName} ${dataDir}`);
      return ok({ ...PLAN, newClusterId: "c2" });
    },
    setAddresses: async ({ dataDir, addresses }) => {
      asked.push(`set-address ${dataDir} ${[...addresses].join(" ")}`);
      return ok([{ name: "m2", address: "10.0.1.2:8009", insteadOf: "10.0.0.2:8009" }]);
    },
    ...over,
  };
  return { asked, ports: { recover } };
}

const interactive = (typed: string | null, told: string[] = []): Partial<CliPorts> => ({
  terminal: {
    isInteractive: true,
    hasColors: false,
    widthMax: () => null,
    out: (text) => void told.push(text),
    err: (text) => void told.push(text),
  },
  readLine: async () => typed,
});

describe("recover inspect", () => {
  test("prints how much a stopped member knows", async () => {
    const { asked, ports } = offline();
    const { code, out } = await member.guacamole(["recover", "inspect", "--data-dir", "/d"], ports);
    expect([code, asked]).toEqual([0, ["inspect /d"]]);
    expect(out).toContain(wording("term-index", "6", "100"));
    expect(out).toContain(wording("every-checksum-is-right"));
  });

  test("5: the database is damaged; 3: the member runs", async () => {
    const broken = offline({ inspect: async () => ok(inspection("m3", { flaws: ["entry 7 is torn"] })) });
    const { code, out } = await member.guacamole(["recover", "inspect"], broken.ports);
    expect(code).toBe(5);
    expect(out).toContain("entry 7 is torn");
    const running = offline({
      inspect: async () => err("guacamole runs on /var/lib/guacamole: stop it first"),
    });
    expect(await member.guacamole(["recover", "inspect"], running.ports)).toMatchObject({ code: 3 });
  });
});

describe("recover compare", () => {
  const save = (name: string, over: Partial<Inspection> = {}) => {
    const path = join(directory, `${name}.json`);
    writeFileSync(path, JSON.stringify(inspection(name, over)));
    return path;
  };

  test("prefers a newer last term to a longer log", async () => {
    const files = [save("m1", { lastTerm: 5, lastIndex: 900 }), save("m3", { lastTerm: 6, lastIndex: 100 })];
    const { code, out } = await member.guacamole(["recover", "compare", ...files]);
    expect(code).toBe(0);
    expect(out.split("\n")[1]).toMatch(/^m3 +6 +100/);
    expect(out).toContain(wording("recover-from", "m3"));
  });

  test("skips a damaged log, and says so", () => {
    const ranked = [inspection("m1", { lastIndex: 101, flaws: ["torn"] }), inspection("m3")];
    expect(compareInspections(ranked)).toMatchObject({
      best: "m3",
      advice: recorded("recover-from-has-newer-log"),
    });
    expect(compareInspections([inspection("m1", { flaws: ["torn"] })]).best).toBeNull();
  });

  test("prefers a member with every commit to a newer log, and says what it has not compared", () => {
    const voters = ["m1", "m2", "m3", "m4", "m5"];
    const late = inspection("m1", { voters, lastIndex: 101, lacks: "delayed" });
    expect(compareInspections([late, inspection("m3", { voters })]).advice).toBe(
      `${wording("recover-from", "m3")} (m1 ${wording("is-delayed")})`,
    );
    expect(
      compareInspections([late, inspection("m2", { voters, lastIndex: 102, lacks: "witness" })]).best,
    ).toBe("m1");
    expect(compareInspections(["m2", "m3"].map((name) => inspection(name, { voters }))).advice).toContain(
      wording("wal-was-not-compared"),
    );
  });

  describe("with the ends of their WAL", () => {
    const voters = ["m1", "m2", "m3", "m4", "m5"];
    const at = (epoch: number, timeline: number, lsn: number, isWriting = false) => ({
      wal: { epoch, timeline, lsn, isWriting, ancestors: [{ timeline: timeline - 1, endLsn: 50 }] } as never,
    });
    /** m1 has the newer log. */
    const advice = (m1: Partial<Inspection>, m3: Partial<Inspection>) =>
      compareInspections([
        inspection("m1", { voters, lastIndex: 101, ...m1 }),
        inspection("m3", { voters, ...m3 }),
      ]).advice;

    test("prefers more WAL to a newer log", () => {
      expect(advice(at(1, 2, 100), at(1, 2, 108))).toBe(
        `${wording("recover-from", "m3")} (m1 ${wording("has-less-wal")})`,
      );
      expect(advice(at(1, 2, 108), at(1, 2, 108))).toBe(wording("recover-from", "m1"));
    });

    test("prefers a later epoch to a longer fork of the same number, and to a timeline from before a major upgrade", () => {
      expect(advice(at(2, 3, 900), at(3, 3, 108))).toStartWith(wording("recover-from", "m3"));
      expect(advice(at(3, 4, 900), at(5, 2, 108))).toStartWith(wording("recover-from", "m3"));
    });

    test("prefers a primary that runs to its standby, but not to its successor", () => {
      expect(advice(at(1, 2, 108), at(1, 2, 100, true))).toStartWith(wording("recover-from", "m3"));
      expect(advice(at(2, 3, 108), at(1, 2, 900, true))).toStartWith(wording("recover-from", "m1"));
    });

    test("names data that it could not use, and WAL that the choice loses", () => {
      const unmounted = { lacks: "data", whyNoWal: "not mounted" } as const;
      expect(advice(at(1, 2, 8), unmounted)).toEqual(recorded("recover-from-has-no-usable"));
      expect(advice(unmounted, unmounted)).toContain(`m1 ${wording("has-no-usable-data")}`);
      expect(advice(at(1, 2, 8), { ...at(1, 2, 16), flaws: ["torn"] })).toContain(
        `m3 ${wording("has-more-wal")}`,
      );
    });

    test("tells of an earlier primary's WAL beyond the fork, and of none before it", () => {
      expect(advice(at(2, 3, 108), at(1, 2, 58))).toStartWith(
        `${wording("recover-from", "m1")} (m3 ${wording("may-have-wal-that-later")}`,
      );
      expect(advice(at(2, 3, 108), at(1, 2, 50))).toBe(wording("recover-from", "m1"));
    });

    test("names nobody if one epoch has two timelines", () => {
      expect(advice(at(2, 3, 900), at(2, 4, 108, true))).toStartWith(
        wording("was-promoted-or-restored-without", "m3"),
      );
    });

    test("says so if one end is unknown", () => {
      expect(advice(at(1, 2, 8), {})).toContain(wording("wal-was-not-compared"));
      const unreadable = advice(at(1, 2, 8), { whyNoWal: "EACCES" });
      expect(unreadable).toContain(wording("unknown-length", "EACCES"));
      expect(unreadable).toContain(wording("wal-was-not-compared"));
    });
  });

  test("refuses if a majority is there", () => {
    const three = ["m1", "m2", "m3"].map((name) => inspection(name));
    expect(compareInspections(three).advice).toContain(wording("of-voters-are-here"));
    for (const second of [inspection("m1"), inspection("m2", { flaws: ["torn"] })])
      expect(compareInspections([inspection("m1"), second]).advice).toStartWith(
        wording("recover-from", "m1"),
      );
  });

  test("3: members of different clusters; 2: not a file of 'recover inspect'", async () => {
    const files = [save("m1"), save("m3", { clusterId: "c9" })];
    expect((await member.guacamole(["recover", "compare", ...files])).code).toBe(3);
    writeFileSync(join(directory, "x.json"), "{}");
    expect((await member.guacamole(["recover", "compare", join(directory, "x.json")])).code).toBe(2);
    expect((await member.guacamole(["recover", "compare", "/nowhere"])).code).toBe(2);
  });
});

describe("recover force-new-group", () => {
  test("--dry-run prints what is kept, dropped and done elsewhere, and changes nothing", async () => {
    const { asked, ports } = offline();
    const { code, out } = await member.guacamole(["recover", "force-new-group", "--dry-run"], ports);
    expect([code, asked]).toEqual([0, ["plan false"]]);
    for (const words of ["Kept:", "all that m3 knows", "Lost:", "m1", "empty the data-dir of m1"]) {
      expect(out).toContain(words);
    }
  });

  test("a person confirms the plan by typing the cluster's name", async () => {
    const { asked, ports } = offline();
    const told: string[] = [];
    const right = { ...ports, ...interactive("orders\n", told) };
    expect((await member.guacamole(["recover", "force-new-group", "--make-primary"], right)).code).toBe(0);
    expect(asked).toEqual(["plan true", "force /var/lib/guacamole true"]);
    expect(told.join("")).toContain("Lost:");
    expect(told.join("")).toContain("c2");
    for (const typed of ["yes", "", null]) {
      const wrong = offline();
      const ran = await member.guacamole(["recover", "force-new-group"], {
        ...wrong.ports,
        ...interactive(typed),
      });
      expect([ran.code, wrong.asked]).toEqual([3, ["plan false"]]);
    }
  });

  test("a script confirms it with an option", async () => {
    const named = offline();
    const yes = ["recover", "force-new-group", "--yes-i-lose-the-others"];
    expect((await member.guacamole([...yes, "orders"], named.ports)).code).toBe(0);
    expect(named.asked).toEqual(["plan false", "force /var/lib/guacamole false"]);
    const misnamed = offline();
    expect((await member.guacamole([...yes, "other"], misnamed.ports)).code).toBe(2);
    expect((await member.guacamole(["recover", "force-new-group"], misnamed.ports)).code).toBe(2);
    expect(misnamed.asked).toEqual(["plan false", "plan false"]);
  });
});

test("recover restore creates a member from a backup", async () => {
  const { asked, ports } = offline();
  const argv = ["recover", "restore", "/b", "--member", "m3", "--data-dir", "/d"];
  expect((await member.guacamole(argv, ports)).code).toBe(0);
  expect(asked).toEqual(["restore /b m3 /d"]);
  expect((await member.guacamole(["recover", "restore", "/b"], ports)).code).toBe(2);
});

test("--config names the data-dir, and is passed on, so that PostgreSQL's data is found", async () => {
  const requests: unknown[] = [];
  const { ports } = offline({
    plan: async (request) => {
      requests.push(request);
      return ok(PLAN);
    },
  });
  await member.guacamole(["recover", "force-new-group", "--dry-run", "--config", "/g.toml"], ports);
  expect(requests).toEqual([{ dataDir: "/named-by/g.toml", configPath: "/g.toml", makePrimary: false }]);
});

test("recover set-address tells a member where the others are now", async () => {
  const { asked, ports } = offline();
  const moved = await member.guacamole(["recover", "set-address", "m1=10.0.1.1", "m2=10.0.1.2:8009"], ports);
  expect(moved.code).toBe(0);
  expect(moved.out).toContain(wording("recover-commands-instead-of", "m2", "10.0.1.2:8009", "10.0.0.2:8009"));
  expect(asked).toEqual(["set-address /var/lib/guacamole m1,10.0.1.1 m2,10.0.1.2:8009"]);
  expect(await member.guacamole(["recover", "set-address", "10.0.1.2"], ports)).toMatchObject({ code: 2 });
});
