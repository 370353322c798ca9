/** Changes single rules and map entries. Each change passes the checks of the whole list. */
import { t } from "elysia";
import { defined } from "../../base/assert.ts";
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
import type { RequestedChange } from "../http/change-spec.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf } from "../http/route-context.ts";
import type { HbaDocument } from "./access-documents.ts";
import { changeAccess } from "./change-access.ts";
import { invalidRules } from "./validate-rules.ts";

/** The rules of pg_hba.conf, or the entries of pg_ident.conf. */
export interface AccessList<Item extends ListItem> {
  /** What messages call an item. */
  readonly noun: "rule" | "entry";
  /** The same in error codes, and in the id of a repeated request. */
  readonly word: string;
  readonly itemsOf: (state: ClusterState) => readonly Item[];
  /** The rules for connections with these items instead. @throws {ApiProblem} 422 */
  readonly accessWith: (state: ClusterState, items: readonly Item[]) => AccessSpec;
  /** Returns the item in canonical form. The error is a sentence. */
  readonly check: (item: Item) => Result<Item, string>;
  /** The index of a new item without a place. */
  readonly indexFor: (items: readonly Item[], item: Item) => number;
}

/** The parts of a request that every change needs. */
interface Asking {
  readonly request: Request;
  readonly query: { readonly dryRun?: "true" | "false" | undefined };
  readonly headers: RequestedChange["headers"];
  readonly set: { readonly headers: Record<string, string | number>; status?: number | string };
}

export interface SaidPlace {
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

export class AccessListEditor<Item extends ListItem> {
  readonly #ports: ApiPorts;
  readonly #list: AccessList<Item>;

  constructor(ports: ApiPorts, list: AccessList<Item>) {
    this.#ports = ports;
    this.#list = list;
  }

  /** Finds an item in its documents. @throws {ApiProblem} 404 */
  shown<Shown>(state: ClusterState, all: readonly Shown[], reference: string): Shown {
    const index = this.#found(this.#finder().find(this.#list.itemsOf(state), referenceOf(reference)));
    return defined(all[index], "all are shown");
  }

  /** @throws {ApiProblem} 422 for an invalid item or place, and as `changeAccess` does. */
  async add(asking: Asking, item: Item, said: SaidPlace): Promise<HbaDocument> {
    const saidPlace = placeOf(said);
    const finder = this.#finder();
    const hba = await this.#change(asking, "add", (items) => {
      const added = this.#checked(item);
      const place = saidPlace ?? { kind: "at", number: this.#list.indexFor(items, added) + 1 };
      return this.#found(itemAdded(items, added, { place, finder }));
    });
    asking.set.status = isDryRun(asking) ? 200 : 201;
    return hba;
  }

  /**
   * Changes the fields that are sent; null removes a field, and a place moves the item. @throws {ApiProblem} 404, 409
   * if the item is gone, and as `add` does.
   */
  change(asking: Asking, reference: string, change: object, said: SaidPlace): Promise<HbaDocument> {
    const place = placeOf(said);
    const finder = this.#finder();
    return this.#change(asking, reference, (items) => {
      const index = this.#found(finder.find(items, referenceOf(reference)));
      const merged = Object.entries({ ...items[index], ...change }).filter(([, value]) => value != null);
      const item = this.#checked(Object.fromEntries(merged) as unknown as Item);
      return this.#found(itemChanged(items, { index, item }, place === null ? null : { place, finder }));
    });
  }

  /** @throws {ApiProblem} as `change` does. */
  remove(asking: Asking, reference: string): Promise<HbaDocument> {
    const finder = this.#finder();
    return this.#change(asking, `delete ${reference}`, (items) =>
      items.toSpliced(this.#found(finder.find(items, referenceOf(reference))), 1),
    );
  }

  /** @param edit makes the new list from the present one, and may run several times. */
  async #change(
    asking: Asking,
    route: string,
    edit: (items: readonly Item[]) => readonly Item[],
  ): Promise<HbaDocument> {
    const { word, itemsOf, accessWith } = this.#list;
    const { request, headers, set } = asking;
    const asked = { caller: callerOf(request), headers, route: `hba-${word} ${route}` };
    const changed = await changeAccess(this.#ports, asked, isDryRun(asking), (state) =>
      accessWith(state, edit(itemsOf(state))),
    );
    set.headers["etag"] = changed.etag;
    return changed.hba;
  }

  #checked(item: Item): Item {
    const { word, check } = this.#list;
    const checked = check(item);
    if (checked.ok) return checked.value;
    throw invalidRules([{ field: word, message: checked.error }]);
  }

  #finder(): ItemFinder {
    return new ItemFinder(this.#list.noun);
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

function isDryRun({ query }: Asking): boolean {
  return query.dryRun === "true";
}

/** Null: the item keeps its place. @throws {ApiProblem} 422 for more than one place. */
function placeOf({ at, before, after }: SaidPlace): ItemPlace | null {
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
