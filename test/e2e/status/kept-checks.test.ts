/** The real HAProxy keeps the connections of failing checks where it can, and those hide no failure of a host. */
import { afterEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClientAuthority } from "../../support/identity/client-authority.ts";
import { HAPROXY, Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { endAll, endings, open, PRIMARY, STANDBY, startHost } from "../../support/status/imitated-hosts.ts";
import { untilTrue } from "../../support/until.ts";

const COUNTED_REQUESTS = 4;

function keepsConnections(): boolean {
  return HAPROXY !== undefined && Bun.spawnSync([HAPROXY, "-cc", "version_atleast(3.2)"]).success;
}

async function startHosts() {
  const authority = await ClientAuthority.create([{ CN: ["cluster"] }]);
  const primary = await startHost("m1", authority, PRIMARY);
  const standby = await startHost("m2", authority, STANDBY);
  const servers = [primary, standby, await startHost("m3", authority, [])];
  const directory = mkdtempSync(join(tmpdir(), "guacamole-haproxy-"));
  const haproxy = new Haproxy({ directory, servers, authority: authority.pem });
  endings.push(
    () => haproxy.remove(),
    () => rmSync(directory, { recursive: true }),
  );
  await untilTrue("HAProxy knows the roles", () =>
    ["primary/m2", "primary/m3", "read/m1", "read/m3"].every((each) =>
      haproxy.said.includes(`${each} is DOWN`),
    ),
  );
  return { primary, standby, haproxy };
}

/** Returns the number of connections over which the next requests that begin with `path` arrive. */
async function connectionsOf({ requests }: Awaited<ReturnType<typeof startHost>>, path: string) {
  const from = requests.length;
  const matching = () => requests.slice(from).filter((each) => each.path.startsWith(path));
  await untilTrue(`${path} is asked`, () => matching().length >= COUNTED_REQUESTS);
  return new Set(
    matching()
      .slice(0, COUNTED_REQUESTS)
      .map(({ port }) => port),
  ).size;
}

describe.skipIf(whyNoHaproxy !== null)(`kept connections (${whyNoHaproxy ?? "real HAProxy"})`, () => {
  afterEach(endAll);

  test.skipIf(!keepsConnections())(
    "failing checks share a connection, as do both requests for /primary",
    async () => {
      const { primary, standby } = await startHosts();
      const counts = await Promise.all([
        connectionsOf(primary, "/primary"),
        ...["/primary", "/leader"].map((path) => connectionsOf(standby, path)),
        ...["/unconfirmed", "/replica?stale", "/replica?close"].map((path) => connectionsOf(primary, path)),
      ]);
      expect(Math.max(...counts)).toBeLessThan(COUNTED_REQUESTS);
    },
  );

  test("a host that accepts no new connections loses its sessions, although its open connections work", async () => {
    const { primary, standby, haproxy } = await startHosts();
    const sessions = [await open(haproxy.writePort), await open(haproxy.readPort)];
    expect(sessions.map(({ host }) => host)).toEqual(["m1", "m2"]);
    for (const { apiServer } of [primary, standby]) apiServer.close();
    await untilTrue("the sessions end", () => sessions.every(({ socket }) => socket.destroyed));
    await untilTrue("no check passes", () =>
      ["primary/m1", "unconfirmed/m2", "survivors/m2"].every((each) =>
        haproxy.said.includes(`${each} is DOWN`),
      ),
    );
  });
});
