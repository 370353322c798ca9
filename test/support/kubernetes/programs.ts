/** Kubernetes' control plane, kubectl and Helm from conda-forge: `bun test/support/kubernetes/programs.ts` brings them. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { canFetchPostgres, fetchFromConda } from "../postgres/fetch-postgres.ts";
import { ROOT } from "../source-tree.ts";

const PACKAGES = ["kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm=4", "etcd"];

export const CHART = join(ROOT, "src/packaging/helm/guacamole");

export const programPath = (name: string): string => join(ROOT, ".tools/kubernetes/bin", name);

/** Null: they are there. */
export function whyNoKubernetes(): string | null {
  return existsSync(programPath("helm"))
    ? null
    : "there is no Kubernetes: install micromamba, and run 'bun test/support/kubernetes/programs.ts'";
}

export function fetchKubernetes(): void {
  if (canFetchPostgres()) fetchFromConda("kubernetes", PACKAGES, join(ROOT, ".tools"));
}

if (import.meta.main) fetchKubernetes();
