/**
 * Installs the generators and compilers of clients in other languages into `.tools`. Tests have no network, so the runner does this first.
 * `bun test/support/generated-clients/install.ts` does it too.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fetchDebianPackages } from "../hosts/debian-program.ts";
import { canFetchPostgres, fetchFromConda } from "../postgres/fetch-postgres.ts";
import { ROOT } from "../source-tree.ts";

/** Below the clone. */
export const GENERATORS_DIRECTORY = ".tools/client-generators";
const INSTALLED = join(ROOT, GENERATORS_DIRECTORY);
const PACKAGES = join(INSTALLED, "npm/node_modules");

export const DOTNET = join(INSTALLED, "dotnet/lib/dotnet/dotnet");
export const NSWAG = join(PACKAGES, "nswag/bin/binaries/Net100/dotnet-nswag.dll");
export const OPENAPI_GENERATOR = join(
  PACKAGES,
  "@openapitools/openapi-generator-cli/bin/openapi-generator.jar",
);
export const PYTHON = join(INSTALLED, "python/python3");

/** The later packages of OpenAPI Generator do not contain it, but download it from Maven Central. */
const FROM_NPM = ["nswag@14.7.1", "@openapitools/openapi-generator-cli@1.0.18-4.3.1"];
const FROM_DEBIAN = ["python3", "python3-urllib3", "python3-six", "python3-dateutil", "python3-certifi"];

/** Returns why no C# client can be made here, or null if one can. */
export function whyNoCSharp(): string | null {
  return existsSync(DOTNET) && existsSync(NSWAG) ? null : "there is no .NET with NSwag: install micromamba";
}

/** Returns why no Python client can be made here, or null if one can. */
export function whyNoPython(): string | null {
  if (Bun.which("java") === null) return "java is not installed";
  return existsSync(PYTHON) && existsSync(OPENAPI_GENERATOR)
    ? null
    : "there is no Python with urllib3 in .tools: root gets it with the package mmdebstrap";
}

/** Leaves out what this machine cannot get. @throws {Error} with what an installer says. */
export function fetchClientGenerators(): void {
  if (canFetchPostgres()) fetchFromConda("client-generators/dotnet", ["dotnet=10"], join(ROOT, ".tools"));
  fetchDebianPackages(join(INSTALLED, "python"), { packages: FROM_DEBIAN, programs: ["python3"] });
  if (existsSync(NSWAG) && existsSync(OPENAPI_GENERATOR)) return;
  const options = ["--prefix", join(INSTALLED, "npm"), "--cache", join(ROOT, ".tools/npm-cache")];
  const { success, stderr } = Bun.spawnSync(["npm", "install", "--ignore-scripts", ...options, ...FROM_NPM]);
  if (!success) throw new Error(`npm could not install ${FROM_NPM.join(" ")}: ${stderr}`);
}

if (import.meta.main) fetchClientGenerators();
