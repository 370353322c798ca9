/** What a member remembers of host names, and which of those addresses its standby connects to. */
import { expect, test } from "bun:test";
import { HostNameWatch } from "../../../../src/agent/status/name-watch.ts";
import { followingSettings } from "../../../../src/decision/desired-settings.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { ownMember } from "../../../support/own-member.ts";
import {
  clusterState,
  id,
  member,
  memberView,
  observation,
  primary,
  standby,
} from "../../../support/situation.ts";

const settled = () => new Promise(setImmediate);

/** The member m1 has an address, and the other one is at `host`. The test gives each answer, and ends each wait. */
function watching(host: string) {
  const at = (name: string, place: string) =>
    member(name, { peerAddress: `${place}:8009`, postgresAddress: `${place}:5432` });
  const state = { ...clusterState(), members: [at("m1", "10.0.0.1"), at("m2", host)] };
  const self = ownMember({ state, observations: new Map() });
  const questions: ((addresses: readonly string[] | null) => void)[] = [];
  let endSleep = () => {};
  let known: ReadonlyMap<string, readonly string[]> = new Map();
  const watch = new HostNameWatch({
    ...self,
    clock: {
      ...self.clock,
      sleep: () =>
        new Promise((resolve) => {
          endSleep = resolve;
        }),
    },
    resolveName: () => new Promise((resolve) => questions.push(resolve)),
    known: () => known,
    rememberAddresses: (addresses) => {
      known = addresses;
    },
    canUseAddresses: () => true,
  });
  const answer = (addresses: readonly string[] | null) => {
    watch.iterate();
    questions.shift()?.(addresses);
    return settled();
  };
  const wait = () => {
    endSleep();
    return settled();
  };
  return { watch, questions, answer, wait };
}

test.each(["10.0.0.2", "[fd00::2]"])("the address %s is not looked up, and sets no timer", (host) => {
  const { watch, questions } = watching(host);
  expect(watch.iterate()).not.toHaveProperty("atMostMs");
  expect(questions).toEqual([]);
});

test("a name keeps its addresses when it fails, and their order when it rotates", async () => {
  const { watch, answer } = watching("db2");
  await answer(null);
  expect(watch.unresolved.map(({ isRemembered }) => isRemembered)).toEqual([undefined]);
  await answer(["fd00::2", "10.0.0.2"]);
  await answer(["10.0.0.2", "fd00::2"]);
  expect(watch.unresolved).toEqual([]);
  await answer(null);
  expect(watch.unresolved).toMatchObject([{ host: "db2", isRemembered: true }]);
  expect(watch.fallbackAddressesOf("db2")).toEqual(["fd00::2", "10.0.0.2"]);
});

test("a look-up that hangs is not repeated, the pooler stops waiting first, and a late answer counts", async () => {
  const { watch, questions, answer, wait } = watching("db2");
  await answer(["10.0.0.2"]);
  watch.iterate();
  expect(watch.fallbackAddressesOf("db2")).toBeUndefined();
  await wait();
  expect([watch.fallbackAddressesOf("db2"), watch.unresolved]).toEqual([["10.0.0.2"], []]);
  await wait();
  expect(watch.unresolved).toMatchObject([{ host: "db2", isRemembered: true }]);
  await answer(["10.0.0.7"]);
  expect([watch.addressesOf("db2"), questions]).toEqual([["10.0.0.7"], []]);
});

test("a host without getent forgets addresses that it could not keep up to date", async () => {
  const { watch, answer } = watching("db2");
  await answer(["10.0.0.2"]);
  await answer([]);
  expect([watch.addressesOf("db2"), watch.unresolved]).toEqual([undefined, []]);
});

const [OLD, NEW] = [["10.0.0.1"], ["10.0.0.7"]];
const dialled = { host: "m1", addresses: OLD };
const unlisted = new Map([[id("m1"), observation("m1", { postgres: primary(1, ["m3"]) })]]);

test.each<[string, Partial<MemberView>, readonly string[]]>([
  ["a stream that works keeps its address", { dialled }, OLD],
  ["a stream that began by name gets the address", { dialled: { host: "m1" } }, NEW],
  [
    "a standby without a stream takes the new address",
    { dialled, postgres: standby({ walReceiver: null }) },
    NEW,
  ],
  ["a stream that the primary does not list is moved", { dialled, observations: unlisted }, NEW],
  ["another upstream's address is not carried over", { dialled: { ...dialled, host: "m3" } }, NEW],
])("%s", (_title, seen, addresses) => {
  const view = memberView({ knownAddresses: new Map([["m1", NEW]]), observations: new Map(), ...seen });
  expect<unknown>(followingSettings(view, id("m1")).upstream?.addresses).toEqual(addresses);
});
