/**
 * The schema of a spec file, for the programs that read such a file. It has the sections of `PUT /v1/spec`,
 * and the blocks `initialize` and `follow`, which determine how the cluster gets its first data.
 */
import { t } from "elysia";
import type { ProblemDocument } from "../http/problem.ts";
import { ApiProblem } from "../http/problem.ts";
import { NO_EXTRA_PROPERTIES, ONE_LINE } from "../http/schema.ts";
import { bodyCheck } from "../server/body-check.ts";
import { SourceSchema } from "../site/site-documents.ts";
import { InitializeRequestSchema } from "../status/cluster-documents.ts";
import { SpecBodySchema } from "./spec-body.ts";

const singleLineString = (description: string) =>
  t.String({ maxLength: 4096, pattern: ONE_LINE, description });
const fileReference = t.Object(
  { file: singleLineString("a path") },
  { ...NO_EXTRA_PROPERTIES, description: "{file: PATH}" },
);
const { hosts, slot } = SourceSchema.properties;
const { encoding, locale, walSegmentMb, primary, tune } = InitializeRequestSchema.properties;

const SiteSchema = t.Object(
  {
    ...SpecBodySchema.properties,
    initialize: t.Optional(t.Object({ encoding, locale, walSegmentMb, primary, tune }, NO_EXTRA_PROPERTIES)),
    follow: t.Optional(
      t.Union(
        [
          t.Object(
            {
              site: singleLineString("the other cluster's name"),
              hosts: { ...hosts, description: "the hosts of its API" },
              secret: fileReference,
            },
            NO_EXTRA_PROPERTIES,
          ),
          t.Object(
            { source: singleLineString("a connection string"), password: t.Optional(fileReference), slot },
            NO_EXTRA_PROPERTIES,
          ),
        ],
        { description: "either site, hosts and secret, or source, password and slot" },
      ),
    ),
  },
  NO_EXTRA_PROPERTIES,
);

/** The schema and the validator for the part of a spec file that applies to one site. */
export interface SpecFileValidator {
  /** The schema, as JSON Schema. */
  readonly schema: object;
  /** Returns the schema violations in a site's settings. The messages never quote a value. */
  schemaErrorsIn(site: object): NonNullable<ProblemDocument["errors"]>;
}

const checkSite = bodyCheck(SiteSchema);

export const SPEC_FILE_VALIDATOR: SpecFileValidator = {
  schema: SiteSchema,
  schemaErrorsIn(site) {
    try {
      checkSite(site);
      return [];
    } catch (error) {
      if (error instanceof ApiProblem) return error.parts.errors ?? [];
      throw error;
    }
  },
};
