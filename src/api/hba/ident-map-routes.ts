import { accessInForce } from "../../cluster/hba/hba-own.ts";
import { checkIdentMap } from "../../cluster/hba/hba-rule.ts";
import { IdentMapAdditionSchema, IdentMapChangeSchema, IdentMapShownSchema } from "./access-documents.ts";
import { accessItemRoutes } from "./access-item-routes.ts";
import { buildAccessSpec } from "./validate-rules.ts";

export const identMapRoutes = accessItemRoutes({
  list: {
    noun: "entry",
    word: "ident-map",
    itemsOf: ({ spec }) => spec.access?.identMaps ?? [],
    accessWith: (state, entries) => buildAccessSpec(state, accessInForce(state).hba, entries),
    check: checkIdentMap,
    defaultIndexFor: (entries) => entries.length,
  },
  path: "ident-maps",
  listKey: "identMaps",
  itemKey: "identMap",
  example: "staff",
  schemas: { shown: IdentMapShownSchema, addition: IdentMapAdditionSchema, change: IdentMapChangeSchema },
  texts: {
    show: ["Show an entry of pg_ident.conf"],
    add: ["Add an entry to pg_ident.conf", "It applies to connections whose rule has the option `map`."],
    change: ["Change an entry of pg_ident.conf, or move it"],
    remove: ["Remove an entry from pg_ident.conf"],
  },
});
