/** What programs can be written against, as lines: commands with options and choices, routes, operation ids, parameters, fields, values, metrics. */
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { socketOf } from "../cluster-life.ts";
import { bareEnvironment } from "../tested-binary.ts";

const HELPS_AT_ONCE = 4;

/** @param wanted if given, only commands that have a choice among these lines are asked for their help: each is a process. */
export async function commandSurface(binary: string, wanted?: readonly string[]): Promise<readonly string[]> {
  const script = await run(binary, "completion", "bash");
  const commands = [...script.matchAll(/^ {4}"([^"]*)"\) words="([^"]*)"/gm)];
  const lines = commands.flatMap(([, path = "", words = ""]) =>
    words.split(" ").map((word) => `guacamole ${path} ${word}`),
  );
  const exitCodes = [...(await run(binary, "--help")).matchAll(/^ {2}(\d+) {2}/gm)].map(
    ([, code]) => `exit ${code}`,
  );
  const listed = new Set(lines);
  const missing = wanted?.filter((line) => !listed.has(line));
  const paths = commands
    .map(([, path = ""]) => path)
    .filter((path) => missing?.some((line) => line.startsWith(`guacamole ${path} `)) ?? true);
  const lanes = Array.from({ length: HELPS_AT_ONCE }, async (_, lane) => {
    const choices: string[] = [];
    for (const path of paths.filter((_path, at) => at % HELPS_AT_ONCE === lane))
      choices.push(...(await choicesOf(binary, path)));
    return choices;
  });
  return [...lines, ...exitCodes, ...(await Promise.all(lanes)).flat()];
}

/** The values that are named for each option and argument. */
async function choicesOf(binary: string, path: string): Promise<readonly string[]> {
  const help = await run(binary, ...path.split(" ").filter(Boolean), "--help");
  // Each has a line of its own, and the lines that follow it are indented further.
  return [...help.matchAll(/^ {2}(?:-\w, )?(--[a-z-]+|[a-z-]+)\b(.*(?:\n {4,}.*)*)/gm)].flatMap(
    ([, name = "", text = ""]) => {
      const [, choices = ""] =
        /\(choices: ([^)]*?)(?:, default[^)]*)?\)/.exec(text.replaceAll(/\s+/g, " ")) ?? [];
      return [...choices.matchAll(/"([^"]+)"/g)].map(([, choice]) => `guacamole ${path} ${name} ${choice}`);
    },
  );
}

async function run(binary: string, ...args: readonly string[]): Promise<string> {
  const child = Bun.spawn([binary, ...args], { env: bareEnvironment(), stdout: "pipe", stderr: "inherit" });
  return child.stdout.text();
}

/** Of a member that has formed a cluster. */
export async function apiSurface(member: LocalMember): Promise<readonly string[]> {
  const get = (path: string) => fetch(`http://localhost${path}`, { unix: socketOf(member) });
  const metrics = await (await get("/metrics")).text();
  const names = [...metrics.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => `metric ${name}`);
  return [...names, ...documentSurface((await (await get("/openapi.json")).json()) as Json)];
}

type Json = Readonly<Record<string, unknown>>;

function documentSurface(document: Json): readonly string[] {
  const components = at(at(document, "components"), "schemas");
  return Object.entries(at(document, "paths")).flatMap(([path, methods]) =>
    Object.entries(methods as Json).flatMap(([method, operation]) => {
      const name = `${method} ${path.replaceAll(/\{[^}]+\}/g, "{}")}`;
      const {
        operationId,
        parameters = [],
        requestBody = {},
        responses = {},
      } = operation as {
        operationId: string;
        parameters?: readonly { readonly in: string; readonly name: string }[];
        requestBody?: Json;
        responses?: Readonly<Record<string, Json>>;
      };
      const named = parameters
        .filter((each) => each.in !== "path")
        .map((each) => `${name} ${each.in} ${each.name}`);
      const answers = Object.entries(responses).filter(([code]) => code.startsWith("2"));
      return [
        name,
        `${name} is ${operationId}`,
        ...named,
        ...contentSurface(`${name} body`, requestBody, components),
        ...answers.flatMap(([code, answer]) => [
          `${name} ${code}`,
          ...contentSurface(`${name} ${code}`, answer, components),
        ]),
      ];
    }),
  );
}

function contentSurface(name: string, holder: Json, components: Json): readonly string[] {
  return Object.values(at(holder, "content")).flatMap((media) =>
    schemaSurface(name, at(media as Json, "schema"), components, new Set()),
  );
}

/** Fields by their paths, and the values that are listed for them. */
function schemaSurface(
  name: string,
  schema: Json,
  components: Json,
  within: ReadonlySet<string>,
): readonly string[] {
  const reference = schema["$ref"];
  if (typeof reference === "string") {
    const title = reference.slice(reference.lastIndexOf("/") + 1);
    return within.has(title)
      ? []
      : schemaSurface(name, at(components, title), components, new Set([...within, title]));
  }
  const deeper = (path: string, each: unknown) => schemaSurface(path, each as Json, components, within);
  const values = [
    ...(((schema["enum"] ?? schema["x-extensible-enum"]) as readonly unknown[] | undefined) ?? []),
    ...("const" in schema ? [schema["const"]] : []),
    // Null, a boolean and the empty text are no names, and releases describe them in different ways.
  ].filter((value) => value !== null && value !== "" && typeof value !== "boolean");
  const alternatives = ["anyOf", "oneOf", "allOf"].flatMap(
    (key) => (schema[key] as readonly unknown[] | undefined) ?? [],
  );
  const { items, additionalProperties } = schema;
  const entries = [additionalProperties, ...Object.values(at(schema, "patternProperties"))];
  return [
    ...values.map((value) => `${name} = ${JSON.stringify(value)}`),
    ...alternatives.flatMap((each) => deeper(name, each)),
    ...Object.entries(at(schema, "properties")).flatMap(([key, each]) => [
      `${name}.${key}`,
      ...deeper(`${name}.${key}`, each),
    ]),
    ...(items === undefined ? [] : deeper(`${name}[]`, items)),
    ...entries.filter((each) => typeof each === "object").flatMap((each) => deeper(`${name}.*`, each)),
  ];
}

function at(value: Json | undefined, key: string): Json {
  return (value?.[key] as Json | undefined) ?? {};
}
