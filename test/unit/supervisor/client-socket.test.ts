import { expect, test } from "bun:test";
import { connect, createServer } from "node:net";
import { clientSocketOf, findSocket } from "../../../src/supervisor/process/client-socket.ts";

const table = (state: string, rto: number) =>
  `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 01004D0A:1538 02004D0A:C350 01 ${state} 4711 2 0000000000000000 ${rto} 4 30 10 -1\n`;
const found = (state: string, rto: number) => findSocket(table(state, rto), new Set(["4711"]));

test("a host is mute for as long as packets were sent again, or probes were not answered", () => {
  expect(found("00000000:00000000 02:000000C0 00000000 101 0", 20)).toEqual({
    unsentBytes: 0,
    unresponsiveMs: 0,
  });
  expect(found("00001000:00000000 01:00000064 00000005 101 0", 640)).toEqual({
    unsentBytes: 4_096,
    unresponsiveMs: 11_800,
  });
  expect(found("00000000:00000000 02:00000020 00000000 101 9", 20)?.unresponsiveMs).toBe(9_000);
  expect(findSocket(table("", 20), new Set(["1"]))).toBeNull();
});

test("reads the connection of a real process, and nothing of one that has ended", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await new Promise((resolve) => server.on("listening", resolve));
  const socket = connect((server.address() as { port: number }).port, "127.0.0.1");
  await new Promise((resolve) => socket.on("connect", resolve));
  expect(clientSocketOf(process.pid)?.unresponsiveMs).toBe(0);
  socket.destroy();
  server.close();
  const ended = Bun.spawnSync(["true"]);
  expect(clientSocketOf(ended.pid)).toBeNull();
});
