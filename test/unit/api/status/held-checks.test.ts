/** A member holds a failing health check for an HAProxy that counts it as down. */
import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { createApi } from "../../../../src/api/server/create-api.ts";
import { listenApi } from "../../../../src/api/server/listen-api.ts";
import { nextPort } from "../../../support/ports-in-turn.ts";
import { untilTrue } from "../../../support/until.ts";
import { selfSigned } from "../certificates.ts";
import { ADMIN, createFake, M1, PRIMARY, STANDBY, statusOf } from "../fixture.ts";

const HELD = "/primary?hold_ms=1800";
const DOWN = "DOWN; address=127.0.0.1; port=8008; name=orders_primary/m1";
const HOLDS_MAX = 3;

/** A member that was chosen as primary and is not promoted yet. Its time passes only when the test says so. */
function promotingMember() {
  const sleeps: { readonly durationMs: number; readonly end: () => void }[] = [];
  const sleep = (durationMs: number) => new Promise<void>((end) => sleeps.push({ durationMs, end }));
  const fake = createFake({ clock: { nowMs: () => 100, wallMs: () => 5_000, sleep } });
  fake.local = statusOf(M1, STANDBY);
  const api = createApi(fake.ports, undefined, HOLDS_MAX);
  const ask = async (path: string, headers: Record<string, string>, method = "OPTIONS") =>
    (await api.handle(new Request(`http://localhost${path}`, { method, headers }), "network")).status;
  return {
    fake,
    api,
    sleeps,
    ask,
    check: (path = HELD, state = DOWN) => ask(path, { "x-haproxy-server-state": state }),
    untilHeld: (count: number) => untilTrue(`${count} checks are held`, () => sleeps.length === count),
    promote() {
      fake.local = statusOf(M1, PRIMARY);
      fake.changed();
    },
  };
}

describe("a health check", () => {
  test("is held through other changes, and answered as soon as it passes", async () => {
    const { fake, check, untilHeld, promote } = promotingMember();
    const answer = check();
    await untilHeld(1);
    fake.changed();
    await setImmediate();
    promote();
    expect(await answer).toBe(200);
    expect(fake.listenerCount()).toBe(0);
  });

  test("gets the answer that is true at the end of its hold, which lasts at most 10 s", async () => {
    const { fake, check, sleeps, untilHeld } = promotingMember();
    const [first, second] = [check(), check("/primary?hold_ms=86400000")];
    await untilHeld(2);
    expect(sleeps.map(({ durationMs }) => durationMs)).toEqual([1_800, 10_000]);
    sleeps[0]?.end();
    expect(await first).toBe(503);
    fake.local = statusOf(M1, PRIMARY);
    sleeps[1]?.end();
    expect(await second).toBe(200);
  });

  test("that passes is never held", async () => {
    const { check, promote } = promotingMember();
    promote();
    expect(await check()).toBe(200);
  });

  // HAProxy starts with `UP 1/4`. With `DOWN 1/2`, the server has passed a check and is on its way up.
  test.each(["UP; name=a/m1", "UP 1/4; name=a/m1", "NOLB; name=a/m1", "DOWN 1/2; name=a/m1", ""])(
    "fails at once if HAProxy's state is %j",
    async (state) => expect(await promotingMember().check(HELD, state)).toBe(503),
  );

  test.each(["", "?hold_ms=", "?hold_ms=0", "?hold_ms=-1", "?hold_ms=2s"])(
    "fails at once with the query %j, as for a configuration that was written by hand",
    async (query) => expect(await promotingMember().check(`/primary${query}`)).toBe(503),
  );

  test("is answered at once beyond the limit, as are operators, until a place is free", async () => {
    const { check, ask, sleeps, untilHeld, promote } = promotingMember();
    const [first, ...others] = Array.from({ length: HOLDS_MAX }, () => check());
    await untilHeld(HOLDS_MAX);
    expect([await check(), await ask("/primary", {}), await ask("/leader", {})]).toEqual([503, 503, 200]);
    expect(await ask("/v1/cluster", { authorization: `Bearer ${ADMIN}` }, "GET")).toBe(200);
    sleeps[0]?.end();
    await first;
    const next = check();
    await untilHeld(HOLDS_MAX + 1);
    promote();
    expect(await Promise.all([...others, next])).toEqual([200, 200, 200]);
  });

  test.each(["OPTIONS", "HEAD"])(
    "with %s closes its connection only if it asks for that and passes",
    async (method) => {
      const { api } = promotingMember();
      const connectionOf = async (path: string) =>
        (await api.handle(new Request(`http://localhost${path}`, { method }), "network")).headers.get(
          "connection",
        );
      const paths = ["/leader?close=on-pass", "/leader", "/primary?close=on-pass"];
      expect(await Promise.all(paths.map(connectionOf))).toEqual(["close", null, null]);
    },
  );

  test("that is held does not keep the API from closing", async () => {
    const { api, untilHeld } = promotingMember();
    const directory = mkdtempSync(join(tmpdir(), "api-"));
    const tcp = { hostname: "127.0.0.1", port: nextPort(), tls: await selfSigned("m1") };
    const listener = await listenApi(api, { tcp, unixPath: join(directory, "api.sock") });
    if (!listener.ok) throw new Error(listener.error);
    const answer = fetch(`https://127.0.0.1:${tcp.port}${HELD}`, {
      tls: { rejectUnauthorized: false },
      headers: { "x-haproxy-server-state": DOWN },
    }).then(
      ({ status }) => status,
      () => "closed",
    );
    await untilHeld(1);
    await listener.value.stop();
    rmSync(directory, { recursive: true });
    expect(await answer).toBe("closed");
  });
});
