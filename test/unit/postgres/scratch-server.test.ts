import { expect, test } from "bun:test";
import { mkdtempDisposableSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ScratchServer, scratchArguments } from "../../../src/postgres/scratch-server.ts";

/** In the place of `postgres` is a program that runs until it is told to quit. */
function start(directory: string, signal: AbortSignal) {
  const script = "#!/bin/sh\ntrap 'exit 0' QUIT\necho up >&2\nwhile :; do sleep 0.05; done\n";
  writeFileSync(join(directory, "postgres"), script, { mode: 0o755 });
  const { promise: up, resolve } = Promise.withResolvers<string>();
  const places = { binDirectory: directory, dataDirectory: directory, workDirectory: directory };
  const server = new ScratchServer({
    ...places,
    name: "trial",
    configuration: "",
    settings: {},
    signal,
    onErrorLine: resolve,
  });
  return { server, up };
}

test("it is sealed off, except where its caller says otherwise", () => {
  const sealed = [
    "listen_addresses=",
    "archive_mode=off",
    "max_logical_replication_workers=0",
    "primary_conninfo=",
  ];
  expect(scratchArguments({})).toEqual(expect.arrayContaining(sealed));
  const opened = scratchArguments({ archive_mode: null, ssl: "on" });
  expect(opened.filter((each) => /^(archive_mode|ssl)=/.test(each))).toEqual(["ssl=on"]);
});

test("after a failure of its user it is stopped, and its files are gone", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "guacamole-scratch-"));
  const { server, up } = start(directory.path, new AbortController().signal);
  const use = async () => {
    await using _server = server;
    await up;
    throw new Error("failed");
  };
  await expect(use()).rejects.toThrow("failed");
  expect([server.isRunning, readdirSync(directory.path)]).toEqual([false, ["postgres"]]);
});

test.each(["before", "after"])("cancelled %s its start, it has not ended cleanly", async (when) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "guacamole-scratch-"));
  const cancel = new AbortController();
  if (when === "before") cancel.abort();
  const { server, up } = start(directory.path, cancel.signal);
  if (when === "after") await up;
  cancel.abort();
  expect(await server.exited).toBe(false);
});
