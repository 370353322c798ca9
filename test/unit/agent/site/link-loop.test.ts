/** The leader's exchange with the other site, whose members are played here. */

import { expect, test } from "bun:test";
import { LinkLoop } from "../../../../src/agent/site/link-loop.ts";
import { defined } from "../../../../src/base/assert.ts";
import type { Epoch } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change, Command } from "../../../../src/cluster/command.ts";
import type { RaftStatus } from "../../../../src/cluster/consensus.ts";
import { OLDER_RELEASE_REMEDY, OLDEST_LEVEL } from "../../../../src/cluster/feature-level.ts";
import { changesFromMessage, siteMessageOf } from "../../../../src/cluster/site/exchange.ts";
import { mirrorHashOf, mirrorOf } from "../../../../src/cluster/site/mirror.ts";
import { isOlderSiteLevel } from "../../../../src/cluster/site/older-site.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { commandOf } from "../../../support/applied-commands.ts";
import { CountingClock } from "../../../support/counting-clock.ts";
import { drive } from "../../../support/drive.ts";
import { ownMember } from "../../../support/own-member.ts";
import { after, LINK_ID, linkedStates } from "../../../support/site/linked-states.ts";
import { verbatim } from "../../../support/wording/wording.ts";
import { stateOf } from "../../api/fixture.ts";

const { first, second } = linkedStates();
const quiet = () => {};

function linked(own: ClusterState, theirs: ClusterState) {
  const clock = new CountingClock(0);
  const listeners = new Set<() => void>();
  const other = { state: theirs, leader: "m2.test:8008", dead: new Set<string>(), asked: [] as string[] };
  const committed: Command[] = [];
  const consensus = {
    state: own,
    raft: { role: "leader", isReady: true } as RaftStatus,
    observations: new Map(),
    onChange: (listener: () => void) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    async propose(command: Command) {
      const { state, outcome } = apply(consensus.state, command);
      consensus.state = defined(state, "it is formed");
      committed.push(command);
      for (const listener of listeners) listener();
      return { kind: "applied", outcome } as const;
    },
  };
  const log = { debug: quiet, info: quiet, warn: quiet, error: quiet };
  const loop = new LinkLoop({
    ...ownMember(consensus),
    async exchange(_link, address, request, deadlineMs) {
      other.asked.push(address);
      const isDead = other.dead.has(address);
      await clock.sleep(isDead ? deadlineMs : 1);
      if (isDead) return err({ why: "no answer in time", isRefusal: false });
      other.state = after(other.state, ...changesFromMessage(defined(other.state.link, "linked"), request));
      const raft = { role: address === other.leader ? "leader" : "follower", isReady: true };
      const word = defined(siteMessageOf({ state: other.state, observations: new Map(), raft }), "linked");
      if (isOlderSiteLevel(word.featureLevel))
        return err({ why: "too old", isRefusal: false, olderAnswer: word });
      return ok({ ...word, ...(request.wantsMirror === true ? { mirror: mirrorOf(other.state) } : {}) });
    },
    newId: () => `id-${committed.length}`,
    clock,
    log,
  });
  const driver = drive(loop, { consensus, clock, log });
  return {
    clock,
    other,
    consensus,
    committed,
    loop,
    async commit(...changes: readonly Change[]) {
      for (const change of changes) await consensus.propose(commandOf(change));
    },
    async [Symbol.asyncDispose]() {
      await driver.stop();
      clock[Symbol.dispose]();
    },
  };
}

test("at rest it asks the other leader once a second, and neither site commits anything", async () => {
  await using site = linked(first, second);
  await site.clock.pass(1_500);
  site.other.asked.length = 0;
  await site.clock.pass(10_000);
  expect(site.other.asked).toEqual(Array(10).fill("m2.test:8008"));
  expect(site.committed).toEqual([]);
  expect(site.other.state).toBe(second);
});

test("an offer reaches the other site at once, although its usual member has died", async () => {
  await using site = linked(first, second);
  await site.clock.pass(1_500);
  site.other.dead.add(site.other.leader);
  const epoch = 3 as Epoch;
  await site.commit(
    { kind: "begin-handover", operationId: "op", epoch, mark: null },
    { kind: "fence", epoch, reason: "switchover", preferredId: null },
    { kind: "cede", epoch, lsn: 4_096 as Lsn },
  );
  await site.clock.pass(70);
  expect(site.other.state.link?.theirs.offer).toMatchObject({ term: 2 });
});

test("a site that does not answer is reported, with each address", async () => {
  await using site = linked(first, second);
  for (const name of ["m1", "m2", "m3"]) site.other.dead.add(`${name}.test:8008`);
  await site.clock.pass(4_000);
  expect(site.loop.status).toEqual({
    heardAgoMs: 3_999,
    lagBytes: null,
    problem: expect.stringContaining(verbatim("m3.test:8008: no answer in time")),
  });
});

test("the following site copies a new role and new addresses, under the other site's name", async () => {
  await using site = linked(second, first);
  await site.clock.pass(1_500);
  const declared = after(first, {
    kind: "declare",
    generation: first.generation,
    changes: { roles: { app: { login: true } } },
  });
  site.other.state = { ...declared, members: declared.members.slice(0, 2) };
  await site.clock.pass(3_000);
  const { spec, specHistory, link } = site.consensus.state;
  expect(spec.declared?.roles?.["app"]?.login).toBe(true);
  expect(specHistory?.at(-1)?.by).toBe("site:east");
  expect(link?.other?.postgresAddresses).toHaveLength(2);
  expect(site.committed.map(({ change }) => change.kind)).toEqual(["update-link", "mirror-site"]);
});

test("the following site copies a setting from a file, and notes it as secret", async () => {
  await using site = linked(second, first);
  const declares = { roles: { app: { settings: { "app.jwt": "hush" } } } };
  const { generation, spec } = first;
  site.other.state = after(first, {
    kind: "change-spec",
    generation,
    spec,
    declares,
    fromFiles: ["app.jwt"],
  });
  await site.clock.pass(4_500);
  expect(site.consensus.state.spec.declared?.roles).toMatchObject(declares.roles);
  expect<unknown>(site.consensus.state.fromFiles).toEqual(["app.jwt"]);
  expect(mirrorHashOf(site.consensus.state)).toBe(mirrorHashOf(site.other.state));
});

test("an older site is refused, changes nothing, and is followed again once it is upgraded", async () => {
  await using site = linked(second, first);
  const changes = { roles: { app: { login: true } } };
  const declared = after(first, { kind: "declare", generation: first.generation, changes });
  site.other.state = { ...declared, featureLevel: OLDEST_LEVEL - 1 };
  await site.clock.pass(60_000);
  expect(site.loop.status).toMatchObject({
    isOlder: true,
    problem: expect.stringContaining(OLDER_RELEASE_REMEDY),
  });
  expect(site.committed).toEqual([]);
  site.other.state = { ...site.other.state, featureLevel: OLDEST_LEVEL };
  await site.clock.pass(2_500);
  expect(site.loop.status).toMatchObject({ problem: null });
  expect(site.consensus.state.spec.declared?.roles?.["app"]?.login).toBe(true);
});

test("the promotion of an older site still leaves only one primary", async () => {
  const link = defined(second.link, "linked");
  const promoted = { ...second, link: { ...link, own: { ...link.own, tookAt: 2 } } };
  await using site = linked(first, { ...promoted, featureLevel: OLDEST_LEVEL - 1 });
  await site.clock.pass(1_500);
  expect([site.loop.status?.isOlder, site.consensus.state.reign]).toEqual([true, null]);
});

test("a link that nobody has used goes when its token expires", async () => {
  const invited = after(stateOf(), {
    kind: "add-link",
    linkId: LINK_ID,
    secret: "s",
    expiresAtMs: 60_000,
  });
  await using site = linked(invited, second);
  await site.clock.pass(59_000);
  expect(site.consensus.state.link?.id).toBe(LINK_ID);
  await site.clock.pass(2_000);
  expect(site.consensus.state.link).toBeNull();
});
