import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  AuthFailureLimiter,
  countFailure,
  type Failures,
  withoutIpv4MappedPrefix,
} from "../../../../src/api/server/failed-authentication.ts";

describe("failed attempts from one address", () => {
  test("are answered ten times a minute, and not for the rest of that minute", () => {
    let failures: Failures | undefined;
    const limited = Array.from({ length: 12 }, (_, at) => {
      const counted = countFailure(failures, 1_000 + at);
      failures = counted.failures;
      return counted.limited;
    });
    expect(limited.slice(0, 10).every((each) => each === null)).toBe(true);
    expect(limited.slice(10)).toEqual([
      { retryAfterMs: 59_990, isFirst: true },
      { retryAfterMs: 59_989, isFirst: false },
    ]);
    expect(countFailure(failures, 61_000)).toEqual({
      failures: { count: 1, sinceMs: 61_000 },
      limited: null,
    });
  });

  test("are answered again after the given time, whatever their times", async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(20_000), { maxLength: 60 }), (gaps) => {
        let failures: Failures | undefined;
        let nowMs = 0;
        for (const gap of gaps) {
          nowMs += gap;
          const { failures: next, limited } = countFailure(failures, nowMs);
          failures = next;
          if (limited === null) continue;
          expect(limited.retryAfterMs).toBeGreaterThan(0);
          expect(countFailure(failures, nowMs + limited.retryAfterMs).limited).toBeNull();
        }
      }),
    );
  });
});

describe("addresses", () => {
  const isLimited = (addresses: readonly string[]) => {
    const failed = new AuthFailureLimiter();
    return addresses.map((address) => failed.record(address, 0) !== null);
  };

  test("are counted separately, and together for one IPv6 network", () => {
    const ten = (address: string) => Array<string>(10).fill(address);
    expect(isLimited([...ten("10.0.0.1"), "10.0.0.2", "10.0.0.1"]).slice(-2)).toEqual([false, true]);
    expect(isLimited([...ten("2001:db8::1"), "2001:db8:0:0:9::2", "2001:db8:0:1::1"]).slice(-2)).toEqual([
      true,
      false,
    ]);
    expect(isLimited([...ten("fe80::1%eth0"), "fe80::2%eth1", "::1"]).slice(-2)).toEqual([true, false]);
  });

  test("are forgotten before they fill the memory", () => {
    const failed = new AuthFailureLimiter();
    for (let at = 0; at < 10_000; at += 1) failed.record(`10.0.${at >> 8}.${at & 255}`, 0);
    expect(failed.size).toBe(4096);
  });

  test("of IPv4 are written as such, whatever the socket", () => {
    expect(withoutIpv4MappedPrefix("::ffff:10.0.0.1")).toBe("10.0.0.1");
    expect(withoutIpv4MappedPrefix("2001:db8::1")).toBe("2001:db8::1");
  });
});
