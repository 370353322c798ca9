/**
 * The lines of the previous release on the supervisor's socket are read with the same meaning, at both ends. Fields may be added to what is read.
 * `test/postgres/released-supervisor.test.ts` records them.
 */
import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { connectSupervisor } from "../../../src/supervisor/socket/client.ts";
import { parseEnvelope } from "../../../src/supervisor/socket/parse-request.ts";
import { patientClock } from "../../support/postgres/postgres-clock.ts";
import { at } from "../../support/released-supervisor/plain-json.ts";
import { readRecording } from "../../support/released-supervisor/recording.ts";
import { releasedText } from "../../support/releases/released-source.ts";
import { LAST_RELEASE, type Release, whyNoHistory } from "../../support/releases/releases.ts";

/** These need what the conversation's hosts lack: a pgBackRest that knows their major, an archive with half a file, a disk that hangs. */
const UNRECORDED = ["change-stanza", "isCutShort", "disks"];
/** No member of the previous release asks for this. */
const UNASKED = "understands";

/** The kinds of request, the fields of answers, and the kinds of event, out of the release's sources. */
function namesOf(release: Release): readonly string[] {
  const namesIn = (file: string, pattern: RegExp) =>
    [...releasedText(release, `src/${file}.ts`).matchAll(pattern)].map(([, name = ""]) => name);
  const events = /export type SupervisorEvent =.*?;$(?!\n )/ms;
  const [union = ""] = events.exec(releasedText(release, "src/supervisor/socket/protocol.ts")) ?? [];
  const ofEvents = [...union.matchAll(/readonly kind: "([a-z-]+)"/g)].map(([, name = ""]) => name);
  const declared = ["supervisor/socket/messages", "cluster/machine-request"].flatMap((file) => [
    ...namesIn(file, /^ {2}"?([a-z-]+)"?: message\(/gm),
    ...namesIn(file, /(?:(?:trusted|parseUnchecked)<\{\s+|; )readonly (\w+)\??:/g),
  ]);
  return [...declared, ...ofEvents];
}

describe("with the previous release", () => {
  const { exchanges, events } = readRecording();

  test("a supervisor reads each request as that release's does", () => {
    for (const { asked, read } of exchanges)
      expect({ asked, read: parseEnvelope(asked) }).toMatchObject({ asked, read });
  });

  test("a member writes each request so that nothing of it is lost, and reads each answer and event", async () => {
    const directory = mkdtempSync("/tmp/gcm-");
    const socketPath = join(directory, "supervisor.sock");
    let [heard, answer] = ["", ""];
    const supervisor = createServer((socket) => {
      createInterface({ input: socket }).on("line", (line) => {
        const before = heard === "" ? events : [];
        heard = line;
        const answered = answer.replace(/^\{"id":\d+/, `{"id":${at(JSON.parse(line), "id")}`);
        socket.write(`${[...before, answered].join("\n")}\n`);
      });
    });
    await new Promise<void>((resolve) => supervisor.listen(socketPath, resolve));
    try {
      const client = await connectSupervisor({ socketPath, clock: patientClock });
      if (!client.ok) throw new Error(client.error);
      const told: unknown[] = [];
      client.value.onEvent((event) => told.push({ event }));
      for (const { asked, answered, read } of exchanges) {
        const envelope = parseEnvelope(asked);
        if (!envelope.ok) continue;
        answer = answered;
        expect(await client.value.request(envelope.value.request)).toMatchObject(
          JSON.parse(answered).response,
        );
        expect(JSON.parse(heard)).toMatchObject({ request: at(read, "value.request") });
      }
      expect(told).toMatchObject(events.map((line) => JSON.parse(line)));
      client.value.close();
    } finally {
      supervisor.close();
      rmSync(directory, { recursive: true });
    }
  });

  test.skipIf(whyNoHistory(LAST_RELEASE) !== null)(
    "each kind of request, answer and event of that release is recorded (needs the git history)",
    () => {
      const done = exchanges
        .map(({ asked, answered }) => ({ ...JSON.parse(asked), ...JSON.parse(answered) }))
        .filter(({ response }) => response.ok);
      const recorded = new Set([
        ...done.flatMap(({ request, response }) => [request.kind, ...Object.keys(response)]),
        ...events.map((line) => at(JSON.parse(line), "event.kind")),
      ]);
      const known = namesOf(LAST_RELEASE).filter((name) => name !== UNASKED);
      expect(known.length).toBeGreaterThan(90);
      expect(known.filter((name) => !recorded.has(name) && !UNRECORDED.includes(name))).toEqual([]);
    },
  );
});
