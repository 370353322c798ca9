/** Routes for single rules of pg_hba.conf and single entries of pg_ident.conf. */
import type { TSchema } from "@sinclair/typebox";
import { Elysia, t } from "elysia";
import type { ListItem } from "../../cluster/hba/list-edit.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import type { ApiPorts } from "../http/ports.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { HbaSchema } from "./access-documents.ts";
import { dryRunQuery } from "./change-access.ts";
import { describeHba } from "./describe-hba.ts";
import { type AccessList, AccessListEditor, itemReference, type SaidPlace } from "./edit-access-list.ts";

const CHECKED =
  "Every PostgreSQL that answers reads the whole list before it changes, and `warnings` lists likely mistakes. Without If-Match the change is made again if somebody else was faster; a number keeps meaning the item that it stood for when the request came.";

type Text = readonly [summary: string, description?: string];

export interface AccessItems<Item extends ListItem> {
  readonly list: AccessList<Item>;
  /** The last part of the path, and the field in documents. */
  readonly path: "rules" | "ident-maps";
  readonly listKey: "rules" | "identMaps";
  readonly itemKey: "rule" | "identMap";
  /** A name for the examples. */
  readonly example: string;
  readonly schemas: Readonly<Record<"shown" | "addition" | "change", TSchema>>;
  readonly texts: Readonly<Record<"show" | "add" | "change" | "remove", Text>>;
}

export function accessItemRoutes<Item extends ListItem>(ports: ApiPorts, items: AccessItems<Item>) {
  const { list, schemas, texts } = items;
  const editor = new AccessListEditor(ports, list);
  const path = `/v1/access/hba/${items.path}`;
  const one = `${path}/:${list.noun}`;
  const params = t.Object({ [list.noun]: itemReference(list.noun, items.example) });
  const referenceIn = (given: Readonly<Record<string, unknown>>) => String(given[list.noun]);
  const changing = { query: dryRunQuery, headers: specChangeHeaders };
  const of = ([summary, description]: Text) =>
    describeRoute(
      "access",
      "connections",
      summary,
      description === undefined ? CHECKED : `${description} ${CHECKED}`,
    );

  return new Elysia({ normalize: false })
    .get(
      one,
      async ({ params: given, query, request, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        const hba = describeHba(snapshot, callerOf(request));
        set.headers["etag"] = etagOf(snapshot.state);
        const all: readonly unknown[] = hba[items.listKey];
        return {
          generation: hba.generation,
          [items.itemKey]: editor.shown(snapshot.state, all, referenceIn(given)),
        };
      },
      {
        params,
        query: consistencyQuery,
        response: { 200: schemas.shown },
        detail: describeRoute("viewer", "connections", ...texts.show),
      },
    )
    .post(
      path,
      ({ body, query, request, headers, set }) => {
        const { place, fields } = withoutPlace(body);
        return editor.add({ query, request, headers, set }, fields as Item, place);
      },
      {
        ...changing,
        body: schemas.addition,
        response: { 200: HbaSchema, 201: HbaSchema },
        detail: of(texts.add),
      },
    )
    .patch(
      one,
      ({ params: given, body, query, request, headers, set }) => {
        const { place, fields } = withoutPlace(body);
        return editor.change({ query, request, headers, set }, referenceIn(given), fields, place);
      },
      { ...changing, params, body: schemas.change, response: { 200: HbaSchema }, detail: of(texts.change) },
    )
    .delete(
      one,
      ({ params: given, query, request, headers, set }) =>
        editor.remove({ query, request, headers, set }, referenceIn(given)),
      { ...changing, params, response: { 200: HbaSchema }, detail: of(texts.remove) },
    );
}

function withoutPlace(body: unknown): { readonly place: SaidPlace; readonly fields: object } {
  const { at, before, after, ...fields } = body as SaidPlace;
  return { place: { at, before, after }, fields };
}
