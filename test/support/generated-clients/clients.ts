/** Makes clients in other languages of the `openapi.json` in a directory, and runs the programs of `programs` with them. */
import { copyFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../source-tree.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { DOTNET, NSWAG, OPENAPI_GENERATOR, PYTHON, whyNoCSharp, whyNoPython } from "./install.ts";

export interface GeneratedClient {
  readonly title: string;
  /** The name of the role, the database and the rule that its program creates. */
  readonly name: string;
  /** Why it cannot be made here, or null if it can. */
  readonly refusal: string | null;
  make(directory: string): Promise<void>;
  /** Runs its program, which reads `given.json`, and returns the printed lines. */
  run(directory: string): Promise<readonly string[]>;
}

const PROGRAMS = join(import.meta.dir, "programs");

/** It needs no package, and so no network. */
const PROJECT = `<Project Sdk="Microsoft.NET.Sdk"><PropertyGroup>
  <OutputType>Exe</OutputType><TargetFramework>net10.0</TargetFramework><UseAppHost>false</UseAppHost>
  <NuGetAudit>false</NuGetAudit><RunAnalyzers>false</RunAnalyzers><DebugType>none</DebugType>
</PropertyGroup></Project>`;
const NO_PACKAGE_SOURCES = "<configuration><packageSources><clear/></packageSources></configuration>";

/** The options and the settings are those of the manual. */
export const C_SHARP: GeneratedClient = {
  title: "NSwag's client for C#",
  name: "csharp",
  refusal: whyNoCSharp(),
  async make(directory) {
    const manual = await Bun.file(join(ROOT, "docs/reference/api.md")).text();
    const [, options = ""] = /^npx nswag ([^`]*)/m.exec(manual) ?? [];
    const [, settings = ""] = /^```csharp\n([^`]*)/m.exec(manual) ?? [];
    await runIn(directory, DOTNET, NSWAG, ...options.trim().split(/[\s\\]+/));
    await Bun.write(join(directory, "Settings.cs"), settings);
    await Bun.write(join(directory, "client.csproj"), PROJECT);
    await Bun.write(join(directory, "nuget.config"), NO_PACKAGE_SOURCES);
    copyFileSync(join(PROGRAMS, "read-all.cs"), join(directory, "Program.cs"));
    await runIn(directory, DOTNET, "build", "--disable-build-servers", "--verbosity", "quiet");
  },
  run: (directory) => runIn(directory, DOTNET, "bin/Debug/net10.0/client.dll"),
};

export const PYTHON_CLIENT: GeneratedClient = {
  title: "OpenAPI Generator's client for Python",
  name: "python",
  refusal: whyNoPython(),
  async make(directory) {
    const onlyCode = ["modelDocs", "modelTests", "apiDocs", "apiTests"].map((each) => `-D${each}=false`);
    const generate = ["generate", "-i", "openapi.json", "-g", "python", "--package-name", "guacamole"];
    await runIn(directory, "java", ...onlyCode, "-jar", OPENAPI_GENERATOR, ...generate);
    copyFileSync(join(PROGRAMS, "read-all.py"), join(directory, "program.py"));
  },
  run: (directory) => runIn(directory, PYTHON, "program.py"),
};

/** Returns the lines of the program's output. @throws {Error} with its output if it fails. */
async function runIn(directory: string, ...command: readonly string[]): Promise<readonly string[]> {
  const environment = {
    ...bareEnvironment(),
    HOME: directory,
    DOTNET_ROOT: dirname(DOTNET),
    DOTNET_CLI_TELEMETRY_OPTOUT: "1",
    DOTNET_NOLOGO: "1",
    DOTNET_GENERATE_ASPNET_CERTIFICATE: "false",
    DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE: "true",
    DOTNET_SYSTEM_GLOBALIZATION_INVARIANT: "1",
    DOTNET_TieredPGO: "0",
  };
  const { exitCode, stdout, stderr } = await Bun.$`nice ${command}`
    .cwd(directory)
    .env(environment)
    .nothrow()
    .quiet();
  if (exitCode !== 0) throw new Error(`${command.join(" ")}: ${`${stdout}${stderr}`.slice(-4000)}`);
  return stdout.toString().trim().split("\n");
}
