/** What a build's supervisors said and wrote in the conversation. */
import { chownSync, mkdtempSync, rmSync } from "node:fs";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { allMajors } from "../postgres/postgres-majors.ts";
import { readFixture, writeFixture } from "../releases/fixtures.ts";
import { InstalledBinary } from "../releases/installed-binary.ts";
import { LAST_RELEASE, type Release } from "../releases/releases.ts";
import { converse } from "./chapters.ts";
import { converseAsOf050 } from "./chapters-0-5-0.ts";
import { converseAsOf060 } from "./chapters-0-6-0.ts";
import { converseAsOf070 } from "./chapters-0-7-0.ts";
import { converseAsOf080 } from "./chapters-0-8-0.ts";
import { converseAsOf090 } from "./chapters-0-9-0.ts";
import { Conversation } from "./conversation.ts";
import type { Scene } from "./scenes.ts";
import type { Exchange, Programs } from "./spoken-host.ts";

export interface Recording {
  readonly exchanges: readonly Exchange[];
  readonly events: readonly string[];
  readonly scenes: readonly Scene[];
}

/** The same with what the release made of it. */
export interface ReleasedRecording extends Recording {
  /** `read`: by its parser. */
  readonly exchanges: readonly (Exchange & { readonly read: object })[];
  readonly scenes: readonly (Scene & { readonly meaning: object })[];
}

const FIXTURE = "supervisor.json.zst";

/** The recording of the previous release. */
export function readRecording(): ReleasedRecording {
  return JSON.parse(readFixture(LAST_RELEASE, FIXTURE));
}

/** The files that a release has stored. They are all that is kept of a recording before the previous release's. */
export function readScenes(release: Release): ReleasedRecording["scenes"] {
  return JSON.parse(readFixture(release, FIXTURE)).scenes;
}

export function writeRecording(recording: ReleasedRecording): void {
  // The paths of programs would tell where the recording clone was.
  const text = JSON.stringify(recording, null, 1).replaceAll(/(?:\/[\w.-]+)+\/\.tools\//g, "/tools/");
  writeFixture(LAST_RELEASE, FIXTURE, `${text}\n`);
}

/** The scenes have control files of these two. */
const [FROM, TO] = [17, 18].map((wanted) => allMajors().find(({ major }) => major === wanted));

export const WHY_NO_MAJORS = FROM === undefined || TO === undefined ? "PostgreSQL 17 or 18 is missing" : null;

/** @param body gets an empty directory of PostgreSQL's user, whose name is short enough for sockets. */
export async function withBuild<Value>(
  binary: string,
  body: (root: string, programs: Programs) => Promise<Value>,
): Promise<Value> {
  if (FROM === undefined || TO === undefined) throw new Error(`${WHY_NO_MAJORS}`);
  const [installed, root] = [new InstalledBinary(binary), mkdtempSync("/tmp/gcm-")];
  const { uid, gid } = postgresUser();
  chownSync(root, uid, gid);
  try {
    return await body(root, { binary: installed.path, majors: [FROM, TO] });
  } finally {
    rmSync(root, { recursive: true, force: true });
    installed.remove();
  }
}

/** Keys and the pieces of an upgraded database are left out. */
function shortened(line: string): string {
  return line
    .replace(/"-----BEGIN [^"]*"/g, '"a PEM text\\n"')
    .replace(/(?<="(?:piece|data)":"[\w+/]{16})[\w+/=]+/g, "");
}

/** The binary is asked all that a member of the previous release asks. */
export function listenTo(binary: string): Promise<Recording> {
  return withBuild(binary, async (root, programs) => {
    const talk = new Conversation(root, programs);
    try {
      await converse(talk);
      await converseAsOf050(talk);
      await converseAsOf060(talk);
      await converseAsOf070(talk);
      await converseAsOf080(talk);
      await converseAsOf090(talk);
    } finally {
      await talk.end();
    }
    return {
      exchanges: talk.hosts
        .flatMap(({ exchanges }) => exchanges)
        .map(({ asked, answered }) => ({ asked: shortened(asked), answered: shortened(answered) })),
      events: talk.hosts.flatMap(({ events }) => events),
      scenes: talk.scenes,
    };
  });
}
