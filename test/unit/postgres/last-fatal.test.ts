import { expect, test } from "bun:test";
import { fatalIn } from "../../../src/postgres/last-fatal.ts";

test("the error that has ended a server is found among those of its clients", () => {
  const refused = "[8] FATAL:  the database system is starting up\n";
  const log = `[7] FATAL:  directory "/space" does not exist\n${refused}[6] LOG:  shutting down\n`;
  expect(fatalIn(log)).toEqual({ fatal: 'FATAL: directory "/space" does not exist' });
  expect(fatalIn(refused)).toEqual({});
});
