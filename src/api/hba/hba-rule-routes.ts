import { defaultPosition } from "../../cluster/hba/hba-lint.ts";
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import { HbaRuleAdditionSchema, HbaRuleChangeSchema, HbaRuleShownSchema } from "./access-documents.ts";
import { accessItemRoutes } from "./access-item-routes.ts";
import { checkUnmaskedRule } from "./requested-rules.ts";
import { buildAccessSpec } from "./validate-rules.ts";

export const hbaRuleRoutes = accessItemRoutes({
  list: {
    noun: "rule",
    word: "rule",
    itemsOf: (state) => accessInForce(state).hba,
    accessWith: (state, rules) => buildAccessSpec(state, rules, state.spec.access?.identMaps ?? []),
    check: checkUnmaskedRule,
    defaultIndexFor: defaultPosition,
  },
  path: "rules",
  listKey: "rules",
  itemKey: "rule",
  example: "sales-app",
  schemas: { shown: HbaRuleShownSchema, addition: HbaRuleAdditionSchema, change: HbaRuleChangeSchema },
  texts: {
    show: ["Show a pg_hba.conf rule"],
    add: ["Add a rule to pg_hba.conf"],
    change: ["Change or move a pg_hba.conf rule"],
    remove: ["Remove a rule from pg_hba.conf"],
  },
});
