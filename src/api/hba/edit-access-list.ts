/** Changes single rules and map entries. Each change passes the checks of the whole list. */
import { t } from "elysia";
import type { Result } from "../../base/result.ts";
import type { AccessSpec } from "../../cluster/hba/hba-rule.ts";
import {
  ItemFinder,
  type ItemPlace,
  type ItemProblem,
  type ItemReference,
  itemAdded,
  itemChanged,
  type ListItem,
} from "../../cluster/hba/list-edit.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { ApiProblem } from "../http/problem.ts";
import { invalidRules } from "./validate-rules.ts";

/** The rules of pg_hba.conf, or the entries of pg_ident.conf. */
export interface AccessList<Item extends ListItem> {
  /** What messages call an item. */
  readonly noun: "rule" | "entry";
  /** The same in error codes, and in the id of a repeated request. */
  readonly word: "rule" | "ident-map";
  readonly itemsOf: (state: ClusterState) => readonly Item[];
  /** The rules for connections with these items instead. @throws {ApiProblem} 422 */
  readonly accessWith: (state: ClusterState, items: readonly Item[]) => AccessSpec;
  /** Returns the item in canonical form. The error is a sentence. */
  readonly check: (item: Item) => Result<Item, string>;
  /** The index of a new item without a place. */
  readonly indexFor: (items: readonly Item[], item: Item) => number;
}

export interface RequestedPlace {
  readonly at?: number | undefined;
  readonly before?: ItemReference | undefined;
  readonly after?: ItemReference | undefined;
}

/** A name or a number in a path. */
export function itemReference(noun: string, example: string) {
  return t.String({
    pattern: "^([a-z][a-z0-9_.-]{0,39}|[1-9][0-9]{0,4})$",
    description: `The name of the ${noun}, or its present number in the list`,
    examples: [example],
  });
}

/** Edits a list for one request. A number keeps meaning the same item in each of its attempts. */
export class AccessListEditor<Item extends ListItem> {
  readonly #list: AccessList<Item>;
  readonly #finder: ItemFinder;

  constructor(list: AccessList<Item>) {
    this.#list = list;
    this.#finder = new ItemFinder(list.noun);
  }

  /** @throws {ApiProblem} 404, or 409 if the item is gone. */
  indexOf(items: readonly Item[], reference: string): number {
    return this.#found(this.#finder.find(items, referenceOf(reference)));
  }

  /** @throws {ApiProblem} 422 for an invalid item or place. */
  add(items: readonly Item[], { at, before, after, ...fields }: RequestedPlace): readonly Item[] {
    const requested = placeOf({ at, before, after });
    const added = this.#checked(fields as Item);
    const place = requested ?? { kind: "at", number: this.#list.indexFor(items, added) + 1 };
    return this.#found(itemAdded(items, added, { place, finder: this.#finder }));
  }

  /**
   * Changes the fields that are sent; null removes a field, and a place moves the item. @throws {ApiProblem} as
   * `indexOf` and `add` do.
   */
  change(
    items: readonly Item[],
    reference: string,
    { at, before, after, ...fields }: RequestedPlace,
  ): readonly Item[] {
    const place = placeOf({ at, before, after });
    const index = this.indexOf(items, reference);
    const merged = Object.entries({ ...items[index], ...fields }).filter(([, value]) => value != null);
    const item = this.#checked(Object.fromEntries(merged) as unknown as Item);
    return this.#found(
      itemChanged(items, { index, item }, place === null ? null : { place, finder: this.#finder }),
    );
  }

  #checked(item: Item): Item {
    const { word, check } = this.#list;
    const checked = check(item);
    if (checked.ok) return checked.value;
    throw invalidRules([{ field: word, message: checked.error }]);
  }

  /** @throws {ApiProblem} 404 for an unknown item, 422 for an invalid place, 409 if the item is gone. */
  #found<T>(result: Result<T, ItemProblem>): T {
    if (result.ok) return result.value;
    const { kind, message } = result.error;
    if (kind === "no-place") throw invalidRules([{ field: "place", message }]);
    const isUnknown = kind === "unknown";
    const { word } = this.#list;
    throw new ApiProblem({
      status: isUnknown ? 404 : 409,
      code: isUnknown ? `${word}-unknown` : `stale-${word}`,
      detail: `${message[0]?.toUpperCase()}${message.slice(1)}. Nothing was changed.`,
      hint: "'guacamole hba show' lists them with their numbers and names.",
    });
  }
}

/** Null: the item keeps its place. @throws {ApiProblem} 422 for more than one place. */
function placeOf({ at, before, after }: RequestedPlace): ItemPlace | null {
  const places: ItemPlace[] = [
    ...(at === undefined ? [] : [{ kind: "at", number: at } as const]),
    ...(before === undefined ? [] : [{ kind: "before", item: before } as const]),
    ...(after === undefined ? [] : [{ kind: "after", item: after } as const]),
  ];
  const [place, second] = places;
  if (second !== undefined)
    throw invalidRules([{ field: second.kind, message: `cannot be combined with '${place?.kind}'` }]);
  return place ?? null;
}

function referenceOf(text: string): ItemReference {
  return /^[0-9]/.test(text) ? Number(text) : text;
}
