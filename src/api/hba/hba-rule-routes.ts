import { defaultPosition } from "../../cluster/hba/hba-lint.ts";
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import { checkRule } from "../../cluster/hba/hba-rule.ts";
import { HbaRuleAdditionSchema, HbaRuleChangeSchema, HbaRuleShownSchema } from "./access-documents.ts";
import { accessItemRoutes } from "./access-item-routes.ts";
import { unmaskedRules } from "./unmasked-rules.ts";
import { buildAccessSpec } from "./validate-rules.ts";

export const hbaRuleRoutes = accessItemRoutes({
  list: {
    noun: "rule",
    word: "rule",
    itemsOf: (state) => accessInForce(state).hba,
    accessWith: (state, rules) =>
      buildAccessSpec(
        state,
        unmaskedRules(rules, accessInForce(state).hba, "rules"),
        state.spec.access?.identMaps ?? [],
      ),
    check: checkRule,
    defaultIndexFor: defaultPosition,
  },
  path: "rules",
  listKey: "rules",
  itemKey: "rule",
  example: "sales-app",
  schemas: { shown: HbaRuleShownSchema, addition: HbaRuleAdditionSchema, change: HbaRuleChangeSchema },
  texts: {
    show: ["Show a pg_hba.conf rule"],
    add: [
      "Add a rule to pg_hba.conf",
      "A name that another rule has gets 422 `invalid-request`, not 409. To keep a rule as you want it, give it a name, `PATCH` it by that name, and add it if that answers 404. `GET /v1/access/hba` shows on which members it is in force.",
    ],
    change: ["Change or move a pg_hba.conf rule"],
    remove: ["Remove a rule from pg_hba.conf"],
  },
});
