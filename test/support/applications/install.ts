/**
 * Installs the applications' frameworks and drivers into `.tools`: the newest that Debian has. Those for Node.js are the project's own packages. Tests
 * have no network, so the runner does this first for each test that imports this file. `bun test/support/applications/install.ts` does it too.
 */
import { existsSync, mkdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { fetchDebianPackages } from "../hosts/debian-program.ts";
import { ROOT } from "../source-tree.ts";
import { bareEnvironment } from "../tested-binary.ts";

/** Below the clone. */
export const APPLICATIONS_DIRECTORY = ".tools/applications";
export const INSTALLED = join(ROOT, APPLICATIONS_DIRECTORY);
export const PROGRAMS = join(import.meta.dir, "programs");

const PACKAGES = [
  ...["python3-django", "python3-psycopg", "python3-psycopg-c"],
  ...["ruby-activerecord", "ruby-pg"],
  ...["libhikaricp-java", "libpostgresql-jdbc-java"],
  ...["golang-go", "golang-github-jackc-pgx-v5-dev"],
];
const EXPERIMENTAL = ["python-django", "rails", "hikaricp"];

const JAVA_SOURCE = join(PROGRAMS, "hikari-orders.java");
const GO_SOURCE = join(PROGRAMS, "pgx-orders.go");
/** The name changes with the sources, so that an edited application is compiled again. */
export const COMPILED = join(
  INSTALLED,
  `compiled-${Bun.hash(readFileSync(JAVA_SOURCE, "utf8") + readFileSync(GO_SOURCE, "utf8")).toString(36)}`,
);
export const JARS = ["HikariCP", "postgresql", "slf4j-api", "slf4j-nop"]
  .map((name) => join(INSTALLED, `usr/share/java/${name}.jar`))
  .join(":");

/** Why the applications cannot run here. Null: they can. */
export function whyNoApplications(): string | null {
  const missing = ["node", "javac"].find((program) => Bun.which(program) === null);
  if (missing !== undefined) return `${missing} is not installed`;
  return existsSync(COMPILED)
    ? null
    : "there are no applications in .tools: root gets them with the package mmdebstrap";
}

/** Does nothing where it cannot be done. @throws {Error} with what mmdebstrap or a compiler says. */
export function fetchApplications(): void {
  if (Bun.which("javac") === null) return;
  fetchDebianPackages(INSTALLED, {
    packages: PACKAGES,
    experimental: EXPERIMENTAL,
    programs: ["python3", "ruby"],
  });
  if (!existsSync(INSTALLED) || existsSync(COMPILED)) return;
  const unfinished = `${COMPILED}.${process.pid}`;
  mkdirSync(unfinished);
  compile(["javac", "-cp", JARS, "-d", unfinished, JAVA_SOURCE]);
  const GOROOT = join(INSTALLED, "usr/lib/go");
  compile([join(GOROOT, "bin/go"), "build", "-o", join(unfinished, "pgx-orders"), GO_SOURCE], {
    GOROOT,
    GOPATH: join(INSTALLED, "usr/share/gocode"),
    GOCACHE: join(INSTALLED, "go-cache"),
    GO111MODULE: "off",
    CGO_ENABLED: "0",
  });
  renameSync(unfinished, COMPILED);
}

function compile(command: string[], environment: Readonly<Record<string, string>> = {}): void {
  const { success, stderr } = Bun.spawnSync(command, { env: { ...bareEnvironment(), ...environment } });
  if (!success) throw new Error(`${command.join(" ")}: ${stderr}`);
}

if (import.meta.main) fetchApplications();
