/** What `make mutants` mutates. */

export interface Area {
  /** Globs of source files. Each has the functions that are mutated, or "all". */
  readonly sources: Readonly<Record<string, "all" | readonly string[]>>;
  /** The folders or files whose tests may kill a mutant, if `make test` has them. Earlier ones are tried first. */
  readonly tests: readonly string[];
  /** These run only with `THOROUGH=1`, for the mutants that all other tests let through. */
  readonly simulations: readonly string[];
}

const units = (...names: readonly string[]): readonly string[] => names.map((name) => `test/unit/${name}`);

export const AREAS: Readonly<Record<string, Area>> = {
  safety: {
    sources: { "src/*/safety/**/*.ts": "all" },
    tests: units("*/safety"),
    simulations: ["test/simulation/control-plane"],
  },
  raft: {
    sources: { "src/raft/engine/*.ts": "all" },
    tests: [...units("raft"), "test/transcripts"],
    simulations: ["test/simulation/raft"],
  },
  disk: {
    sources: {
      "src/disk/durable-file.ts": "all",
      "src/store/database.ts": [
        "createDirectoryDurably",
        "configurePragmas",
        "setPragma",
        "runInTransaction",
      ],
      "src/store/sqlite-log-store.ts": ["commit", "#transact", "#setSyncMode", "#storeHardState"],
    },
    tests: units("{disk/durable-file,store/transactions}.test.ts", "disk", "store"),
    simulations: [],
  },
  authorization: {
    sources: {
      "src/api/http/access.ts": "all",
      "src/api/http/credential.ts": ["parseToken", "hashSecret", "secretMatches"],
      "src/cluster/identity/apply-tokens.ts": ["isExpired"],
      "src/api/identity/{identity-gate,identity-token,presented-certificate}.ts": "all",
      "src/api/console/{session,ticket,ticket-gate}.ts": "all",
    },
    tests: units(
      "api/{identity/authorize,identity/identity-token,identity/presented-certificate,identity/claim-scopes,console/ticket}.test.ts",
      "api",
      "cluster/identity",
    ),
    simulations: [],
  },
};
