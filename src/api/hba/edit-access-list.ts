/**
 * Adds and changes single `pg_hba.conf` rules and `pg_ident.conf` entries. After each change, the whole list
 * is validated.
 */
import { t } from "elysia";
import type { Result } from "../../base/result.ts";
import type { AccessSpec } from "../../cluster/hba/hba-rule.ts";
import {
  ItemFinder,
  type ItemPosition,
  type ItemProblem,
  type ItemReference,
  type ListItem,
  withItemAdded,
  withItemChanged,
} from "../../cluster/hba/list-edit.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { ApiProblem } from "../http/problem.ts";
import { invalidRulesProblem } from "./validate-rules.ts";

/** The operations on one of the two lists: the rules of `pg_hba.conf`, or the entries of `pg_ident.conf`. */
export interface AccessList<Item extends ListItem> {
  /** The word for an item in messages. */
  readonly noun: "rule" | "entry";
  /** The word for an item in error codes, and in the id by which a repeated request is recognized. */
  readonly word: "rule" | "ident-map";
  readonly itemsOf: (state: ClusterState) => readonly Item[];
  /**
   * Returns the spec's access section with this list replaced by `items`.
   * @throws {ApiProblem} 422 if the list is invalid.
   */
  readonly accessWith: (state: ClusterState, items: readonly Item[]) => AccessSpec;
  /** Validates an item and returns it in canonical form. The error is a sentence for the user. */
  readonly check: (item: Item) => Result<Item, string>;
  /** Returns the index for a new item whose request gives no position. */
  readonly defaultIndexFor: (items: readonly Item[], item: Item) => number;
}

export interface RequestedPosition {
  readonly at?: number | undefined;
  readonly before?: ItemReference | undefined;
  readonly after?: ItemReference | undefined;
}

/** Builds the schema of a path parameter that is an item's name or number. */
export function itemReference(noun: string, example: string) {
  return t.String({
    pattern: "^([a-z][a-z0-9_.-]{0,39}|[1-9][0-9]{0,4})$",
    description: `The name of the ${noun}, or its present number in the list`,
    examples: [example],
  });
}

/**
 * Edits a list for one request. If the request is retried, a number refers to the same item in every attempt.
 */
export class AccessListEditor<Item extends ListItem> {
  readonly #list: AccessList<Item>;
  readonly #finder: ItemFinder;

  constructor(list: AccessList<Item>) {
    this.#list = list;
    this.#finder = new ItemFinder(list.noun);
  }

  /**
   * Returns the index of the item with this name or number.
   * @throws {ApiProblem} 404 for an unknown item, 409 if the item was changed or removed concurrently.
   */
  indexOf(items: readonly Item[], reference: string): number {
    return this.#unwrap(this.#finder.find(items, referenceOf(reference)));
  }

  /** Returns the list with a new item. @throws {ApiProblem} 422 for an invalid item or position. */
  add(items: readonly Item[], { at, before, after, ...fields }: RequestedPosition): readonly Item[] {
    const requestedPosition = requestedPositionOf({ at, before, after });
    const newItem = this.#requireValid(fields as Item);
    const place = requestedPosition ?? { kind: "at", number: this.#list.defaultIndexFor(items, newItem) + 1 };
    return this.#unwrap(withItemAdded(items, newItem, { place, finder: this.#finder }));
  }

  /**
   * Returns the list with the sent fields of one item changed. Null removes a field, and a position moves the
   * item.
   * @throws {ApiProblem} the errors of `indexOf` and `add`.
   */
  change(
    items: readonly Item[],
    reference: string,
    { at, before, after, ...fields }: RequestedPosition,
  ): readonly Item[] {
    const place = requestedPositionOf({ at, before, after });
    const index = this.indexOf(items, reference);
    const mergedFields = Object.entries({ ...items[index], ...fields }).filter(([, value]) => value != null);
    const item = this.#requireValid(Object.fromEntries(mergedFields) as unknown as Item);
    return this.#unwrap(
      withItemChanged(items, { index, item }, place === null ? null : { place, finder: this.#finder }),
    );
  }

  #requireValid(item: Item): Item {
    const { word: codeName, check } = this.#list;
    const checked = check(item);
    if (checked.ok) return checked.value;
    throw invalidRulesProblem([{ field: codeName, message: checked.error }]);
  }

  /**
   * Returns the value of a result, or throws its problem.
   * @throws {ApiProblem} 404 for an unknown item, 422 for an invalid position, 409 if the item was changed or
   * removed concurrently.
   */
  #unwrap<T>(result: Result<T, ItemProblem>): T {
    if (result.ok) return result.value;
    const { kind, message } = result.error;
    if (kind === "no-place") throw invalidRulesProblem([{ field: "place", message }]);
    const isUnknown = kind === "unknown";
    const { word: codeName } = this.#list;
    throw new ApiProblem({
      status: isUnknown ? 404 : 409,
      code: isUnknown ? `${codeName}-unknown` : `stale-${codeName}`,
      detail: `${message[0]?.toUpperCase()}${message.slice(1)}. Nothing was changed.`,
      hint: "'guacamole hba show' lists them with their numbers and names.",
    });
  }
}

/**
 * Returns the requested position, or null if the request gives none.
 * @throws {ApiProblem} 422 for more than one position.
 */
function requestedPositionOf({ at, before, after }: RequestedPosition): ItemPosition | null {
  const positions: ItemPosition[] = [
    ...(at === undefined ? [] : [{ kind: "at", number: at } as const]),
    ...(before === undefined ? [] : [{ kind: "before", item: before } as const]),
    ...(after === undefined ? [] : [{ kind: "after", item: after } as const]),
  ];
  const [position, second] = positions;
  if (second !== undefined)
    throw invalidRulesProblem([
      { field: second.kind, message: `cannot be combined with '${position?.kind}'` },
    ]);
  return position ?? null;
}

function referenceOf(text: string): ItemReference {
  return /^[0-9]/.test(text) ? Number(text) : text;
}
