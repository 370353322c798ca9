/** What somebody without a token can take of a member: not the answers to others. */
import { afterAll, expect, test } from "bun:test";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectSecurely } from "node:tls";
import { nextPort } from "../../support/ports-in-turn.ts";
import { bareEnvironment, testedBinary } from "../../support/tested-binary.ts";
import { untilTrue } from "../../support/until.ts";

const DESCRIPTORS = 300;
const CROWD = 700;
/** A load balancer with short checks gives up a server after three of one second each. */
const PATIENCE_MS = 3_000;

const directory = mkdtempSync(join(tmpdir(), "guacamole-crowd-"));
chmodSync(directory, 0o755);
const sockets: Socket[] = [];
let member: Bun.Subprocess | null = null;
afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  member?.kill("SIGKILL");
  await member?.exited;
  rmSync(directory, { recursive: true });
});

test("a load balancer is answered while another host opens more connections than the member can have", async () => {
  const [api, peer] = [nextPort(), nextPort()];
  const file = join(directory, "guacamole.toml");
  writeFileSync(
    file,
    `name = "m1"\ndata-dir = "${directory}/member"\n[api]\nlisten = "127.0.0.1:${api}"\n[peer]\nlisten = "127.0.0.1:${peer}"\n[tags]\nwitness = true\n`,
  );
  member = Bun.spawn(
    ["sh", "-c", `ulimit -n ${DESCRIPTORS}; exec "$0" run --config "$1"`, testedBinary(), file],
    {
      env: bareEnvironment(),
      stdout: "ignore",
      stderr: "inherit",
    },
  );
  await untilTrue("the member answers", async () => (await check(api)) === 200);
  await Promise.all(Array.from({ length: CROWD }, () => crowd(api)));
  for (let checks = 0; checks < 10; checks += 1) {
    expect(await check(api)).toBe(200);
    await Bun.sleep(200);
  }
});

function crowd(port: number): Promise<void> {
  return new Promise((done) => {
    const socket = connect({ host: "127.0.0.1", port, localAddress: "127.0.0.1" }, done);
    socket.on("error", () => done());
    sockets.push(socket);
  });
}

/** The status; null: there is no answer in time. */
function check(port: number): Promise<number | null> {
  return new Promise((done) => {
    const place = { host: "127.0.0.1", port, localAddress: "127.0.0.2", rejectUnauthorized: false };
    const socket = connectSecurely(place, () => socket.write("GET /liveness HTTP/1.0\r\n\r\n"));
    const answer = (status: number | null) => {
      socket.destroy();
      done(status);
    };
    socket.setTimeout(PATIENCE_MS, () => answer(null));
    socket.on("data", (text) => answer(Number(/^HTTP\/1\.\d (\d+)/.exec(text.toString())?.[1])));
    socket.on("error", () => answer(null));
  });
}
