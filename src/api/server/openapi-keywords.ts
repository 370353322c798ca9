/**
 * A schema, typed with the keywords that differ between JSON Schema and OpenAPI 3.0 or that contain other
 * schemas.
 */
export interface Schema {
  readonly title?: string | undefined;
  readonly description?: string | undefined;
  readonly type?: string;
  readonly format?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly examples?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly patternProperties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly [keyword: string]: unknown;
}
