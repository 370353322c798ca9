/** Changes of single items in an ordered list, such as rules for connections: found by name or number, added, moved, removed. */

import { hashJson } from "../../base/json-hash.ts";
import { nearest } from "../../base/nearest.ts";
import { err, ok, type Result } from "../../base/result.ts";

/** An item of a list. */
export interface ListItem {
  /** A unique name. Absent: the item has only its position. */
  readonly name?: string;
}

/** An item's name, or its number from 1 in the present list. */
export type ItemReference = string | number;

/** The new position of an item. */
export type ItemPlace =
  /** The item has this number afterwards. */
  | { readonly kind: "at"; readonly number: number }
  | { readonly kind: "before" | "after"; readonly item: ItemReference };

/** Why there is no such position or item. */
export interface ItemProblem {
  /** `overtaken`: the item with this number was removed meanwhile, or cannot be distinguished from others. */
  readonly kind: "unknown" | "no-place" | "overtaken";
  readonly message: string;
}

/**
 * Finds the items of one request in the list at each attempt. A number is resolved once. Later attempts follow that item, even if it
 * has moved, so a number never reaches another item.
 */
export class ItemFinder {
  readonly #noun: string;
  readonly #meant = new Map<number, string>();

  /** @param noun for an item in messages. */
  constructor(noun: string) {
    this.#noun = noun;
  }

  /** The index of the item, from 0. */
  find(items: readonly ListItem[], reference: ItemReference): Result<number, ItemProblem> {
    return typeof reference === "string" ? this.#named(items, reference) : this.#numbered(items, reference);
  }

  #named(items: readonly ListItem[], name: string): Result<number, ItemProblem> {
    const index = items.findIndex((item) => item.name === name);
    if (index !== -1) return ok(index);
    const names = items.flatMap((item) => item.name ?? []);
    const meant = nearest(name, names);
    const similar = meant === null ? "" : `, but one is called '${meant}'`;
    return err({
      kind: "unknown",
      message: `no ${this.#noun} has the name '${name.slice(0, 40)}'${similar}`,
    });
  }

  #numbered(items: readonly ListItem[], number: number): Result<number, ItemProblem> {
    const meant = this.#meant.get(number);
    const present = items[number - 1];
    if (meant === undefined) {
      if (present === undefined) {
        const message = `there is no ${this.#noun} ${number}, only ${items.length}`;
        return err({ kind: "unknown", message });
      }
      this.#meant.set(number, hashJson(present));
      return ok(number - 1);
    }
    const same = items.flatMap((item, index) => (hashJson(item) === meant ? [index] : []));
    const [only] = same;
    if (only !== undefined && same.length === 1) return ok(only);
    return err({
      kind: "overtaken",
      message: `${this.#noun} ${number} cannot be identified any more: somebody has changed or removed it meanwhile, or the list has several identical ones`,
    });
  }
}

/** The list with an additional item. */
export function itemAdded<Item extends ListItem>(
  items: readonly Item[],
  item: Item,
  { place, finder }: { readonly place: ItemPlace; readonly finder: ItemFinder },
): Result<readonly Item[], ItemProblem> {
  const index = indexOf(items, place, finder);
  return index.ok ? ok(items.toSpliced(index.value, 0, item)) : index;
}

/** The list with the item at `index` replaced. It moves if a position is given. */
export function itemChanged<Item extends ListItem>(
  items: readonly Item[],
  { index, item }: { readonly index: number; readonly item: Item },
  moved: { readonly place: ItemPlace; readonly finder: ItemFinder } | null,
): Result<readonly Item[], ItemProblem> {
  if (moved === null) return ok(items.with(index, item));
  const { place, finder } = moved;
  if (place.kind !== "before" && place.kind !== "after")
    return itemAdded(items.toSpliced(index, 1), item, moved);
  // Numbers count before the item is removed.
  const anchor = anchorOf(items, place.item, finder);
  if (!anchor.ok) return anchor;
  if (anchor.value === index) return ok(items.with(index, item));
  const at = anchor.value + (place.kind === "after" ? 1 : 0);
  return ok(items.toSpliced(index, 1).toSpliced(at > index ? at - 1 : at, 0, item));
}

function indexOf(
  items: readonly ListItem[],
  place: ItemPlace,
  finder: ItemFinder,
): Result<number, ItemProblem> {
  if (place.kind === "at")
    return place.number <= items.length + 1
      ? ok(place.number - 1)
      : err({
          kind: "no-place",
          message: `there is no position ${place.number}: the last one is ${items.length + 1}`,
        });
  const anchor = anchorOf(items, place.item, finder);
  if (!anchor.ok) return anchor;
  return ok(anchor.value + (place.kind === "after" ? 1 : 0));
}

function anchorOf(
  items: readonly ListItem[],
  reference: ItemReference,
  finder: ItemFinder,
): Result<number, ItemProblem> {
  const anchor = finder.find(items, reference);
  if (anchor.ok || anchor.error.kind !== "unknown") return anchor;
  return err({ kind: "no-place", message: anchor.error.message });
}

/** The first item whose name is already in use. Null: there is none. */
export function sameName(
  items: readonly ListItem[],
): { readonly name: string; readonly first: number; readonly second: number } | null {
  const seen = new Map<string, number>();
  for (const [index, { name }] of items.entries()) {
    if (name === undefined) continue;
    const first = seen.get(name);
    if (first !== undefined) return { name, first: first + 1, second: index + 1 };
    seen.set(name, index);
  }
  return null;
}
