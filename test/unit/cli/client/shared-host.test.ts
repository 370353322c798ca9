/** On a host with several clusters, a hint that is copied from one of them must not act on another. */
import { afterAll, expect, test } from "bun:test";
import { startFakeMember } from "../fake-member.ts";

const member = await startFakeMember();
afterAll(() => member.close());

const person = { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err() {} };
const shared = {
  terminal: person,
  env: {},
  clusterFiles: async () => ["/nowhere/a.toml", "/nowhere/b.toml"],
};
const socket = { GUACAMOLE_SOCKET: member.socketPath };

test.each([
  ["release --yes", {}, 2],
  ["release --yes", { env: socket }, 2],
  ["release --yes --config b.toml", {}, 3],
  ["release --yes", { clusterFiles: async () => ["/nowhere/a.toml"] }, 3],
  ["release --yes", { terminal: { ...person, isInteractive: false } }, 3],
  ["release --yes", { terminal: { ...person, isInputPiped: true } }, 3],
  ["member list", {}, 2],
  ["member list", { env: socket }, 0],
  ["version", {}, 0],
])("%s with %j exits with %d", async (command, ports, code) => {
  expect((await member.guacamole(command.split(" "), { ...shared, ...ports })).code).toBe(code);
});
