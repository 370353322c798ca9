/** The refusal of a linked site that is too old: in requests, in answers, for a new link, and in the status. */
import { describe, expect, spyOn, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { checkLinkedSite } from "../../../../src/api/major-upgrade/check-linked-site.ts";
import { createApi } from "../../../../src/api/server/create-api.ts";
import { describeSite, describeSiteWarnings } from "../../../../src/api/site/describe-site.ts";
import { exchangeWith } from "../../../../src/api/site/link-client.ts";
import { credentialOf } from "../../../../src/api/site/link-credential.ts";
import { defined } from "../../../../src/base/assert.ts";
import { ok } from "../../../../src/base/result.ts";
import { OLDER_RELEASE_REMEDY, OLDEST_LEVEL } from "../../../../src/cluster/feature-level.ts";
import { describeOwnSite, siteMessageOf } from "../../../../src/cluster/site/exchange.ts";
import type { LinkStatus } from "../../../../src/cluster/site/link.ts";
import { OLDER_SITE_CLAUSE } from "../../../../src/cluster/site/older-site.ts";
import { messageToUnlinkedSite } from "../../../../src/cluster/site/unlinked.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import * as httpModule from "../../../../src/system/http.ts";
import { after, LINK_ID, LINK_SECRET, linkedStates } from "../../../support/site/linked-states.ts";
import { living, M1, PRIMARY, read, STANDBY, stateOf, statusOf } from "../fixture.ts";

const { first, second } = linkedStates();
const raft = { role: "leader", isReady: true };
const { featureLevel: _, ...MESSAGE } = defined(
  siteMessageOf({ state: second, observations: new Map(), raft }),
  "linked",
);
const REFUSED: LinkStatus = {
  heardAgoMs: null,
  lagBytes: null,
  problem: `the other site ${OLDER_SITE_CLAUSE}`,
  isOlder: true,
};
const WITH_REMEDY = expect.stringContaining(OLDER_RELEASE_REMEDY);

function memberOf(state: ClusterState, link?: LinkStatus) {
  const fake = living(state);
  const walReceiver = { upstream: "elsewhere:5432", status: "streaming" };
  fake.local = statusOf(M1, state.reign === null ? { ...STANDBY, walReceiver } : PRIMARY, link && { link });
  const api = createApi(fake.ports);
  const headers = {
    authorization: `Bearer ${credentialOf({ secret: LINK_SECRET }, false)}`,
    "content-type": "application/json",
  };
  const post = (route: string, body: unknown) =>
    api.handle(
      new Request(`http://member.test/v1/site/${route}`, {
        method: "POST",
        headers,
        body: JSON.stringify(body),
      }),
      "network",
      () => "192.0.2.1",
    );
  return { fake, post };
}

/** Every request to the other site gets this answer. */
function otherSiteAnswers(body: object) {
  const answer = { status: 200, isOk: true, headers: new Headers(), text: JSON.stringify(body) };
  return spyOn(httpModule, "http").mockResolvedValue(ok(answer) as never);
}

describe("a request", () => {
  test.each<[number | undefined, LinkStatus | undefined, number]>([
    [OLDEST_LEVEL - 1, undefined, 409],
    [undefined, REFUSED, 409],
    [undefined, undefined, 409],
    [OLDEST_LEVEL, REFUSED, 200],
  ])("with the level %p, while the link is %j, gets %d", async (featureLevel, link, status) => {
    const { fake, post } = memberOf(first, link);
    const answer = await post("exchange", { ...MESSAGE, featureLevel, wantsMirror: true });
    expect(answer.status).toBe(status);
    expect(await read<object>(answer)).toMatchObject(
      status === 200 ? { mirror: {} } : { code: "link-refused", detail: WITH_REMEDY },
    );
    expect(fake.state).toEqual(first);
  });

  test("of a site that has removed the link has no level, and learns that this site accepts writes", async () => {
    const link = defined(second.link, "linked");
    const removed = {
      link: { ...link, other: defined(link.other, "linked") },
      site: describeOwnSite(second),
    };
    const answer = await memberOf(first).post("exchange", messageToUnlinkedSite(removed));
    expect(answer.status).toBe(200);
    expect(await read<object>(answer)).toMatchObject({ mirrorHash: expect.any(String) });
  });

  test("that reports a promotion is refused, and still demotes this site", async () => {
    const { fake, post } = memberOf(first, REFUSED);
    const answer = await post("exchange", { ...MESSAGE, report: { ...MESSAGE.report, tookAt: 2 } });
    expect([answer.status, fake.state?.reign]).toEqual([409, null]);
  });
});

describe("an answer", () => {
  test.each([
    [undefined, false],
    [OLDEST_LEVEL - 1, false],
    [OLDEST_LEVEL, true],
  ])("with the level %p is accepted: %p", async (featureLevel, isAccepted) => {
    using _otherSite = otherSiteAnswers({ ...MESSAGE, featureLevel });
    const { siteRoute } = living(first).ports;
    const answer = await exchangeWith(siteRoute, defined(first.link, "linked"), "m1.test:8008", MESSAGE, 100);
    expect<object>(answer).toMatchObject(
      isAccepted ? { ok: true } : { error: { why: WITH_REMEDY, isRefusal: false, olderAnswer: MESSAGE } },
    );
  });

  test("refuses a major upgrade, even if the site is named in --clone", async () => {
    using _otherSite = otherSiteAnswers(MESSAGE);
    const { ports } = living(first);
    await expect(checkLinkedSite(ports, readSnapshot(ports), 18, true)).rejects.toThrow(OLDER_RELEASE_REMEDY);
  });
});

describe("a new link", () => {
  const site = describeOwnSite(second);
  test.each([
    [undefined, false],
    [OLDEST_LEVEL - 1, false],
    [OLDEST_LEVEL, true],
  ])("of a site with the level %p is made: %p", async (featureLevel, isMade) => {
    const invited = after(stateOf(), {
      kind: "add-link",
      linkId: LINK_ID,
      secret: LINK_SECRET,
      expiresAtMs: Number.MAX_SAFE_INTEGER,
    });
    const { fake, post } = memberOf(invited);
    const answer = await post("introduction", { site, isTrial: false, featureLevel });
    expect(fake.state?.link?.other !== null).toBe(isMade);
    if (!isMade) expect((await read<ProblemDocument>(answer)).detail).toContain(OLDER_RELEASE_REMEDY);
  });
});

test.each([
  ["primary", null, first],
  ["standby", true, second],
] as const)("the %s site shows both ways, and isStreaming = %p", (_role, isStreaming, state) => {
  const snapshot = readSnapshot(memberOf(state, REFUSED).fake.ports);
  const settled = { ...snapshot, state: { ...state, operations: [] } };
  expect(describeSite(settled, 0)).toMatchObject({ isStreaming, problem: WITH_REMEDY, text: WITH_REMEDY });
  expect(describeSiteWarnings(settled, 0)).toMatchObject([
    { text: WITH_REMEDY, hint: expect.stringContaining("Do not unlink") },
  ]);
});
