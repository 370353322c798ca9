import { describe, expect, test } from "bun:test";
import { SharedSecretCipher } from "../../../src/bootstrap/sealed.ts";
import { answerBootstrapRequest, resolveAddresses } from "../../../src/bootstrap/sealed-questions.ts";
import { wording } from "../../support/wording/wording.ts";

const SECRET = "a secret that all hosts share";

describe("sealed text", () => {
  const seal = new SharedSecretCipher(SECRET);

  test("is opened with the same secret, for the same context", () => {
    const closed = seal.encrypt("Grüße", "question");
    expect(closed).toMatch(/^[A-Za-z0-9_-]+$/);
    expect(new SharedSecretCipher(SECRET).decrypt(closed, "question")).toBe("Grüße");
    expect(seal.encrypt("Grüße", "question")).not.toBe(closed);
  });

  test("stays closed to another secret, in another context, and when it is damaged", () => {
    const closed = seal.encrypt("text", "question");
    const damaged = closed.replace(/.$/, (last) => (last === "A" ? "Q" : "A"));
    expect(new SharedSecretCipher(`${SECRET}.`).decrypt(closed, "question")).toBeNull();
    expect(seal.decrypt(closed, "another question")).toBeNull();
    expect([damaged, closed.slice(0, 20), "", "no text of ours at all, but long enough"]).toSatisfy((all) =>
      all.every((each) => seal.decrypt(each, "question") === null),
    );
  });

  test("carries a question, and an answer that fits no other question", async () => {
    const asked = seal.encrypt(JSON.stringify({ kind: "presence" }), "question");
    const answered = await answerBootstrapRequest(seal, asked, async ({ kind }) => ({
      kind: "refused",
      why: kind,
    }));
    expect(seal.decrypt(answered ?? "", asked)).toBe('{"kind":"refused","why":"presence"}');
    expect(seal.decrypt(answered ?? "", "question")).toBeNull();
    // Its own answer, sent back as a question.
    expect(
      await answerBootstrapRequest(seal, answered ?? "", async () => ({ kind: "refused", why: "" })),
    ).toBeNull();
  });

  test("of another release is answered with what is wrong", async () => {
    const asked = seal.encrypt('{"kind":"later"}', "question");
    const answered = await answerBootstrapRequest(seal, asked, async () => ({
      kind: "encrypted-join-token",
      token: "t",
    }));
    expect(seal.decrypt(answered ?? "", asked)).toContain(wording("another-release"));
  });
});

test("an address stands for itself, and a name that nobody knows says so", async () => {
  expect(await resolveAddresses("10.0.0.1", 8008)).toEqual({ ok: true, value: ["10.0.0.1:8008"] });
  expect(await resolveAddresses("::1", 8008)).toEqual({ ok: true, value: ["[::1]:8008"] });
  expect(await resolveAddresses("nobody.invalid", 8008)).toMatchObject({
    ok: false,
    error: expect.stringContaining(wording("name-cannot-be-resolved")),
  });
});
