/**
 * Finds, adds, changes and moves single items of an ordered list, such as the `pg_hba.conf` rules. Items are
 * identified by name or by number.
 */

import { hashJson } from "../../base/json-hash.ts";
import { mostSimilarName } from "../../base/nearest.ts";
import { err, ok, type Result } from "../../base/result.ts";

export interface ListItem {
  /** A name that is unique in the list. An item without a name can be identified only by its number. */
  readonly name?: string;
}

/** An item's name, or its number in the current list, starting at 1. */
export type ItemReference = string | number;

/** The new position of an item. */
export type ItemPosition =
  /** The item gets this number, starting at 1. */
  | { readonly kind: "at"; readonly number: number }
  | { readonly kind: "before" | "after"; readonly item: ItemReference };

/** The reason why an item or a position was not found. */
export interface ItemProblem {
  /**
   * `unknown` means that there is no such item, and `no-place` that there is no such position. `overtaken`
   * means that the item with this number was changed or removed concurrently, or cannot be distinguished from
   * identical items.
   */
  readonly kind: "unknown" | "no-place" | "overtaken";
  readonly message: string;
}

/**
 * Resolves the item references of one request, which is retried if somebody else changes the list first. A
 * number is resolved only in the first attempt. Later attempts find the same item by its hash, even if it has
 * moved, so a number never refers to a different item.
 */
export class ItemFinder {
  readonly #noun: string;
  readonly #itemHashByNumber = new Map<number, string>();

  /** @param noun what error messages call an item. */
  constructor(noun: string) {
    this.#noun = noun;
  }

  /** Returns the index of the referenced item, starting at 0. */
  find(items: readonly ListItem[], reference: ItemReference): Result<number, ItemProblem> {
    return typeof reference === "string"
      ? this.#findByName(items, reference)
      : this.#findByNumber(items, reference);
  }

  #findByName(items: readonly ListItem[], name: string): Result<number, ItemProblem> {
    const index = items.findIndex((item) => item.name === name);
    if (index !== -1) return ok(index);
    const names = items.flatMap((item) => item.name ?? []);
    const nearestName = mostSimilarName(name, names);
    const suggestion = nearestName === null ? "" : `, but one is called '${nearestName}'`;
    return err({
      kind: "unknown",
      message: `no ${this.#noun} has the name '${name.slice(0, 40)}'${suggestion}`,
    });
  }

  #findByNumber(items: readonly ListItem[], number: number): Result<number, ItemProblem> {
    const resolvedHash = this.#itemHashByNumber.get(number);
    const itemAtNumber = items[number - 1];
    if (resolvedHash === undefined) {
      if (itemAtNumber === undefined) {
        const message = `there is no ${this.#noun} ${number}, only ${items.length}`;
        return err({ kind: "unknown", message });
      }
      this.#itemHashByNumber.set(number, hashJson(itemAtNumber));
      return ok(number - 1);
    }
    const matchingIndices = items.flatMap((item, index) => (hashJson(item) === resolvedHash ? [index] : []));
    const [firstIndex] = matchingIndices;
    if (firstIndex !== undefined && matchingIndices.length === 1) return ok(firstIndex);
    return err({
      kind: "overtaken",
      message: `${this.#noun} ${number} cannot be identified any more: somebody has changed or removed it meanwhile, or the list has several identical ones`,
    });
  }
}

/** Returns the list with `item` inserted at the given position. */
export function withItemAdded<Item extends ListItem>(
  items: readonly Item[],
  item: Item,
  { place, finder }: { readonly place: ItemPosition; readonly finder: ItemFinder },
): Result<readonly Item[], ItemProblem> {
  const index = insertionIndexOf(items, place, finder);
  return index.ok ? ok(items.toSpliced(index.value, 0, item)) : index;
}

/** Returns the list with the item at `index` replaced, and also moved if a position is given. */
export function withItemChanged<Item extends ListItem>(
  items: readonly Item[],
  { index, item }: { readonly index: number; readonly item: Item },
  move: { readonly place: ItemPosition; readonly finder: ItemFinder } | null,
): Result<readonly Item[], ItemProblem> {
  if (move === null) return ok(items.with(index, item));
  const { place, finder } = move;
  if (place.kind !== "before" && place.kind !== "after")
    return withItemAdded(items.toSpliced(index, 1), item, move);
  // The number after `before` or `after` refers to the list before the moved item is taken out.
  const anchor = anchorIndexOf(items, place.item, finder);
  if (!anchor.ok) return anchor;
  if (anchor.value === index) return ok(items.with(index, item));
  const targetIndex = anchor.value + (place.kind === "after" ? 1 : 0);
  return ok(
    items.toSpliced(index, 1).toSpliced(targetIndex > index ? targetIndex - 1 : targetIndex, 0, item),
  );
}

function insertionIndexOf(
  items: readonly ListItem[],
  position: ItemPosition,
  finder: ItemFinder,
): Result<number, ItemProblem> {
  if (position.kind === "at")
    return position.number <= items.length + 1
      ? ok(position.number - 1)
      : err({
          kind: "no-place",
          message: `there is no position ${position.number}: the last one is ${items.length + 1}`,
        });
  const anchor = anchorIndexOf(items, position.item, finder);
  if (!anchor.ok) return anchor;
  return ok(anchor.value + (position.kind === "after" ? 1 : 0));
}

function anchorIndexOf(
  items: readonly ListItem[],
  reference: ItemReference,
  finder: ItemFinder,
): Result<number, ItemProblem> {
  const anchor = finder.find(items, reference);
  if (anchor.ok || anchor.error.kind !== "unknown") return anchor;
  return err({ kind: "no-place", message: anchor.error.message });
}

/**
 * Returns the first name that two items share, with the numbers of both items, or null if all names are
 * unique.
 */
export function findDuplicateName(
  items: readonly ListItem[],
): { readonly name: string; readonly first: number; readonly second: number } | null {
  const indexByName = new Map<string, number>();
  for (const [index, { name }] of items.entries()) {
    if (name === undefined) continue;
    const first = indexByName.get(name);
    if (first !== undefined) return { name, first: first + 1, second: index + 1 };
    indexByName.set(name, index);
  }
  return null;
}
