/**
 * The layers of roadmap/0001-architecture.md as data: who may import whom, and which folder owns which outside thing.
 * Imports run downward only. A change here is a change of the architecture: write it down there first.
 */

export interface Layer {
  readonly folder: string;
  /** Folders, or single files (with their path under `src/`) where only a part of a folder is meant. */
  readonly mayImport: readonly string[];
  /** Single files of an allowed folder that stay closed. */
  readonly except?: readonly string[];
  /** A folder at the top of the repository whose files (not code) are compiled in. */
  readonly embeds?: string;
  /** npm packages and runtime modules that only their owners import. An npm package has a single owner. */
  readonly owns: readonly string[];
}

/** The real clock and random numbers. Lower layers get them as arguments, so that tests can give them others. */
const INJECTED = ["system/system-clock.ts", "system/system-random.ts"];

export const LAYERS: readonly Layer[] = [
  { folder: "base", mayImport: [], owns: [] },
  { folder: "cluster", mayImport: ["base"], owns: [] },
  { folder: "decision", mayImport: ["cluster", "base"], owns: [] },
  { folder: "disk", mayImport: ["base"], owns: [] },
  { folder: "system", mayImport: ["base"], owns: [] },
  { folder: "raft", mayImport: ["base"], owns: [] },
  {
    folder: "store",
    mayImport: ["raft/ports.ts", "raft/engine/message.ts", "disk", "cluster", "base"],
    embeds: "migrations/",
    owns: ["drizzle-orm", "bun:sqlite"],
  },
  {
    folder: "peer",
    mayImport: ["raft/ports.ts", "raft/engine/message.ts", "cluster", "base"],
    owns: ["@peculiar/x509", "reflect-metadata", "node:tls", "node:net"],
  },
  // Everything that knows the releases before the previous one.
  {
    folder: "migration",
    mayImport: ["peer", "store", "raft/engine/message.ts", "disk", "cluster", "base"],
    owns: [],
  },
  // The running member of a Raft group: its worker thread, and the client of that on the main thread.
  {
    folder: "consensus",
    mayImport: ["migration", "peer", "store", "raft", "disk", "cluster", "base"],
    owns: [],
  },
  {
    folder: "postgres",
    mayImport: ["system", "disk", "cluster", "base"],
    except: INJECTED,
    // The sockets are for the connection to a publisher, whose login the driver does not limit.
    owns: ["postgres", "node:tls", "node:net"],
  },
  {
    folder: "supervisor",
    mayImport: ["postgres", "system", "disk", "cluster", "base"],
    except: [...INJECTED, "postgres/probe.ts", "postgres/roles/catalog.ts"],
    owns: [],
  },
  // The work that a route and a loop both begin on other hosts.
  { folder: "job-launch", mayImport: ["decision", "cluster", "base"], owns: [] },
  {
    folder: "agent",
    mayImport: [
      "job-launch",
      "decision",
      "raft",
      "postgres",
      "supervisor",
      "system",
      "disk",
      "cluster",
      "base",
    ],
    except: INJECTED,
    owns: [],
  },
  {
    folder: "api",
    mayImport: ["job-launch", "system/http.ts", "system/runtime-sizes.ts", "decision", "cluster", "base"],
    owns: ["elysia", "@elysiajs/swagger", "@sinclair/typebox", "swagger-ui-dist", "jose"],
  },
  // How members with the same file find each other, before there is anything to agree with.
  { folder: "bootstrap", mayImport: ["system/http.ts", "cluster", "base"], owns: [] },
  {
    folder: "cli",
    mayImport: ["api", "system/http.ts", "system/runtime-sizes.ts", "disk/text-file.ts", "cluster", "base"],
    owns: ["commander", "@commander-js/extra-typings", "yaml"],
  },
  // A client like any other: of the API it knows the documents that come back, and nothing of how they are made.
  {
    folder: "demo",
    mayImport: [
      "cli",
      "api/status/cluster-documents.ts",
      "api/http/operation-document.ts",
      "postgres",
      "system",
      "cluster",
      "base",
    ],
    owns: [],
  },
  // Runs in the browser. Of the API it loads only words for documents; the rest are types.
  { folder: "console", mayImport: ["api", "cluster", "base"], owns: ["preact", "@preact/signals"] },
  // Run by `make package`, and no part of the executable. It takes the tested majors from `cluster`, and the schemas from `api`.
  { folder: "packaging", mayImport: ["api", "cluster", "base"], owns: [] },
  // The host's file and environment, read and checked.
  {
    folder: "config",
    mayImport: ["bootstrap", "api", "supervisor", "store", "system", "disk", "cluster", "base"],
    owns: ["smol-toml"],
  },
  // A process's own log, and the forwarding of logs to a container's output and to syslog.
  {
    folder: "logging",
    mayImport: ["config", "agent", "supervisor", "postgres", "disk", "cluster", "base"],
    owns: ["pino"],
  },
  // What the loops and the API need of their host: its supervisor, certificates, hooks, notifications and Kubernetes.
  {
    folder: "host",
    mayImport: [
      "config",
      "cli",
      "bootstrap",
      "api",
      "agent",
      "supervisor",
      "postgres",
      "consensus",
      "migration",
      "peer",
      "store",
      "raft",
      "decision",
      "system",
      "disk",
      "cluster",
      "base",
    ],
    owns: [],
  },
  // `guacamole recover`: after a lost majority, and from a backup.
  {
    folder: "recovery",
    mayImport: [
      "host",
      "config",
      "cli",
      "bootstrap",
      "api",
      "supervisor",
      "postgres",
      "consensus",
      "migration",
      "peer",
      "store",
      "raft",
      "system",
      "cluster",
      "base",
    ],
    owns: [],
  },
  // `guacamole doctor`: checks of a host that change nothing.
  {
    folder: "doctor",
    mayImport: [
      "host",
      "config",
      "cli",
      "bootstrap",
      "api",
      "agent",
      "supervisor",
      "postgres",
      "store",
      "system",
      "disk",
      "cluster",
      "base",
    ],
    owns: [],
  },
  {
    folder: "main",
    mayImport: [
      "doctor",
      "recovery",
      "host",
      "logging",
      "config",
      "demo",
      "cli",
      "bootstrap",
      "api",
      "agent",
      "job-launch",
      "supervisor",
      "postgres",
      "consensus",
      "migration",
      "peer",
      "store",
      "raft",
      "decision",
      "system",
      "disk",
      "cluster",
      "base",
    ],
    owns: [],
  },
];

/** Every subject of their layer uses these, so they import only types from the other folders of that layer. */
export const SHARED: readonly string[] = ["api/http/", "cli/client/"];

/** Has to be the very first thing that the entry file imports, or decorators of its owner's packages fail at start. */
export const FIRST_IN_ENTRY = { from: "src/main/run-command.ts", packageName: "reflect-metadata" };

/** Under these paths nothing but words and arithmetic: no runtime module at all. */
export const PURE: readonly string[] = ["base/", "cluster/", "decision/", "raft/engine/"];

/**
 * The safety core (`roadmap/0002-failover.md`) is the folder `safety` of each layer. Beside itself and `base` it may import only these files, which
 * define what it gets and returns. So no feature can change a proof, except through the facts that its callers pass.
 */
export const BESIDE_SAFETY: readonly string[] = [
  ...["applied", "consensus", "managed-settings", "observation", "probed-server", "state"].map(
    (name) => `cluster/${name}.ts`,
  ),
  "cluster/failover/timeouts.ts",
  "cluster/spec/spec.ts",
  ...["cluster-decision", "member-view", "plan"].map((name) => `decision/${name}.ts`),
  "disk/durable-file.ts",
  ...["configuration", "json-file", "postmaster", "failover/watchdog"].map((name) => `supervisor/${name}.ts`),
  ...["process/host-alarm", "process/host-time", "socket/protocol", "socket/refused"].map(
    (name) => `supervisor/${name}.ts`,
  ),
];

/** The core loads no code of these subjects, however far away it is imported. */
export const KEPT_OUT_OF_SAFETY: readonly string[] = [
  "adopt",
  "backup",
  "kubernetes",
  "major-upgrade",
  "members",
  "pooler",
  "replication",
  "site",
];

/** What the supervisor must stay free of, however far away it is imported: it has to stay small. */
export const TOO_HEAVY_FOR_SUPERVISOR: readonly string[] = ["elysia", "drizzle-orm", "postgres"];
