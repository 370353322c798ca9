/** Whether a cluster that is taken for lost still answers. Two clusters would write to one archive. */
import { certificateFingerprint } from "../api/http/credential.ts";
import type { ClusterState } from "../cluster/state.ts";
import { parseHostPort } from "../config/host-port.ts";
import { http } from "../system/http.ts";

const DEADLINE_MS = 5_000;

/** One clause for each address of the state's members at which the cluster may live. Nothing secret is sent. */
export async function signsOfLife(
  state: ClusterState,
  ignored: readonly string[],
): Promise<readonly string[]> {
  const signs = await Promise.all(
    state.members.map(async ({ name, kind, apiAddress, postgresAddress }) => {
      if (!ignored.includes(apiAddress) && (await isMemberAt(apiAddress, state)))
        return `a member of '${state.name}' answers at ${apiAddress}`;
      // PostgreSQL outlives guacamole.
      if (kind === "data" && !ignored.includes(postgresAddress) && (await listensAt(postgresAddress)))
        return `something listens at ${postgresAddress}, where the PostgreSQL of ${name} was`;
      return null;
    }),
  );
  return signs.filter((sign) => sign !== null);
}

/** A new host at an old address belongs to no cluster. The name counts too, since the CA may have been replaced after the backup. */
async function isMemberAt(address: string, { name, authority }: ClusterState): Promise<boolean> {
  const answer = await http({
    url: `https://${address}/v1/ca`,
    route: "direct",
    deadlineMs: DEADLINE_MS,
    tls: { rejectUnauthorized: false },
    reads: "first-chunk",
  });
  if (!answer.ok) return false;
  const { headers } = answer.value;
  return (
    headers.get("x-guacamole-cluster") === encodeURIComponent(name) ||
    headers.get("x-guacamole-fingerprint") === certificateFingerprint(authority.certificatePem)
  );
}

function listensAt(address: string): Promise<boolean> {
  const place = parseHostPort(address);
  if (place === null) return Promise.resolve(false);
  const { promise, resolve } = Promise.withResolvers<boolean>();
  AbortSignal.timeout(DEADLINE_MS).addEventListener("abort", () => resolve(false));
  Bun.connect({ hostname: place.host, port: place.port, socket: { data: () => undefined } }).then(
    (socket) => {
      socket.end();
      resolve(true);
    },
    () => resolve(false),
  );
  return promise;
}
