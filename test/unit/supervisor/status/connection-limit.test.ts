import { afterEach, describe, expect, test } from "bun:test";
import { connect, type Socket } from "node:net";
import type { Log } from "../../../../src/base/log.ts";
import {
  ConnectionLimit,
  chooseConnectionsToClose,
} from "../../../../src/supervisor/status/connection-limit.ts";

const silent: Log = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };

describe("connections over the limit", () => {
  const left = (counts: Readonly<Record<string, number>>, most: number) => {
    let file = 0;
    const accepted = Object.entries(counts).flatMap(([client, count]) =>
      Array.from({ length: count }, () => ({ client, file: file++ })),
    );
    const ended = Map.groupBy(chooseConnectionsToClose(accepted, most), ({ client }) => client);
    return Object.entries(counts).map(([client, count]) => count - (ended.get(client)?.length ?? 0));
  };

  test.each([
    [{ a: 3, b: 7 }, 10, [3, 7]],
    [{ crowd: 900, balancer: 3 }, 100, [97, 3]],
    [{ crowd: 900, balancer: 3, other: 900 }, 101, [49, 3, 49]],
    [{ a: 1, b: 1, c: 1 }, 2, [0, 1, 1]],
  ])("of %j, at most %d are left, and whoever has few keeps them", (counts, most, expected) =>
    expect(left(counts, most)).toEqual(expected),
  );
});

describe("a port with a limit", () => {
  const ends: (() => unknown)[] = [];
  afterEach(() => {
    for (const end of ends.splice(0)) end();
  });

  const open = (port: number, localAddress: string) =>
    new Promise<Socket>((done) => {
      // A server is given a connection once something has arrived on it.
      const socket = connect({ host: "127.0.0.1", port, localAddress }, () => {
        socket.write("GET / HTTP/1.1\r\n");
        done(socket);
      });
      socket.on("error", () => undefined);
      ends.push(() => socket.destroy());
    });

  test("ends connections of the client that has the most", async () => {
    const server = Bun.serve({ port: 0, hostname: "127.0.0.1", fetch: () => new Response("here") });
    ends.push(() => server.stop(true));
    const port = server.port ?? 0;
    const others = await Promise.all([1, 2].map(() => open(port, "127.0.0.2")));
    const crowd = await Promise.all(Array.from({ length: 60 }, () => open(port, "127.0.0.1")));
    const limit = new ConnectionLimit({ ports: () => [port], log: silent, connectionsMax: 20 });
    ends.push(() => limit.stop());
    // A crowd goes on connecting. It also takes the low descriptors that something else in this process gives back, which hide it.
    for (let wait = 1; crowd.filter(({ closed }) => !closed).length > 18; wait++) {
      await Bun.sleep(5);
      if (wait % 50 === 0) crowd.push(await open(port, "127.0.0.1"));
    }
    expect(others.map(({ closed }) => closed)).toEqual([false, false]);
    expect(crowd.filter(({ closed }) => !closed)).toHaveLength(18);
  });
});
