/** The workflows and templates for GitHub. Nothing here can run a workflow, so they are only read. */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parse } from "yaml";
import { commandFlaw } from "../support/command-flaws.ts";
import { ROOT } from "../support/source-tree.ts";
import { linterPath, whyNoActionlint } from "./tools.ts";

interface Workflow {
  readonly on: Readonly<Record<string, unknown>>;
  readonly permissions: unknown;
  readonly jobs: Readonly<Record<string, Job>>;
}
interface Job {
  readonly "timeout-minutes"?: number;
  readonly steps?: readonly { readonly run?: string }[];
}

const GITHUB = join(import.meta.dir, "../../.github");
const WORKFLOWS = readdirSync(join(GITHUB, "workflows"));
const read = (path: string): string => readFileSync(join(GITHUB, path), "utf8");

function actionlint(files: readonly string[], input = ""): { exitCode: number | null; output: string } {
  const { exitCode, stdout, stderr } = Bun.spawnSync(
    [linterPath("actionlint"), "-shellcheck", linterPath("shellcheck"), "-oneline", ...files],
    { cwd: ROOT, stdin: Buffer.from(input) },
  );
  return { exitCode, output: `${stdout}${stderr}` };
}

describe.skipIf(whyNoActionlint() !== null)(`actionlint (${whyNoActionlint() ?? "with shellcheck"})`, () => {
  test("finds nothing in the workflows", () => {
    expect(WORKFLOWS).not.toBeEmpty();
    const files = WORKFLOWS.map((name) => join(GITHUB, "workflows", name));
    expect(actionlint(files)).toEqual({ exitCode: 0, output: "" });
  });

  test.each([
    ["a misspelt key", "timeout-minutes:", "timeout:", "[syntax-check]"],
    ["a variable without quotes", '"$SHARD"', "$SHARD", "SC2086"],
  ])("finds %s that was planted", (_what, right, wrong, finding) => {
    const planted = read("workflows/long-tests.yml").replace(right, wrong);
    expect(actionlint(["-"], planted).output).toContain(finding);
  });
});

describe.each(WORKFLOWS)("%s", (name) => {
  const text = read(`workflows/${name}`);
  const { on, permissions, jobs } = parse(text) as Workflow;
  const withSteps = Object.values(jobs).filter(({ steps }) => steps !== undefined);

  test("may only read by default, and limits the time of each job", () => {
    expect(permissions).toEqual({ contents: "read" });
    expect(withSteps.filter((job) => job["timeout-minutes"] === undefined)).toEqual([]);
  });

  test("pastes no expression into a shell's script", () => {
    const scripts = withSteps.flatMap(({ steps = [] }) => steps.flatMap(({ run }) => run ?? []));
    expect(scripts).not.toBeEmpty();
    expect(scripts.filter((script) => script.includes("${{"))).toEqual([]);
  });

  test("has a secret or may write only if nothing but a tag starts it", () => {
    const isPrivileged = /\bsecrets[.:]|: write\b|pull_request_target|workflow_run/.test(text);
    expect(isPrivileged).toBe(Bun.deepEquals(on, { push: { tags: ["v*"] } }));
  });
});

test("the advisories are checked for every lock file", () => {
  const locks = Bun.spawnSync(["git", "ls-files", "*bun.lock"], { cwd: ROOT }).stdout.toString();
  const { directory } = parse(read("workflows/advisories.yml")).jobs.audit.strategy.matrix;
  expect(directory).toEqual(locks.trim().split("\n").map(dirname));
});

test("each attempt of the job for the pages deploys an artifact of its own", () => {
  const [upload, deploy] = parse(read("workflows/release.yml")).jobs.pages.steps.slice(-2);
  expect(upload.with.name).toContain("github.run_attempt");
  expect(deploy.with.artifact_name).toBe(upload.with.name);
});

test("the form for bugs asks for the version and the support bundle, by commands that exist", () => {
  const { body } = parse(read("ISSUE_TEMPLATE/bug-report.yml")) as { body: readonly object[] };
  const commands = [...JSON.stringify(body).matchAll(/`(?:sudo )?(guacamole [^`]+)`/g)].map(
    ([, command = ""]) => command,
  );
  expect(commands.map((command) => command.split(" ")[1])).toContainValues(["version", "support-bundle"]);
  expect(commands.flatMap((command) => commandFlaw(command) ?? [])).toEqual([]);
});
