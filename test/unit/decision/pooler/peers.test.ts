import { expect, test } from "bun:test";
import { peersOf } from "../../../../src/decision/pooler/peers.ts";
import { id, observation, standby } from "../../../support/situation.ts";

const named = (...names: string[]) => ({ members: names.map((name) => ({ id: id(name), name })) }) as never;

test("a pooler keeps its id when members come and go, and the others know it by that id", () => {
  const plain = observation("m2", { postgres: standby() });
  const pooler = { state: "serving", address: "[fd00::2]:6432", clients: 0, waiting: 0 } as const;
  const seen = new Map([[id("m2"), { ...plain, status: { ...plain.status, pooler } }]]);
  const { ownId, others } = peersOf(named("m1", "m2", "m3"), seen, id("m2"));
  expect(others).toEqual([]);
  expect(peersOf(named("m2", "m4"), seen, id("m4")).others).toEqual([
    { id: ownId, host: "fd00::2", port: 6432 },
  ]);
});

test("no two members have one id, however many there are", () => {
  const names = Array.from({ length: 1_000 }, (_, at) => `m${at}`);
  const plain = observation("m2", { postgres: standby() });
  const seen = new Map(names.map((name) => [id(name), { ...plain, status: { pooler: { address: "h:1" } } }]));
  const { ownId, others } = peersOf(named(...names), seen as never, id("m0"));
  expect(new Set([ownId, ...others.map((each) => each.id)]).size).toBe(names.length);
});
