/** Waits until the primary has created the role of a break-glass access, for the commands that open the access. */
import type { BreakGlassDocument } from "../../api/roles/break-glass-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { waitUntil } from "../client/wait.ts";

export const PATH = "/v1/access/break-glass";

/** How long a command waits for the role. The primary usually creates it within a second or two. */
const LOGIN_WAIT_MS_MAX = 15_000;

export interface LoginProgress {
  readonly grant: BreakGlassDocument;
  /** The cluster's status, with the addresses for the `psql` command. Null if it could not be read. */
  readonly cluster: ClusterDocument | null;
  /** Whether the primary has created the role, and admits it. No login is tried. */
  readonly isOpen: boolean;
  /** Set if the role is missing, or no member could say. The command throws it after printing its result. */
  readonly failure?: CliError;
}

/**
 * Waits for the role, unless the access still needs approvals or `shouldWait` is false.
 * An access that is late stays, because it may still open, and its approvals would be lost.
 * @throws {CliError} if the access ends meanwhile.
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
    const message = `It is unknown whether the role was created: ${error.message}`;
    const failure = new CliError(
      EXIT.unknown,
      message,
      "'guacamole break-glass list' shows where it is open.",
    );
    return isLoginExpected ? { ...progress, failure } : progress;
  }
  if (!isLoginExpected || progress.isOpen) return progress;
  const { ended } = progress.grant;
  if (ended !== null)
    throw new CliError(EXIT.failed, `The access has ended before its login worked: ${ended.why}.`);
  return { ...progress, failure: notOpenError(progress) };
}

export function onPrimary({ members }: BreakGlassDocument, cluster: ClusterDocument | null) {
  return members.find(({ name }) => name === cluster?.reign?.primary);
}

function notOpenError({ grant, cluster }: LoginProgress): CliError {
  const primary = onPrimary(grant, cluster);
  const cause =
    primary === undefined
      ? "The login does not work yet, because there is no primary"
      : `The login does not work yet on the primary ${primary.name}: ${primary.problem ?? "it has not created the role"}`;
  const remedy =
    cluster?.warnings.find(({ code }) => code === "superuser-locked-out")?.hint ??
    "On a member's host, 'guacamole break-glass local --reason TEXT' needs no primary.";
  return new CliError(
    EXIT.failed,
    `${cause}.`,
    `The access stays, and can still open: 'guacamole break-glass list' shows when, and 'guacamole break-glass revoke ${grant.id}' ends it. ${remedy}`,
  );
}
