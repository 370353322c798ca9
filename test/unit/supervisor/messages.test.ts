import { afterEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../../src/base/clock.ts";
import type { Epoch } from "../../../src/base/ids.ts";
import type { Result } from "../../../src/base/result.ts";
import { PROBE_UPSTREAM_MS_MAX } from "../../../src/postgres/replication/probe-upstream.ts";
import { ask } from "../../../src/supervisor/socket/ask.ts";
import { connectSupervisor } from "../../../src/supervisor/socket/client.ts";
import { LineFraming } from "../../../src/supervisor/socket/line-framing.ts";
import { deadlineMsOf, MESSAGES } from "../../../src/supervisor/socket/messages.ts";
import {
  type Envelope,
  type MalformedRequest,
  parseEnvelope,
} from "../../../src/supervisor/socket/parse-request.ts";
import type { SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";
import { RequestRefused } from "../../../src/supervisor/socket/refused.ts";
import { patientClock } from "../../support/postgres/postgres-clock.ts";
import { readRecording } from "../../support/released-supervisor/recording.ts";
import { loadRelease } from "../../support/releases/released-source.ts";
import { LAST_RELEASE, whyNoHistory } from "../../support/releases/releases.ts";
import { wording } from "../../support/wording/wording.ts";

type Parse = (line: string) => Result<Envelope, MalformedRequest>;

const KINDS = Object.keys(MESSAGES);

/** A new kind of message needs a request here. */
const SAMPLES: readonly SupervisorRequest[] = [
  ...readRecording().exchanges.flatMap(({ asked }) => {
    const envelope = parseEnvelope(asked);
    return envelope.ok ? [envelope.value.request] : [];
  }),
  { kind: "end-host", begin: { withinMs: 180_000, drainMs: 60_000, isFinal: true } },
  { kind: "end-sessions", sparedPids: [10, 11], lockHolderPid: 12 },
  { kind: "follow-end", word: { step: "handing-over", awaited: "the switchover" } },
  { kind: "hand-over", dropsWatchdog: true },
  { kind: "prepare-copy-storage", parent: "/staging", originals: ["/backup/base"] },
  { kind: "read-limits" },
];

describe("the declarations", () => {
  test.each(KINDS)("%s has a deadline, and arrives as it was sent", (kind) => {
    const requests = SAMPLES.filter((each) => each.kind === kind);
    expect(requests.length).toBeGreaterThan(0);
    for (const request of requests) {
      expect(deadlineMsOf(request)).toBeWithin(1_000, 2 ** 31);
      expect(parseEnvelope(JSON.stringify({ id: 1, request }))).toEqual({
        ok: true,
        value: { id: 1, request },
      });
    }
  });

  test.each([
    [{ kind: "clone" }, 86_400_000],
    [{ kind: "fetch-wal" }, 86_400_000],
    [{ kind: "rewind" }, 3_600_000],
    [{ kind: "discard-upgrade" }, 3_600_000],
    [{ kind: "forget-restore" }, 600_000],
    [{ kind: "describe-restore", isPatient: true }, 600_000],
    [{ kind: "list-backups", isPatient: true }, 600_000],
    [{ kind: "list-backups" }, 130_000],
    [{ kind: "stop", deadlineMs: 2_000 }, 60_000],
    [{ kind: "stop", deadlineMs: 300_000 }, 320_000],
    [{ kind: "drain-pooler", withinMs: 30_000 }, 31_000],
    [{ kind: "try-upstream" }, 2 * PROBE_UPSTREAM_MS_MAX],
  ] as const)("slow work has its time: %j", (request, leastMs) => {
    expect(deadlineMsOf(request)).toBeGreaterThanOrEqual(leastMs);
  });

  test("a supervisor that hangs does not hold up the member's loop", () => {
    expect(deadlineMsOf({ kind: "look" })).toBe(2_000);
    expect(deadlineMsOf({ kind: "extend-lease" })).toBe(1_000);
  });

  test.each(["pledge", "promote", "stop", "configure", "reload", "extend-lease", "release-lease"] as const)(
    "%s stands in no queue, holds back the next supervisor, and is closed to an old member",
    (kind) => {
      expect(MESSAGES[kind].lane).toBe("beside");
      expect(MESSAGES[kind].isOpenToOldMember).toBeUndefined();
    },
  );
});

describe("a member's client", () => {
  const cleanUps: (() => void)[] = [];
  afterEach(() => {
    for (const cleanUp of cleanUps.splice(0).reverse()) cleanUp();
  });

  function scratch(): string {
    const directory = mkdtempSync("/tmp/gcm-");
    cleanUps.push(() => rmSync(directory, { recursive: true }));
    return directory;
  }

  /** Connects to a supervisor that reads with `parse`, and adds `answer` to each response. Null: it does not respond. */
  async function connect(parse: Parse, answer: object | null, clock: Clock = patientClock) {
    const [socketPath, framing] = [join(scratch(), "socket"), new LineFraming()];
    const responseTo = (read: ReturnType<Parse>) =>
      read.ok
        ? { id: read.value.id, response: { ok: true, look: {}, ...answer } }
        : { id: read.error.id, response: { ok: false, code: "unavailable", message: read.error.message } };
    const listener = Bun.listen({
      unix: socketPath,
      socket: {
        data: (socket, chunk) => {
          for (const line of framing.push(chunk)) {
            if (answer !== null) socket.write(`${JSON.stringify(responseTo(parse(line)))}\n`);
          }
        },
      },
    });
    cleanUps.push(() => listener.stop(true));
    const client = await connectSupervisor({ socketPath, clock });
    if (!client.ok) throw new Error(client.error);
    cleanUps.push(() => client.value.close());
    return { client: client.value };
  }

  // A kind that the previous release lacks must not be sent to its supervisor, which can outlive its member.
  test.skipIf(whyNoHistory(LAST_RELEASE) !== null)(
    "is understood by the previous release (needs the git history)",
    async () => {
      const released = await loadRelease<{ parseEnvelope: Parse }>(LAST_RELEASE, join(scratch(), "release"), [
        "supervisor/socket/parse-request",
      ]);
      const { client } = await connect(released.parseEnvelope, {});
      // This kind goes only to a supervisor that reports whether its server is closed.
      const mayBeRefused = ["end-sessions"];
      for (const request of SAMPLES.filter(({ kind }) => !mayBeRefused.includes(kind)))
        expect({ request, ...(await client.request(request)) }).toMatchObject({ request, ok: true });
    },
  );

  test("hears a refusal of a wrong field", async () => {
    const { client } = await connect(parseEnvelope, {});
    const refusal = await ask(client, { kind: "forget-wal", wal: "x" }).catch((error: unknown) => error);
    expect(refusal).toBeInstanceOf(RequestRefused);
    expect(refusal).toMatchObject({ code: "unavailable" });
  });

  test("does not take a missed deadline for a refusal", async () => {
    const hasty = { ...patientClock, sleep: async () => {} };
    const { client } = await connect(parseEnvelope, null, hasty);
    const missed = await ask(client, { kind: "pledge", epoch: 1 as Epoch }).catch((error: unknown) => error);
    expect(missed).not.toBeInstanceOf(RequestRefused);
    expect(String(missed)).toContain(wording("did-not-answer-within-ms", "pledge", "10"));
  });
});
