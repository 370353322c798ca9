/** A marker in every text of the spec's schema: a support bundle has only those that are listed here. */

import { expect, test } from "bun:test";
import type { TSchema } from "@sinclair/typebox";
import { describeChanges } from "../../../../src/api/spec/describe-versions.ts";
import { SpecBodySchema } from "../../../../src/api/spec/spec-body.ts";
import { parameterForBundle, specForBundle } from "../../../../src/cluster/monitoring/spec-for-bundle.ts";
import { documentWithoutSecrets } from "../../../../src/cluster/monitoring/without-secrets.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import { changesBetween } from "../../../../src/cluster/spec/spec-history.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { stateOf } from "../../api/fixture.ts";

/** Names, addresses, paths, schedules and public keys. `n` stands for a name that people choose. */
const SHOWN: Readonly<Record<string, string>> = {
  placement: "preferredZone",
  replication: "slots upstreams.n",
  backups: "timeZone publicKeys rehearsal.schedule rehearsal.checks.database",
  "backups.schedule": "full differential incremental",
  maintenance: "schedule timeZone",
  "access.hba": "name databases users address method members",
  "access.identMaps": "name map systemUser databaseUser",
  "declared.roles.n": "validUntil",
  "declared.databases.n": "owner template encoding locale schemas.n.owner logicalSlots.n.plugin",
  "declared.databases.n.extensions.n": "schema version",
  "declared.databases.n.publications.n": "schemas tables.n.n.columns",
  "declared.databases.n.subscriptions.n": "publications",
  "declared.databases.n.subscriptions.n.source": "hosts database user caFile",
  "identity.providers": "name issuer nameClaim scopes.claim",
};

/** A value for each place of the schema that takes a text, with nothing else in it. Fixed words are planted as they are. */
function planted(schema: TSchema, path: readonly string[]): readonly unknown[] {
  const within = (key: string, inner: TSchema) =>
    planted(inner, [...path, key]).map((value) => ({ [key]: value }));
  const choices: readonly TSchema[] | undefined = schema["anyOf"] ?? schema["allOf"];
  if (choices !== undefined) return choices.flatMap((each) => planted(each, path));
  switch (schema["type"]) {
    case "string":
      // Elysia takes a number as a text, too.
      if (schema["format"] === "integer" || schema["format"] === "numeric") return [];
      return [schema["const"] === undefined ? `<${path.join(".")}>` : `word ${schema["const"]}`];
    case "array":
      return planted(schema["items"], path).map((item) => [item]);
    case "object":
      return [
        // Rules are stored under another name than they are sent.
        ...Object.entries<TSchema>(schema["properties"] ?? {}).flatMap(([key, inner]) =>
          within(path[0] === "access" && key === "rules" ? "hba" : key, inner),
        ),
        ...Object.values<TSchema>(schema["patternProperties"] ?? {}).flatMap((inner) => within("n", inner)),
      ];
    case "integer":
    case "number":
    case "boolean":
    case "null":
      return [];
    default:
      throw new Error(`${path.join(".")} has a kind of schema in which no marker can be planted yet`);
  }
}

const specs = planted(SpecBodySchema, []) as readonly ClusterSpec[];
const markersIn = (value: unknown): readonly string[] =>
  [...new Set(JSON.stringify(value).match(/(?<=<)[\w.]+(?=>)/g))].sort();

test("spec.json has only the texts that are known to be harmless", () => {
  expect(markersIn(specs)).toEqual(
    expect.arrayContaining([
      "backups.rehearsal.checks.sql",
      "declared.databases.n.publications.n.tables.n.n.where",
      "postgres.parameters.members.n.n",
    ]),
  );
  const listed = Object.entries(SHOWN).flatMap(([path, fields]) =>
    fields.split(" ").map((field) => `${path}.${field}`),
  );
  expect(markersIn(specs.map(specForBundle))).toEqual(listed.sort());
});

test("spec.json has the fixed words, such as modes and privileges", () => {
  // `state` is stored as a switch.
  const worded = specs.filter((spec) => /(?<!"state":)"word /.test(JSON.stringify(spec)));
  expect(worded.length).toBeGreaterThan(50);
  expect(worded.map(specForBundle)).toEqual(worded);
});

test("spec-history.json has none of the texts, whether they came or went", () => {
  const changes = specs.flatMap((part) => {
    const spec = { ...SHORT_SPEC, ...part };
    return [...changesBetween(SHORT_SPEC, spec), ...changesBetween(spec, SHORT_SPEC)];
  });
  const described = describeChanges(stateOf(), changes, () => false);
  expect(markersIn(described)).toContain("backups.rehearsal.checks.sql");
  expect(markersIn(documentWithoutSecrets(described, []))).toEqual([]);
});

test("a field of a later release is masked, also below a known one", () => {
  const later = { future: "a", constructor: "b", placement: { preferredZone: { name: "c", weight: 2 } } };
  expect<unknown>(specForBundle({ ...SHORT_SPEC, ...later } as unknown as ClusterSpec)).toEqual({
    ...SHORT_SPEC,
    future: "***",
    constructor: "***",
    placement: { preferredZone: { name: "***", weight: 2 } },
  });
});

test.each([
  ["work_mem", "64MB", "64MB"],
  ["wal_level", "logical", "logical"],
  ["TimeZone", "Europe/Berlin", "Europe/Berlin"],
  ["archive_command", "", ""],
  ["archive_command", "push %p", "***"],
  ["of_a_later_major", "some text", "***"],
  ["app.pin", "4711", "***"],
])("the parameter %s = '%s' is shown as '%s'", (name, value, shown) => {
  expect(parameterForBundle(name, value)).toBe(shown);
});
