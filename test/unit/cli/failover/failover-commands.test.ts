/** What people say about failovers on the command line, through the real API. */

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type {
  ExplanationDocument,
  LossOfferDocument,
} from "../../../../src/api/failover/failover-documents.ts";
import type { TopologyDocument } from "../../../../src/api/failover/policy-documents.ts";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  applyCommands,
  M1,
  M2,
  M3,
  memberOf,
  observed,
  PRIMARY,
  reignOf,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

async function lostBy(argv: readonly string[]): Promise<readonly string[]> {
  const { code, out } = await member.guacamole(["explain", ...argv, "--output", "json"]);
  expect(code).toBe(0);
  return (JSON.parse(out) as ExplanationDocument).lost;
}

describe("guacamole explain", () => {
  beforeEach(() => {
    const tags = { ...DEFAULT_TAGS, zone: "a" };
    const members = [memberOf(M1, "m1"), memberOf(M2, "m2", { tags }), memberOf(M3, "m3")];
    member.fake.state = stateOf({ members });
  });

  test.each([
    [["--if", "m1 lost"], ["m1"]],
    [
      ["--if", "m1,m3 lost"],
      ["m1", "m3"],
    ],
    [
      ["--if", "m1 and m3 are lost"],
      ["m1", "m3"],
    ],
    [
      ["--lost", "m1, m3"],
      ["m1", "m3"],
    ],
    [
      ["--if", "m1 lost", "--lost", "m3"],
      ["m3", "m1"],
    ],
    [
      ["--if", "zone=a lost", "--lost", "m1"],
      ["m1", "m2"],
    ],
    [
      ["--if", "zone a, m3 lost"],
      ["m3", "m2"],
    ],
    [
      ["--if", "m1 lost", "--zone", "a"],
      ["m1", "m2"],
    ],
    [["--if", "zone=a lost", "--zone", "a"], ["m2"]],
  ])("%p includes all members that are named", async (argv, lost) => {
    expect(await lostBy(argv)).toEqual(lost);
  });

  test("refuses an empty list, and two zones at once", async () => {
    for (const argv of [
      ["--if", "lost"],
      ["--if", ""],
      ["--if", "zone=a lost", "--zone", "b"],
    ]) {
      const { code, out, err } = await member.guacamole(["explain", ...argv]);
      expect([code, out]).toEqual([2, ""]);
      expect(err).toContain("guacamole: ");
    }
  });

  test("about most of the voters says how to get a majority back, and does not blame the leader's network", async () => {
    const { out } = await member.guacamole(["explain", "--if", "m1,m2 lost"]);
    expect(out).toContain(wording("no-automatic-failover", wording("too-few-members-reach-each")));
    expect(out).toContain(wording("what-to-do", wording("start-members-until-more")));
    expect(out).not.toContain("network");
  });

  test("begins with the first warning of status while writes continue", async () => {
    const { fake } = member;
    fake.observations.set(M1, observed(statusOf(M1, PRIMARY)));
    fake.observations.delete(M3);
    const [worst] = JSON.parse((await member.guacamole(["status", "--output", "json"])).out).warnings;
    expect(worst.code).toBe("no-failover");
    expect((await member.guacamole(["explain"])).out.split("\n")[0]).toEndWith(worst.text);
  });

  test("mentions a recent failover as status does, but not in a prediction", async () => {
    expect((await member.guacamole(["failover"])).code).toBe(0);
    const { text } = JSON.parse((await member.guacamole(["status", "--output", "json"])).out).recentFailover;
    expect((await member.guacamole(["explain"])).out).toContain(text);
    expect((await member.guacamole(["explain", "--lost", "m2"])).out).not.toContain(text);
  });

  test("does not advise starting standbys that run and cannot connect to the primary", async () => {
    const { fake } = member;
    const obstacles = { upstream: { address: "m1:5432", why: "timeout expired" } };
    fake.local = statusOf(M1, { ...PRIMARY, standbys: [] });
    fake.observations.set(M1, observed(fake.local));
    for (const id of [M2, M3])
      fake.observations.set(id, observed(statusOf(id, { ...STANDBY, walReceiver: null }, { obstacles })));
    const { out } = await member.guacamole(["explain"]);
    expect(out).toStartWith(wording("writes-are-blocked"));
    expect(out).toContain(obstacles.upstream.why);
    expect(out).not.toContain("--on-quorum-loss");
  });
});

test("a refused guacamole failover shows which loss could be accepted, and how", async () => {
  const { fake } = member;
  const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
  fake.state = stateOf({ reign: reignOf({ fence }) });
  fake.observations.delete(M3);
  fake.observations.set(M1, observed(statusOf(M1, PRIMARY)));
  fake.selfId = M2;
  fake.local = statusOf(M2, STANDBY);
  const { code, out, err } = await member.guacamole(["failover"]);
  expect([code, out]).toEqual([3, ""]);
  expect(err).toContain(`guacamole: ${wording("primary-is-being-replaced-already")}`);
  expect(err).toContain(wording("you-can-accept-loss", "m2", "3:0/4C4758"));
  const asJson = await member.guacamole(["failover", "--output", "json"]);
  const { lossOffer } = JSON.parse(asJson.err) as { lossOffer: LossOfferDocument };
  expect(lossOffer).toMatchObject({ epoch: 3, member: "m2" });
  expect(err).toContain(`guacamole failover --accept-loss ${lossOffer.token}`);
  expect((await member.guacamole(["failover", "--accept-loss", lossOffer.token])).code).toBe(0);
  expect(fake.state.acceptedLoss).toMatchObject({ memberId: M2 });
});

describe("while a failover is held, --accept-loss is printed only where it works (F10)", () => {
  const held = async (m2: Parameters<typeof memberOf>[2], reason: string) => {
    const { fake } = member;
    const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
    const members = [memberOf(M1, "m1"), memberOf(M2, "m2", m2), memberOf(M3, "m3")];
    fake.state = stateOf({ members, reign: reignOf({ fence }) });
    fake.observations.delete(M3);
    fake.local = statusOf(M1, PRIMARY, { leading: { reason, text: "It waits.", heldMs: 5_000 } });
    const commands = [["status"], ["explain"], ["failover"], ["failover", "--accept-loss"]];
    const printed: string[] = [];
    for (const command of commands) {
      const { out, err } = await member.guacamole(command);
      printed.push(out + err);
    }
    return printed;
  };

  test("a standby is left that can take over", async () => {
    for (const text of await held({}, "waiting-for-pledges")) expect(text).toContain("--accept-loss");
  });

  test("none is left", async () => {
    for (const text of await held({ isLeaving: true }, "waiting-for-pledges")) {
      expect(text).toContain(wording("not-even-with-loss"));
      expect(text).not.toContain("--accept-loss");
    }
  });

  test("the last one has the tag no-failover", async () => {
    const tags = { failoverPriority: 0, isNoFailover: true };
    for (const text of await held({ tags }, "standbys-not-eligible")) {
      expect(text).toContain("--failover yes");
      expect(text).not.toContain("--accept-loss");
    }
  });
});

describe("guacamole topology set", () => {
  test("changes every failover policy and the lease, and show prints them", async () => {
    const { code, out } = await member.guacamole(
      "topology set --on-crash restart --restart-max 20s --calm 1m --crash-loop-count 3 --crash-loop 1500ms --disk-stall 700 --lease 4s --output json".split(
        " ",
      ),
    );
    expect(code).toBe(0);
    const { failover, timing } = JSON.parse(out) as TopologyDocument;
    expect(failover).toEqual({
      onCrash: "restart",
      restartMsMax: 20_000,
      calmMs: 60_000,
      crashLoopCount: 3,
      crashLoopMs: 1_500,
      diskStallMs: 700,
    });
    expect(timing).toMatchObject({ suspectMs: 1_000, leaseMs: 4_000 });
    const shown = await member.guacamole(["topology", "show"]);
    expect(shown.out).toContain(
      `${wording("on-crash", wording("postgresql-is-restarted-failover-if", "20 s"), "restart")}\n`,
    );
    expect(shown.out).toContain(wording("delayed-if-primaries-in-row", "3", "1.5 s"));
  });

  describe("with more synchronous standbys", () => {
    const raise = () => member.guacamole(["topology", "set", "--synchronous-standbys", "2", "-o", "json"]);

    test("ends once commits wait for them", async () => {
      const { fake } = member;
      member.onSleep = () => {
        const reign = reignOf({ cohort: { standbyIds: [M2, M3], k: 2 } });
        if (fake.state !== null) fake.state = { ...fake.state, reign };
      };
      const { code, out } = await raise();
      expect({ code, k: (JSON.parse(out) as TopologyDocument).cohort?.k }).toEqual({ code: 0, k: 2 });
    });

    test("says so if they do not", async () => {
      expect(await raise()).toMatchObject({
        code: 6,
        err: expect.stringContaining(wording("still-wait-for-of-standbys", "1")),
      });
    });

    test("takes fewer with 'degrade'", async () => {
      const words = ["topology", "set", "--synchronous-standbys", "2", "--on-quorum-loss", "degrade"];
      expect(await member.guacamole(words)).toMatchObject({ code: 0 });
    });

    test("does not end well while the primary holds a lease, although no standby streams", async () => {
      const { fake } = member;
      const reign = reignOf({ cohort: { standbyIds: [], k: 0, isLeased: true } });
      if (fake.state !== null) fake.state = { ...fake.state, reign };
      for (const id of [M2, M3]) fake.observations.delete(id);
      expect(await raise()).toMatchObject({ code: 6 });
    });

    test("does not wait for a standby that does not stream", async () => {
      member.fake.observations.delete(M3);
      expect(await raise()).toMatchObject({ code: 0 });
    });
  });

  test("changes one setting and keeps the others", async () => {
    const { out } = await member.guacamole(["topology", "set", "--calm", "0", "--output", "json"]);
    const { failover } = JSON.parse(out) as TopologyDocument;
    expect(failover).toMatchObject({ onCrash: "auto", calmMs: 0, crashLoopCount: 4, diskStallMs: 3_000 });
    expect(member.fake.commands).toHaveLength(1);
  });

  test.each([
    [["--lease", "soon"], 2, wording("duration-looks-like")],
    [["--crash-loop-count", "few"], 2, wording("must-be-whole-number")],
    [["--timing", "wan", "--lease", "20s"], 2, wording("timing-and-cannot-be-combined", "--lease")],
    [["--lease", "600ms"], 3, wording("leasems-must-be-at-least", "2000")],
    [["--disk-stall", "10ms"], 3, ""],
    [["--crash-loop-count", "1"], 3, ""],
  ])("%p is refused, and changes nothing", async (argv, wanted, words) => {
    const { code, err } = await member.guacamole(["topology", "set", ...argv]);
    expect(code).toBe(wanted);
    expect(err).toContain(words);
    expect(member.fake.commands).toEqual([]);
  });

  test("every option has a description and a completion", async () => {
    const { out } = await member.guacamole(["topology", "set", "--help"]);
    const bash = await member.guacamole(["completion", "bash"]);
    const flags = ["restart-max", "calm", "crash-loop-count", "crash-loop", "disk-stall", "lease"];
    for (const flag of flags) {
      expect(out).toContain(`--${flag} <`);
      expect(bash.out).toContain(`--${flag}`);
    }
  });
});
