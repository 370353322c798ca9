/** Waits until the login of a break-glass access works, for the commands that open the access. */
import type { BreakGlassDocument } from "../../api/roles/break-glass-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { waitUntil } from "../client/wait.ts";

export const PATH = "/v1/access/break-glass";

/** How long a command waits for the login. The members usually enable it within a second or two. */
const LOGIN_WAIT_MS_MAX = 15_000;

export interface LoginProgress {
  readonly grant: BreakGlassDocument;
  /** The cluster's status, with the addresses for the `psql` command. Null if it could not be read. */
  readonly cluster: ClusterDocument | null;
  /** Whether the login works on the primary. */
  readonly isOpen: boolean;
  /** Set if no member could say whether the login works. The command throws it after printing its result. */
  readonly doubt?: CliError;
}

/**
 * Waits for the login, unless the access still needs approvals or `shouldWait` is false.
 * @throws {CliError} if the login does not work in time. The access is revoked, so that it cannot open later.
 */
export async function awaitLogin(
  ports: CliPorts,
  client: Client,
  granted: BreakGlassDocument,
  shouldWait: boolean,
): Promise<LoginProgress> {
  const isLoginExpected = shouldWait && granted.state === "open";
  let progress: LoginProgress = { grant: granted, cluster: null, isOpen: false };
  const read = async () => {
    const grant = (await client.get(PATH)).find(({ id }) => id === granted.id) ?? granted;
    const cluster = await client.get("/v1/cluster");
    const isOpen = grant.state === "open" && onPrimary(grant, cluster)?.state === "open";
    progress = { grant, cluster, isOpen };
  };
  const isFinal = () => !isLoginExpected || progress.isOpen || progress.grant.state === "ended";
  try {
    await waitUntil(ports, LOGIN_WAIT_MS_MAX, read, isFinal);
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const message = `It is unknown whether the login works: ${error.message}`;
    const doubt = new CliError(EXIT.unknown, message, "'guacamole break-glass list' shows where it does.");
    return isLoginExpected ? { ...progress, doubt } : progress;
  }
  if (isLoginExpected && !progress.isOpen) throw await revokeUnusable(client, progress);
  return progress;
}

function onPrimary({ members }: BreakGlassDocument, cluster: ClusterDocument | null) {
  return members.find(({ name }) => name === cluster?.reign?.primary);
}

/** Revokes an access whose login does not work. @returns the error with which the command ends. */
async function revokeUnusable(client: Client, { grant, cluster }: LoginProgress): Promise<CliError> {
  if (grant.ended !== null)
    return new CliError(EXIT.failed, `The access has ended before its login worked: ${grant.ended.why}.`);
  const primary = onPrimary(grant, cluster);
  const cause =
    primary === undefined
      ? "The login does not work, because there is no primary"
      : `The login does not work on the primary ${primary.name}: ${primary.problem ?? "it has not created the role"}`;
  try {
    await client.delete(`${PATH}/:id`, { params: { id: grant.id } });
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    return new CliError(
      EXIT.failed,
      `${cause}. Revoking the access has failed too: ${error.message}`,
      `Run 'guacamole break-glass revoke ${grant.id}'.`,
    );
  }
  return new CliError(
    EXIT.failed,
    `${cause}. The access was revoked.`,
    cluster?.warnings.find(({ code }) => code === "superuser-locked-out")?.hint ??
      "Fix what 'guacamole status' shows, and request access again. On a member's host, 'guacamole break-glass local --reason TEXT' needs no primary.",
  );
}
