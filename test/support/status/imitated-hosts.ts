/** Hosts that answer HAProxy's checks as a test says, and whose servers say the host's name. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { emptyHealthResponse } from "../../../src/api/status/probe-routes.ts";
import { parseRequestUrl } from "../../../src/base/request-url.ts";
import type { ClientAuthority } from "../identity/client-authority.ts";

export const endings: (() => unknown)[] = [];
export const endAll = () => Promise.all(endings.splice(0).map((end) => end()));
const ignore = () => undefined;

export async function listen(address: string, port: number, serve: (socket: Socket) => void) {
  const server = createServer((socket) => serve(socket.on("error", ignore))).listen(port, address);
  await once(server, "listening");
  endings.push(() => server.close());
  return { server, port: (server.address() as AddressInfo).port };
}

/**
 * Its server and its pooler say the host's name. Its API begins each handshake after `delayMs`, and waits for `answers`.
 * With `isHeldAnswerOld`, a held check for `/primary` gets the 200 of a time when the host was the primary.
 */
export async function startHost(
  name: string,
  authority: ClientAuthority,
  passes: readonly string[],
  at = { address: "127.0.0.1", apiAddress: "127.0.0.1", apiPort: 0, postgresPort: 0 },
) {
  const state = {
    passes,
    isHeldAnswerOld: false,
    isStale: false,
    delayMs: 0,
    checks: 0,
    /** The requests that its API has answered. A connection is told by its port. */
    requests: [] as { readonly path: string; readonly port: number | undefined }[],
    answers: Promise.resolve(),
  };
  const { cert, key } = await authority.issue({ subject: [{ CN: [name] }], usage: "serverAuth" });
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    tls: { cert, key },
    fetch: async (request, self) => {
      const port = self.requestIP(request)?.port;
      await state.answers;
      const { pathname, search, searchParams } = parseRequestUrl(request.url);
      state.requests.push({ path: pathname + search, port });
      if (state.isStale && searchParams.has("stale")) return new Response(null, { status: 503 });
      const isOld = state.isHeldAnswerOld && pathname === "/primary" && searchParams.has("hold_ms");
      return emptyHealthResponse(
        { isOk: isOld || state.passes.includes(pathname), reason: "" },
        searchParams,
      );
    },
  });
  endings.push(() => api.stop(true));
  const { server: apiServer, port: apiPort } = await listen(at.apiAddress, at.apiPort, (socket) => {
    state.checks += 1;
    const forward = () => socket.pipe(connect(api.port ?? 0, "127.0.0.1").on("error", ignore)).pipe(socket);
    setTimeout(forward, state.delayMs);
  });
  const { server, port } = await listen(at.address, at.postgresPort, (socket) => socket.write(name));
  return Object.assign(state, {
    name,
    server,
    apiServer,
    address: at.address,
    apiPort,
    postgresPort: port,
    poolerPort: port,
  });
}

/** @returns the session, and the host that it has reached; "" if it was refused. */
export async function open(
  port: number,
  localAddress = "127.0.0.1",
): Promise<{ socket: Socket; host: string }> {
  const socket = connect({ port, host: "127.0.0.1", localAddress }).on("error", ignore);
  endings.push(() => socket.destroy());
  const host = await new Promise<string>((resolve) =>
    socket.on("data", (data) => resolve(String(data))).on("close", () => resolve("")),
  );
  return { socket, host };
}

export const PRIMARY = ["/primary", "/leader", "/pooler"];
export const STANDBY = ["/replica", "/unconfirmed", "/pooler"];
