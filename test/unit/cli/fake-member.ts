import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listenApi } from "../../../src/api/server/listen-api.ts";
import { SPEC_FILE_VALIDATOR } from "../../../src/api/spec/spec-form.ts";
import { err, ok } from "../../../src/base/result.ts";
import type { CliPorts } from "../../../src/cli/client/ports.ts";
import type { RecoverPorts } from "../../../src/cli/members/recover-ports.ts";
import { runProgram } from "../../../src/cli/program/program.ts";
import { certificateRequest } from "../../../src/host/identity/certificate-request.ts";
import { checkedApi, createFake, type Fake } from "../api/fixture.ts";

const nothing = async () => err("nothing is there");
const NOTHING_TO_RECOVER: RecoverPorts = {
  dataDirOf: nothing,
  inspect: nothing,
  plan: nothing,
  forceNewGroup: nothing,
  restore: nothing,
  setAddresses: nothing,
};

/** What one command line did. */
export interface Ran {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** The real API over a real Unix socket, with a fake member behind it, and the command line in front. */
export interface FakeMember {
  readonly fake: Fake;
  readonly socketPath: string;
  /** What `run`, `supervise` and `demo` were called with. */
  readonly started: unknown[];
  /** The paths of the reads that have asked to be held while a change is pending. */
  readonly heldPaths: readonly string[];
  readonly interrupt: AbortController;
  guacamole(argv: readonly string[], over?: Partial<CliPorts>): Promise<Ran>;
  /** Called instead of waiting. Unless a test replaces it, the members apply the `pg_hba.conf` rules then. */
  onSleep: () => void;
  close(): Promise<void>;
}

/** Of everything that is asked in this process: two commands never say the same. */
let ids = 0;

export async function startFakeMember(): Promise<FakeMember> {
  const directory = await mkdtemp(join(tmpdir(), "cli-"));
  const socketPath = join(directory, "api.sock");
  const fake = createFake();
  const api = checkedApi(fake.ports);
  const heldPaths: string[] = [];
  const handle: typeof api.handle = (request, ...rest) => {
    // The fake member's clock stands still, so a held request would never be answered.
    if (request.headers.has("x-wait-ms")) heldPaths.push(new URL(request.url).pathname);
    request.headers.delete("x-wait-ms");
    return api.handle(request, ...rest);
  };
  const listener = await listenApi({ ...api, handle }, { tcp: null, unixPath: socketPath });
  if (!listener.ok) throw new Error(listener.error);
  const started: unknown[] = [];
  const interrupt = new AbortController();
  const start = async (options: unknown) => {
    started.push(options);
    return 7;
  };
  let nowMs = 0;
  const member: FakeMember = {
    fake,
    socketPath,
    started,
    heldPaths,
    interrupt,
    onSleep: () => applyRules(member.fake),
    async guacamole(argv, over = {}) {
      let out = "";
      let err = "";
      const ports: CliPorts = {
        version: "1.2.3",
        env: { GUACAMOLE_SOCKET: socketPath },
        terminal: {
          isInteractive: false,
          hasColors: false,
          widthMax: () => null,
          out: (text) => {
            out += text;
          },
          err: (text) => {
            err += text;
          },
        },
        clock: {
          nowMs: () => nowMs,
          wallMs: () => nowMs,
          async sleep(durationMs) {
            nowMs += durationMs;
            member.onSleep();
          },
        },
        interrupted: interrupt.signal,
        stdoutClosedSignal: () => new AbortController().signal,
        newId: () => `key-${++ids}`,
        socketPathOf: async () => ok(socketPath),
        readClusters: nothing,
        lookUpName: async () => ({ isFollowed: true, address: "192.0.2.1" }),
        loadSpecSchema: async () => SPEC_FILE_VALIDATOR,
        readLine: async () => null,
        readSecret: async () => null,
        readNewSecret: async () => null,
        enterPressed: () => new Promise(() => {}),
        edit: async () => null,
        psql: async () => null,
        certificateRequest,
        recover: NOTHING_TO_RECOVER,
        migration: { check: nothing, run: nothing },
        clusterFiles: async () => ["/etc/guacamole/guacamole.toml"],
        release: async () => ({ ok: false, error: "there is nothing to release" }),
        stopPooler: nothing,
        shutdown: { run: async () => ({ kind: "done", text: "PostgreSQL is stopped." }), cancel: nothing },
        examineHost: async () => [],
        readHostFiles: async () => null,
        accessLocally: start,
        run: start,
        supervise: start,
        demo: start,
        ...over,
      };
      const code = await runProgram(ports, argv);
      return { code, out, err };
    },
    async close() {
      await listener.value.stop();
      await rm(directory, { recursive: true, force: true });
    },
  };
  return member;
}

function applyRules(fake: FakeMember["fake"]): void {
  const revision = fake.state?.spec.access?.revision ?? null;
  if (revision === null && fake.local?.access === undefined) return;
  const access = { revision, askedRevision: revision, problem: null };
  if (fake.local !== null) fake.local = { ...fake.local, access };
  for (const [id, seen] of fake.observations)
    fake.observations.set(id, { ...seen, status: { ...seen.status, access } });
}
