/** Describes declared roles and databases in the form of a request, with masked secrets. */
import { mapValues } from "../../base/records.ts";
import type { DatabaseSpec, RoleSettings, RoleSpec } from "../../cluster/roles/declared.ts";
import { type HidingRule, MASK, maskedSetting } from "../../cluster/spec/secrets.ts";
import type { DatabaseRequest } from "./database-documents.ts";
import type { RoleRequest } from "./role-documents.ts";

export function describeRoleSpec(
  { since: _, isTrusted: __, isAbsent, isOnce, ...fields }: RoleSpec,
  hides: HidingRule,
): RoleRequest {
  const { password, memberOf, settings, databaseSettings, rotation, logins: ___, ...rest } = fields;
  const databases = mapValues(databaseSettings ?? {}, (each) => maskedValues(each, hides));
  return {
    ...(isAbsent === true ? { state: "absent" as const } : {}),
    ...rest,
    ...(password === undefined ? {} : { password: password === null ? null : MASK }),
    ...(memberOf === undefined ? {} : { memberOf: { ...memberOf } }),
    ...(rotation === undefined ? {} : { rotation: { ...rotation } }),
    ...(settings === undefined ? {} : { settings: maskedValues(settings, hides) }),
    ...(databaseSettings === undefined ? {} : { databaseSettings: databases }),
  };
}

export function describeDatabaseSpec(
  { since: _, isTrusted: __, isAbsent, impliedConnect: ___, ...fields }: DatabaseSpec,
  hides: HidingRule,
): DatabaseRequest {
  const { settings, subscriptions, ...rest } = fields;
  const maskedSubscriptions = Object.entries(subscriptions ?? {}).map(([name, each]) => [
    name,
    each?.password === undefined ? structuredClone(each) : { ...structuredClone(each), password: MASK },
  ]);
  return {
    ...(isAbsent === true ? { state: "absent" as const } : {}),
    // The fields are copied, because the cluster state must not be modified.
    ...(structuredClone(rest) as DatabaseRequest),
    ...(subscriptions === undefined ? {} : { subscriptions: Object.fromEntries(maskedSubscriptions) }),
    ...(settings === undefined ? {} : { settings: maskedValues(settings, hides) }),
  };
}

function maskedValues(values: RoleSettings, hides: HidingRule): RoleSettings {
  return mapValues(values, (value, name) => value && maskedSetting(name, value, hides));
}
