/** The router applies defaults only to a body that has real ones, because that is slow for a large body. */
import { expect, test } from "bun:test";
import { getSchemaValidator, type TSchema, t } from "elysia";
import { withoutPlaceholderDefaults } from "../../../../src/api/server/router.ts";
import { SpecBodySchema } from "../../../../src/api/spec/spec-body.ts";

const hasDefault = (schema: TSchema) => Reflect.get(getSchemaValidator(schema), "hasDefault");

test("a spec has no defaults to apply", () => {
  expect(hasDefault(withoutPlaceholderDefaults(SpecBodySchema))).toBe(false);
});

test("a real default stays, also if it is 0, and an integer may still come as text", () => {
  const schema = withoutPlaceholderDefaults(t.Object({ count: t.Integer({ default: 0 }) }));
  expect(hasDefault(schema)).toBe(true);
  expect(getSchemaValidator(schema).Decode({ count: "5" })).toEqual({ count: 5 });
});
