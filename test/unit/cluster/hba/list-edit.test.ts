import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { HbaRule } from "../../../../src/cluster/hba/hba-rule.ts";
import {
  findDuplicateName,
  ItemFinder,
  type ItemPosition,
  withItemAdded,
  withItemChanged,
} from "../../../../src/cluster/hba/list-edit.ts";

const rule = (user: string, name?: string): HbaRule => ({
  type: "host",
  databases: ["all"],
  users: [user],
  address: "all",
  method: "md5",
  ...(name === undefined ? {} : { name }),
});
const usersOf = (rules: readonly HbaRule[]) => rules.map(({ users }) => users[0]).join("");
const RULES = [rule("a"), rule("b", "bee"), rule("c"), rule("d")];

function added(place: ItemPosition): string {
  const list = withItemAdded(RULES, rule("x"), { place, finder: new ItemFinder("rule") });
  return list.ok ? usersOf(list.value) : list.error.kind;
}

function moved(index: number, place: ItemPosition): string {
  const present = RULES[index] ?? rule("?");
  const list = withItemChanged(RULES, { index, item: present }, { place, finder: new ItemFinder("rule") });
  return list.ok ? usersOf(list.value) : list.error.kind;
}

describe("an item of an ordered list", () => {
  test.each<[ItemPosition, string]>([
    [{ kind: "at", number: 1 }, "xabcd"],
    [{ kind: "at", number: 5 }, "abcdx"],
    [{ kind: "at", number: 6 }, "no-place"],
    [{ kind: "before", item: 1 }, "xabcd"],
    [{ kind: "before", item: "bee" }, "axbcd"],
    [{ kind: "after", item: "bee" }, "abxcd"],
    [{ kind: "after", item: 4 }, "abcdx"],
    [{ kind: "after", item: 5 }, "no-place"],
    [{ kind: "before", item: "nobody" }, "no-place"],
  ])("is added at %j", (place, expected) => expect(added(place)).toBe(expected));

  test.each<[number, ItemPosition, string]>([
    [0, { kind: "at", number: 3 }, "bcad"],
    [3, { kind: "at", number: 1 }, "dabc"],
    [0, { kind: "at", number: 5 }, "no-place"],
    [0, { kind: "after", item: "bee" }, "bacd"],
    [0, { kind: "before", item: "bee" }, "abcd"],
    [3, { kind: "before", item: "bee" }, "adbc"],
    [1, { kind: "after", item: "bee" }, "abcd"],
  ])("number %i plus one is moved to %j", (index, place, expected) =>
    expect(moved(index, place)).toBe(expected),
  );

  test("is followed by its number if others are added before it, and never confused with another", () => {
    const finder = new ItemFinder("rule");
    expect(finder.find(RULES, 3)).toEqual({ ok: true, value: 2 });
    expect(finder.find([rule("new"), ...RULES], 3)).toEqual({ ok: true, value: 3 });
    expect(finder.find(RULES.toSpliced(2, 1), 3)).toMatchObject({ error: { kind: "overtaken" } });
    expect(finder.find([...RULES, rule("c")], 3)).toMatchObject({ error: { kind: "overtaken" } });
    expect(new ItemFinder("rule").find(RULES, 5)).toMatchObject({ error: { kind: "unknown" } });
    expect(new ItemFinder("rule").find(RULES, "nobody")).toMatchObject({ error: { kind: "unknown" } });
  });

  test("can be moved anywhere while the others keep their order", async () => {
    const place = fc.oneof(
      fc.nat(8).map((number): ItemPosition => ({ kind: "at", number: number + 1 })),
      fc
        .tuple(fc.constantFrom("before" as const, "after" as const), fc.nat(8))
        .map(([kind, number]): ItemPosition => ({ kind, item: number + 1 })),
    );
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 8 }), fc.nat(7), place, (count, at, where) => {
        const rules = Array.from({ length: count }, (_, index) => rule(`u${index}`));
        const index = at % count;
        const present = rules[index] ?? rule("?");
        const finder = new ItemFinder("rule");
        const list = withItemChanged(rules, { index, item: present }, { place: where, finder });
        if (!list.ok) return expect(list.error.kind).toBe("no-place");
        expect(list.value).toHaveLength(count);
        expect(list.value.filter((each) => each !== present)).toEqual(rules.toSpliced(index, 1));
        if (where.kind === "at") expect(list.value[where.number - 1]).toBe(present);
        const now = list.value.indexOf(present);
        const anchor = "item" in where ? rules[Number(where.item) - 1] : undefined;
        if (anchor === undefined || anchor === present) return;
        expect(list.value.indexOf(anchor)).toBe(where.kind === "before" ? now + 1 : now - 1);
      }),
    );
  });
});

test("two items with one name are refused", () => {
  expect(findDuplicateName(RULES)).toBeNull();
  expect(findDuplicateName([...RULES, rule("e", "bee")])).toEqual({ name: "bee", first: 2, second: 5 });
});
