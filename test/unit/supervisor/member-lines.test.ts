import { describe, expect, test } from "bun:test";
import { MemberConnections } from "../../../src/supervisor/socket/member-connections.ts";

describe("the connection that speaks for a member", () => {
  test("is that of the newest member process, from its first request on", () => {
    const lines = new MemberConnections();
    const [first, second] = [lines.open(), lines.open()];
    lines.claim(first);
    expect(lines.isCurrentMember(first)).toBe(true);
    lines.claim(second);
    expect(lines.isCurrentMember(first)).toBe(false);
    expect(lines.isCurrentMember(second)).toBe(true);
  });

  test("is not replaced by an earlier process whose request is read late", () => {
    const lines = new MemberConnections();
    const [first, second] = [lines.open(), lines.open()];
    lines.claim(second);
    lines.claim(first);
    expect(lines.isCurrentMember(first)).toBe(false);
    expect(lines.isCurrentMember(second)).toBe(true);
  });

  test("is not replaced by a person who connects meanwhile, and whose requests are answered", () => {
    const lines = new MemberConnections();
    const member = lines.open();
    lines.claim(member);
    expect(lines.isCurrentMember(lines.open())).toBe(true);
    expect(lines.isCurrentMember(member)).toBe(true);
  });
});
