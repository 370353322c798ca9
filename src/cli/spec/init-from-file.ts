/**
 * Implements `guacamole init --file`. The spec is applied before the data is created, so that PostgreSQL has
 * the settings at its first start.
 */
import type { SpecAppliedDocument } from "../../api/spec/spec-documents.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { type Client, checkedByServer } from "../client/typed-client.ts";
import { SURVEY_DEADLINE_MS } from "../site/read-source.ts";
import type { SpecFile } from "./read-spec.ts";
import { sendSpec, specForConnectedCluster } from "./send-spec.ts";
import type { SiteSpec } from "./spec-of-site.ts";

/**
 * The options for sending a cluster's first spec. `declare` accepts parameters that no library defines as
 * custom settings, as is done for `[cluster] spec-file` too. The file may be a full export, which contains
 * the custom parameters of its cluster.
 */
const FIRST_SPEC_OPTIONS = { declare: true } as const;

/**
 * Applies the file's settings, and then initializes the cluster's data or starts to replicate it from a
 * source.
 * @param commandLineOptions the options of the command line, which override the file's `initialize` block.
 * @throws {CliError}
 */
export async function initFromFile(
  ports: CliPorts,
  client: Client,
  file: SpecFile,
  commandLineOptions: SiteSpec["initialize"],
): Promise<SpecAppliedDocument> {
  const spec = await specForConnectedCluster(ports, client, file);
  const { follow } = spec;
  if (follow?.kind === "site")
    throw new CliError(
      EXIT.refused,
      `${file.name} makes this a standby cluster of ${follow.site}, so it cannot be initialized with its own data. Nothing was changed.`,
      "Name the file in [cluster] spec-file on both sites. Or run 'guacamole apply -f FILE' here, and 'guacamole site link' on the primary site.",
    );
  const source = await follow?.readSource();
  // An initialized cluster keeps its settings: the spec is not sent, and the member refuses the request
  // below.
  const applied = (await client.get("/v1/cluster")).isInitialized
    ? null
    : await sendBeforeInitialization(client, spec);
  const options = { ...spec.initialize, ...commandLineOptions };
  const operation =
    source === undefined
      ? await client.post("/v1/cluster/initialize", { body: checkedByServer(options) })
      : await client.post("/v1/site/source", {
          body: { source, head: options.primary },
          deadlineMs: SURVEY_DEADLINE_MS,
        });
  await followOperation(ports, client, operation);
  return applied ?? sendSpec(client, spec, FIRST_SPEC_OPTIONS);
}

/** Sends the spec before the cluster has data. */
async function sendBeforeInitialization(client: Client, spec: SiteSpec): Promise<SpecAppliedDocument> {
  if (Object.keys(spec.sections).length === 0) {
    const { generation } = await client.get("/v1/spec");
    return { generation, isDryRun: false, changes: [], notices: [], tried: [] };
  }
  return sendSpec(client, spec, FIRST_SPEC_OPTIONS);
}
