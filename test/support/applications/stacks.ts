/** The frameworks, pools and drivers for which there is an application. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { COMPILED, INSTALLED, JARS, PROGRAMS } from "./install.ts";

export interface Stack {
  readonly name: string;
  /** The value of `guacamole dsn --format`. */
  readonly format: string;
  command(): readonly string[];
}

/** HikariCP and a pgx that is built without modules do not know their versions, so they get their packages' as an argument. */
const versionOf = (name: string): string =>
  readFileSync(join(INSTALLED, "versions"), "utf8").match(`(?:^|\n)${name}\t(?:\\d+:)?([\\d.]+)`)?.[1] ?? "";

export const STACKS: readonly Stack[] = [
  {
    name: "Django",
    format: "django",
    command: () => [join(INSTALLED, "python3"), join(PROGRAMS, "django-orders.py")],
  },
  {
    name: "Rails",
    format: "rails",
    command: () => [join(INSTALLED, "ruby"), join(PROGRAMS, "rails-orders.rb")],
  },
  {
    name: "HikariCP",
    format: "jdbc",
    // The optimizing compiler would take the cores from what is measured.
    command: () => [
      ...["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", `${JARS}:${COMPILED}`],
      ...["HikariOrders", versionOf("libhikaricp-java")],
    ],
  },
  {
    name: "node-postgres",
    format: "node-postgres",
    command: () => ["node", join(PROGRAMS, "node-postgres-orders.mjs")],
  },
  {
    name: "postgres.js",
    format: "postgres.js",
    command: () => ["node", join(PROGRAMS, "postgres-js-orders.mjs")],
  },
  {
    name: "pgx",
    format: "pgx",
    command: () => [join(COMPILED, "pgx-orders"), versionOf("golang-github-jackc-pgx-v5-dev")],
  },
];
