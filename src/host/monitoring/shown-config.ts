/** The host's file for a support bundle. It is written anew from its keys, because comments may hold secrets. */
import { MASK } from "../../cluster/spec/secrets.ts";
import { type Environment, environmentName, parseToml } from "../../config/config.ts";
import { KEYS } from "../../config/config-keys.ts";

/** Every other key is masked, so a new one is hidden until it is named here. */
const HARMLESS = new RegExp(
  `^(?:${[
    "name|data-dir|init|cluster\\.(?:name|members|size|backup)|supervisor\\.socket|watchdog\\.(?:mode|device)",
    "(?:api|peer|postgres)\\.(?:listen|advertise|(?:certificate|health)-listen|certificate-names|user|[a-z-]+-(?:dir|file))",
    "pooler\\.(?:enabled|listen|advertise|program|first-mode)|site\\.use-proxy",
    "hooks\\.(?:timeout-seconds|attempts)|audit\\.syslog(?:-facility|-ca-file)?",
    "notify\\.(?:events|min-severity|webhook-(?:secret|ca)-file)",
    "tags\\.(?:witness|failover-priority|no-failover|no-sync|clone-source|zone|no-load-balance)",
  ].join("|")})$`,
);

export interface ShownConfig {
  readonly text: string;
  /** The masked values, to look for them in logs. */
  readonly secrets: readonly string[];
}

/** The keys of the file, and those that the environment sets. */
export function shownConfig(fileText: string, environment: Environment): ShownConfig {
  const tree = parseToml(fileText);
  const secrets: string[] = [];
  const line = (name: string, key: string, value: unknown): string => {
    const isHarmless = Object.hasOwn(KEYS, key) && (HARMLESS.test(key) || isProgram(key, value));
    if (!isHarmless && key !== "tags.custom")
      secrets.push(...[value].flat().filter((each) => typeof each === "string"));
    return `${name} = ${JSON.stringify(isHarmless ? value : MASK)}\n`;
  };
  const inFile = tree.ok
    ? flat(tree.value, "").map(([key, value]) => line(key, key, value))
    : [`# The file is not valid TOML (${/^line \d+/.exec(tree.error)?.[0] ?? "nested too deeply"}).\n`];
  const inEnvironment = Object.keys(KEYS).flatMap((key) => {
    const value = environment[environmentName(key)];
    return value === undefined ? [] : [line(`# ${environmentName(key)}`, key, value)];
  });
  return { text: [...inFile, ...inEnvironment].join(""), secrets };
}

/** A hook is the path of a program. With arguments it is not valid, and they may be secrets. */
function isProgram(key: string, value: unknown): boolean {
  return key.startsWith("hooks.") && /^\/[\w./-]+$/.test(String(value));
}

function flat(table: object, prefix: string): readonly (readonly [string, unknown])[] {
  return Object.entries(table).flatMap(([key, value]) =>
    typeof value === "object" && value !== null && !Array.isArray(value)
      ? flat(value, `${prefix}${key}.`)
      : [[`${prefix}${key}`, value] as const],
  );
}
