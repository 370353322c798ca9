/** Sends a spec file to a member, and adds the file's name and line to the message of a refusal. */
import type { SpecAppliedDocument } from "../../api/spec/spec-documents.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { type Client, checkedByServer, VALIDATION_DEADLINE_MS } from "../client/typed-client.ts";
import type { SpecFile } from "./read-spec.ts";
import { hasSites, type SiteSpec, specOfSite } from "./spec-of-site.ts";

interface SendOptions {
  readonly dryRun?: true | undefined;
  readonly declare?: true | undefined;
  readonly keepArchive?: true | undefined;
  readonly ifGeneration?: number | undefined;
  readonly reason?: string | undefined;
}

/**
 * Returns the part of the file that applies to the cluster to which the client is connected.
 * @throws {CliError}
 */
export async function specForConnectedCluster(
  ports: CliPorts,
  client: Client,
  file: SpecFile,
): Promise<SiteSpec> {
  const name = hasSites(file) ? (await client.get("/v1/cluster")).name : "";
  return specOfSite(file, await ports.loadSpecSchema(), name);
}

/**
 * Sends the spec with `PUT /v1/spec`.
 * @throws {CliError}
 */
export async function sendSpec(
  client: Client,
  spec: SiteSpec,
  options: SendOptions,
): Promise<SpecAppliedDocument> {
  const { dryRun, declare, keepArchive, ifGeneration, reason } = options;
  const { hasPasswords, fromFiles } = spec;
  try {
    return await client.put("/v1/spec", {
      query: { dryRun, declare, keepArchive, passwords: hasPasswords || undefined, fromFiles },
      body: checkedByServer(spec.sections),
      ifMatch: ifGeneration,
      reason,
      deadlineMs: VALIDATION_DEADLINE_MS,
    });
  } catch (error) {
    if (!(error instanceof CliError) || error.exitCode !== EXIT.refused) throw error;
    const { problem, hint } = error;
    if (problem === null || (problem.status !== 422 && problem.status !== 409)) throw error;
    const otherErrors = error.furtherErrors.map((text, at) => {
      const fieldError = problem.errors?.[at + 1];
      const isFieldError = fieldError !== undefined && text.startsWith(fieldError.field);
      return isFieldError ? `${spec.locationOf({ detail: text, errors: [fieldError] })}: ${text}` : text;
    });
    const remedy =
      hint?.startsWith("/openapi.json") === true ? "docs/reference/spec.md lists the fields." : hint;
    throw new CliError(
      EXIT.refused,
      `${spec.locationOf(problem)}: ${error.message}`,
      remedy,
      problem,
      otherErrors,
    );
  }
}
