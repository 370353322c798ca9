import { expect, test } from "bun:test";
import { type DeliveryPolicy, Outbox } from "../../../src/peer/outbox.ts";

const frame = (name: string, bytes = 1) => new Uint8Array(bytes).fill(name.charCodeAt(0));
const names = (outbox: Outbox) => {
  const found: string[] = [];
  for (let next = outbox.shift(); next !== null; next = outbox.shift())
    found.push(String.fromCharCode(next[0] ?? 0));
  return found.join("");
};
const once: DeliveryPolicy = { kind: "once" };
const repeated: DeliveryPolicy = { kind: "repeated" };
const urgent: DeliveryPolicy = { kind: "urgent" };
const latest = (topic: string): DeliveryPolicy => ({ kind: "latest", topic });

test("heartbeats go first, and everything else keeps its order", () => {
  const outbox = new Outbox({ bytesMax: 10_000, urgentMax: 8 });
  outbox.push(repeated, frame("a"));
  outbox.push(once, frame("b"));
  outbox.push(urgent, frame("X"));
  outbox.push(repeated, frame("c"));
  outbox.push(urgent, frame("Y"));
  expect(names(outbox)).toBe("XYabc");
  expect(outbox.bytes).toBe(0);
});

test("beyond the limit the oldest repeatable frame is dropped, and never one that is sent only once", () => {
  const outbox = new Outbox({ bytesMax: 4 * 164, urgentMax: 8 });
  expect(outbox.push(once, frame("a", 100))).toBe(true);
  expect(outbox.push(repeated, frame("b", 100))).toBe(true);
  expect(outbox.push(latest("status"), frame("c", 100))).toBe(true);
  expect(outbox.push(repeated, frame("d", 100))).toBe(true);
  expect(outbox.push(once, frame("e", 100))).toBe(true);
  expect(outbox.push(once, frame("f", 100))).toBe(true);
  expect(names(outbox)).toBe("adef");
});

test("nothing is accepted if nothing may be dropped, however small the frames are", () => {
  const outbox = new Outbox({ bytesMax: 1000, urgentMax: 8 });
  let kept = 0;
  while (outbox.push(once, frame("a", 0))) kept += 1;
  expect(kept).toBeLessThan(20);
});

test("of frames that replace each other only the newest waits", () => {
  const outbox = new Outbox({ bytesMax: 10_000, urgentMax: 8 });
  outbox.push(latest("status"), frame("a"));
  outbox.push(latest("digest"), frame("b"));
  outbox.push(once, frame("c"));
  outbox.push(latest("status"), frame("d"));
  expect(names(outbox)).toBe("bcd");
});

test("heartbeats have a limit of their own: the newest stay", () => {
  const outbox = new Outbox({ bytesMax: 10, urgentMax: 2 });
  for (const name of ["a", "b", "c", "d"]) expect(outbox.push(urgent, frame(name, 50))).toBe(true);
  expect(names(outbox)).toBe("cd");
});
