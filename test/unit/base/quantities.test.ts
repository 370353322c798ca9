/** Durations and sizes: what is plain is read, what is not is refused with its readings. */
import { expect, test } from "bun:test";
import { parseByteSize } from "../../../src/base/byte-size.ts";
import { parseDuration } from "../../../src/base/duration.ts";
import { wording } from "../../support/wording/wording.ts";

const S = 1_000;
const [M, H, D] = [60 * S, 3_600 * S, 86_400 * S];

test.each([
  ["500ms", 500],
  ["20sec", 20 * S],
  ["30S", 30 * S],
  ["5min", 5 * M],
  ["5 min", 5 * M],
  ["1.5h", 1.5 * H],
  ["1h30m", 1.5 * H],
  ["1 hour 30 minutes", 1.5 * H],
  ["90 d", 90 * D],
  ["1w", 7 * D],
  [" 2h\r", 2 * H],
])("%j is a duration", (text, durationMs) => {
  expect(parseDuration(text)).toEqual({ ok: true, value: durationMs });
});

test.each([
  ["15", wording("has-no-unit", "15")],
  ["3M", wording("m-may-be-minutes", "3")],
  ["3y", wording("is-no-unit-of-time", "y", wording("duration-looks-like-m-h"))],
  ["1m 1h", wording("duration-looks-like-m-h")],
  ["1,5h", wording("duration-looks-like-m-h")],
  ["-5m", wording("duration-looks-like-m-h")],
  ["", wording("duration-looks-like-m-h")],
])("%j is not a duration", (text, error) => {
  expect(parseDuration(text)).toEqual({ ok: false, error });
});

test.each([
  ["0", 0],
  ["1048576", 2 ** 20],
  ["16mb", 2 ** 24],
  ["16 MB", 2 ** 24],
  ["16MiB", 2 ** 24],
  ["16KB", 2 ** 14],
  ["1.5GB", 1.5 * 2 ** 30],
  ["1 tb", 2 ** 40],
])("%j is a size", (text, bytes) => {
  expect(parseByteSize(text)).toEqual({ ok: true, value: bytes });
});

test.each(["", "MB", "-1", "1,5GB", "1.000.000", "10XB"])("%j is not a size", (text) => {
  expect(parseByteSize(text).ok).toBe(false);
});
