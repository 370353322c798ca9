/**
 * Builds the routes that show, add, change and remove a single `pg_hba.conf` rule or `pg_ident.conf` entry.
 */
import type { TSchema, TString } from "@sinclair/typebox";
import type { ListItem } from "../../cluster/hba/list-edit.ts";
import { type Call, type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { HbaSchema } from "./access-documents.ts";
import { ACCESS_ENDPOINT_DEFAULTS, changeAccess, type TestRules } from "./change-access.ts";
import { describeHba } from "./describe-hba.ts";
import {
  type AccessList,
  AccessListEditor,
  itemReference,
  type RequestedPosition,
} from "./edit-access-list.ts";

const VALIDATION_DESCRIPTION =
  "Every reachable PostgreSQL validates the whole list first, and `warnings` lists likely mistakes. Without If-Match, the change is retried after a concurrent change, and a number still means the entry that had it when the request arrived.";

type RouteText = readonly [summary: string, description?: string];

type Schemas = Readonly<Record<"shown" | "addition" | "change", TSchema>>;

interface ItemRouteOptions<
  Item extends ListItem,
  Path extends string,
  Noun extends string,
  S extends Schemas,
> {
  readonly list: AccessList<Item> & { readonly noun: Noun };
  /** The path segment of the list, below `/v1/access/hba/`. */
  readonly path: Path;
  readonly listKey: "rules" | "identMaps";
  readonly itemKey: "rule" | "identMap";
  /** An item name to use in the examples of the API reference. */
  readonly example: string;
  readonly schemas: S;
  readonly texts: Readonly<Record<"show" | "add" | "change" | "remove", RouteText>>;
}

export function accessItemRoutes<
  Item extends ListItem,
  Path extends string,
  Noun extends string,
  S extends Schemas,
>(options: ItemRouteOptions<Item, Path, Noun, S>) {
  const { list, texts } = options;
  const schemas: { readonly [Name in keyof Schemas]: S[Name] } = options.schemas;
  const path = `/v1/access/hba/${options.path}` as const;
  const noun: Noun = list.noun;
  const params = { [noun]: itemReference(noun, options.example) } as Record<Noun, TString>;
  const referenceIn = (call: { readonly params: object }) => String(Reflect.get(call.params, noun));
  type Edit = (
    editor: AccessListEditor<Item>,
    currentItems: readonly Item[],
    call: ClusterCall,
  ) => readonly Item[];
  const editEndpoint = ([summary, description]: RouteText, edit: Edit) => ({
    ...ACCESS_ENDPOINT_DEFAULTS,
    scope: "access" as const,
    group: "connections" as const,
    summary,
    description:
      description === undefined ? VALIDATION_DESCRIPTION : `${description} ${VALIDATION_DESCRIPTION}`,
    memory: (call: Call) => ({
      tryRules: ACCESS_ENDPOINT_DEFAULTS.memory(call),
      editor: new AccessListEditor(list),
    }),
    change(
      call: ClusterCall,
      { tryRules: testRules, editor }: { tryRules: TestRules; editor: AccessListEditor<Item> },
    ) {
      const editedItems = edit(editor, list.itemsOf(call.state), call);
      return changeAccess(call, testRules, list.accessWith(call.state, editedItems));
    },
  });
  return [
    read(`GET ${path}/:${noun}`, {
      scope: "viewer",
      group: "connections",
      summary: texts.show[0],
      params,
      answers: { 200: schemas.shown },
      show(call) {
        const index = new AccessListEditor(list).indexOf(list.itemsOf(call.state), referenceIn(call));
        const hba = describeHba(call.snapshot, call.caller);
        return { generation: hba.generation, [options.itemKey]: hba[options.listKey][index] };
      },
    }),
    specChange(`POST ${path}`, {
      ...editEndpoint(texts.add, (editor, currentItems, { body }) =>
        editor.add(currentItems, body as RequestedPosition),
      ),
      body: schemas.addition,
      answers: { 200: HbaSchema, 201: HbaSchema },
      repeatAs: `hba-${list.word} add`,
      show(call, result) {
        if (call.query.dryRun !== "true") call.reply.status = 201;
        return ACCESS_ENDPOINT_DEFAULTS.show(call, result);
      },
    }),
    specChange(`PATCH ${path}/:${noun}`, {
      ...editEndpoint(texts.change, (editor, currentItems, call) =>
        editor.change(currentItems, referenceIn(call), call.body as RequestedPosition),
      ),
      params,
      body: schemas.change,
      repeatAs: (call) => `hba-${list.word} ${referenceIn(call)}`,
    }),
    specChange(`DELETE ${path}/:${noun}`, {
      ...editEndpoint(texts.remove, (editor, currentItems, call) =>
        currentItems.toSpliced(editor.indexOf(currentItems, referenceIn(call)), 1),
      ),
      params,
      repeatAs: (call) => `hba-${list.word} delete ${referenceIn(call)}`,
    }),
  ];
}
