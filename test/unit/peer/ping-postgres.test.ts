/** A ping that hangs leaves no process on the server: it ends with a reset, which waits behind no lost packet. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { pingPostgres, pingPostgresAtFullSize } from "../../../src/peer/ping-postgres.ts";

test.each([
  ["a TLS handshake", pingPostgres],
  ["a probe of full size", pingPostgresAtFullSize],
])("%s that gets no answer is reset", async (_what, ping) => {
  const ending = Promise.withResolvers<string | undefined>();
  await using server = createServer((socket) => {
    socket.once("data", () => socket.write("S")).resume();
    socket.on("error", (error: NodeJS.ErrnoException) => ending.resolve(error.code));
    socket.on("close", () => ending.resolve("an ordinary close"));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  await ping(`127.0.0.1:${(server.address() as AddressInfo).port}`, 1_000);
  expect(await ending.promise).toBe("ECONNRESET");
});
