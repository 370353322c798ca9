/** A server that a user names cannot choose how much a member computes for a login. */
import { afterAll, afterEach, expect, spyOn, test } from "bun:test";
import crypto from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SCRAM_ITERATIONS_MAX } from "../../../src/base/scram.ts";
import type { SubscriptionSpec } from "../../../src/cluster/replication/logical-replication.ts";
import { createSelfSignedCertificate } from "../../../src/peer/certificates.ts";
import { isVerifierOf } from "../../../src/postgres/member-password.ts";
import { askPublisher } from "../../../src/postgres/replication/ask-publisher.ts";
import {
  GREEDY_HOST,
  type GreedyServer,
  serverMessage,
  startGreedyServer,
} from "../../support/postgres/greedy-server.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";

const ENDLESS = "i=2147483647";
const TOO_MANY = "more than 1000000 SCRAM iterations";
const NO_PROTOCOL = "does not follow PostgreSQL's protocol";

// The driver's computations are recorded and never end, so that a failing test leaves no thread busy.
const derive = spyOn(crypto, "pbkdf2").mockImplementation(() => undefined);
const derivedIterations = () => derive.mock.calls.map(([, , iterations]) => iterations);
const directory = mkdtempSync(join(tmpdir(), "greedy-"));
afterEach(() => derive.mockClear());
afterAll(() => {
  derive.mockRestore();
  rmSync(directory, { recursive: true });
});

const padding = (bytes: number) => serverMessage("S", Buffer.from(`padding\0${"x".repeat(bytes)}\0`));

async function errorOf(server: GreedyServer, source: Partial<SubscriptionSpec["source"]> = {}) {
  const hosts = [`${GREEDY_HOST}:${server.port}`];
  const spec: SubscriptionSpec = {
    source: { hosts, database: "sales", user: "reader", tls: "disable", ...source },
    password: "secret",
    publications: ["orders"],
  };
  const answer = await askPublisher(
    spec,
    null,
    { socketDirectory: directory, port: 1, major: null },
    realClock,
  );
  return answer.ok ? null : answer.error;
}

async function certificateFor(host: string) {
  const { certificatePem, privateKeyPem } = await createSelfSignedCertificate(host, [host], Date.now());
  const caFile = join(directory, `${host}.pem`);
  writeFileSync(caFile, certificatePem);
  return { caFile, tls: { cert: certificatePem, key: privateKeyPem } };
}

test.each([ENDLESS, "i=1000001", "i=0x7fffffff", "i: +2147483647 rounds", `i=4096,${ENDLESS}`])(
  "a publisher that asks for '%s' is refused before anything is computed",
  async (attributes) => {
    using server = await startGreedyServer((socket, challenge) => socket.write(challenge(attributes)));
    expect(await errorOf(server)).toContain(TOO_MANY);
    expect(derivedIterations()).toEqual([]);
  },
);

test("the iterations are also seen inside TLS, with or without verification", async () => {
  const { caFile, tls } = await certificateFor(GREEDY_HOST);
  using server = await startGreedyServer((socket, challenge) => socket.write(challenge(ENDLESS)), tls);
  expect(await errorOf(server, { tls: "require" })).toContain(TOO_MANY);
  expect(await errorOf(server, { tls: "verify-full", caFile })).toContain(TOO_MANY);
  expect(derivedIterations()).toEqual([]);
});

test("no login begins without the TLS that the subscription demands", async () => {
  const [own, other] = [await certificateFor(GREEDY_HOST), await certificateFor("other.test")];
  using plain = await startGreedyServer(() => undefined);
  using untrusted = await startGreedyServer(() => undefined, own.tls);
  using misnamed = await startGreedyServer(() => undefined, other.tls);
  expect(await errorOf(plain, { tls: "require" })).toBe("the publisher does not offer TLS");
  expect(await errorOf(untrusted, { tls: "verify-full", caFile: other.caFile })).toMatch(
    /self.signed|unable to verify/,
  );
  expect(await errorOf(untrusted, { tls: "verify-full" })).toMatch(/self.signed|unable to verify/);
  expect(await errorOf(misnamed, { tls: "verify-full", caFile: other.caFile })).toContain("altnames");
  expect([plain.logins(), untrusted.logins(), misnamed.logins()]).toEqual([0, 0, 0]);
});

test("a demand behind many other messages is refused", async () => {
  using server = await startGreedyServer((socket, challenge) =>
    socket.write(Buffer.concat([...Array(200).fill(padding(1_000)), challenge(ENDLESS)])),
  );
  expect(await errorOf(server)).toContain(NO_PROTOCOL);
  expect(derivedIterations()).toEqual([]);
});

test("a demand behind one long message is refused", async () => {
  using server = await startGreedyServer((socket, challenge) =>
    socket.write(Buffer.concat([padding(200_000), challenge(ENDLESS)])),
  );
  expect(await errorOf(server)).toContain("invalid length");
  expect(derivedIterations()).toEqual([]);
});

test("a publisher that repeats its challenge gets one computation", async () => {
  // The driver reads the second challenge only when the first computation has ended.
  derive.mockImplementationOnce((_password, _salt, _iterations, bytes, _digest, done) =>
    done(null, Buffer.alloc(bytes)),
  );
  using server = await startGreedyServer((socket, challenge) =>
    socket.write(Buffer.concat(Array(50).fill(challenge(`i=${SCRAM_ITERATIONS_MAX}`)))),
  );
  expect(await errorOf(server)).toContain("out of order");
  expect(derivedIterations()).toEqual([SCRAM_ITERATIONS_MAX]);
});

test("a publisher that hangs up after its challenge gets one login", async () => {
  using server = await startGreedyServer((socket, challenge) => socket.end(challenge("i=4096")));
  expect(await errorOf(server)).toBe("the publisher closed the connection");
  expect([server.logins(), derivedIterations()]).toEqual([1, [4096]]);
});

test("a publisher without a free connection gets one login, and its refusal is reported", async () => {
  const full = serverMessage(
    "E",
    Buffer.from("SFATAL\0VFATAL\0C53300\0Msorry, too many clients already\0\0"),
  );
  using server = await startGreedyServer((socket) => socket.end(full));
  expect([await errorOf(server), server.logins()]).toEqual(["sorry, too many clients already", 1]);
});

test("a source's verifier with endless iterations is not computed", async () => {
  const key = `${"A".repeat(43)}=`;
  expect(await isVerifierOf("secret", `SCRAM-SHA-256$2147483647:c2FsdA==$${key}:${key}`)).toBe(false);
});
