/** A name in a path reaches its endpoint as the client meant it, whatever the router makes of its escapes. */
import { expect, test } from "bun:test";
import { living, request } from "../fixture.ts";

async function rolesAfterPutting(encodedName: string): Promise<readonly string[]> {
  const fake = living();
  await request(fake, "PUT", `/v1/access/roles/${encodedName}`, { login: true });
  return Object.keys(fake.state?.spec.declared?.roles ?? {});
}

test.each([
  ["a%2Fb", "a/b"],
  ["a%2fb", "a/b"],
  ["a%252Fb", "a%2Fb"],
  ["a%2F%252F%20%C3%A4+", "a/%2F ä+"],
])("%s in a path is the name %s", async (encodedName, name) => {
  expect(await rolesAfterPutting(encodedName)).toEqual([name]);
});

test("a malformed escape beside a slash is refused as bad input", async () => {
  const answer = await request(living(), "PUT", "/v1/access/roles/a%2F%C3", { login: true });
  expect(answer.status).toBe(422);
});
