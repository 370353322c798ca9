/**
 * A supervisor of this build reads the record files of earlier releases with the same meaning, and its answers and records have all that
 * the previous release reads in them. It may add fields. `make record-release TESTS=test/postgres/released-supervisor.test.ts` asks the
 * previous release's binary anew.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { basename, join } from "node:path";
import { whyNoPgBouncer } from "../support/pooler/pgbouncer.ts";
import { at, fieldsOf } from "../support/released-supervisor/plain-json.ts";
import {
  listenTo,
  type Recording,
  readRecording,
  readScenes,
  WHY_NO_MAJORS,
  withBuild,
  writeRecording,
} from "../support/released-supervisor/recording.ts";
import { meaningOf, type Scene } from "../support/released-supervisor/scenes.ts";
import { IS_RECORDING } from "../support/releases/fixtures.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import { loadRelease } from "../support/releases/released-source.ts";
import { chosenReleases, LAST_RELEASE, RELEASE_0_4_0, releasesFrom } from "../support/releases/releases.ts";
import { testedBinary } from "../support/tested-binary.ts";

const refusal =
  WHY_NO_MAJORS ?? whyNoPgBouncer() ?? (Bun.which("pgbackrest") === null ? "pgBackRest is missing" : null);

function meaningsTo(binary: string, scenes: readonly Scene[]): Promise<readonly object[]> {
  return withBuild(binary, async (root, programs) => {
    const meanings: object[] = [];
    for (const [number, scene] of scenes.entries())
      meanings.push(await meaningOf(scene, join(root, `${number}`), programs));
    return meanings;
  });
}

async function record(): Promise<void> {
  const binary = releasedBinary(LAST_RELEASE);
  const { exchanges, events, scenes } = await listenTo(binary);
  const meanings = await meaningsTo(binary, scenes);
  await withBuild(binary, async (root) => {
    const { parseEnvelope } = await loadRelease<{ parseEnvelope(line: string): object }>(
      LAST_RELEASE,
      join(root, "release"),
      ["supervisor/socket/parse-request"],
    );
    writeRecording({
      exchanges: exchanges.map((each) => ({ ...each, read: parseEnvelope(each.asked) })),
      events,
      scenes: scenes.map((scene, number) => ({ ...scene, meaning: meanings[number] ?? {} })),
    });
  });
}

/** No member of the previous release reads these fields of its supervisor. */
const UNREAD =
  /\b(?:clonesFromBackups|knowsSites|knowsWalDisk|tellsHeadway|hearsLooks|canTrim|usesPush|host\.isGuarded)\b/;

/** Release 0.4.0 also leaves some notes of programs that have ended, which mean nothing. */
function withoutUnread(meaning: object): object {
  return JSON.parse(JSON.stringify(meaning), (name, value) =>
    name.endsWith("-program.json") || UNREAD.test(name) ? undefined : value,
  );
}

/** Whether these are there depends on the moment of the answer. */
const FLEETING =
  /\.(?:work|progress|running|pools|pendingMs|lastSyncMs|segmentLsn)\b|^event\.(?:progress|sent-all)/;

/** Of the answers to each kind of request, of the look that all of them have, of each kind of event, and of each record file. */
function fieldsIn({ exchanges, events, scenes }: Recording): ReadonlySet<string> {
  const ofAnswers = exchanges.flatMap(({ asked, answered }) => {
    const { look, ...answer }: Record<string, unknown> = JSON.parse(answered).response;
    const kind = `${at(JSON.parse(asked), "request.kind")}`;
    return [
      ...fieldsOf(answer, kind),
      ...(look === undefined ? [] : [`${kind} has a look`, ...fieldsOf(look, "look")]),
    ];
  });
  const ofEvents = events
    .map((line) => at(JSON.parse(line), "event"))
    .flatMap((event) => fieldsOf(event, `event.${at(event, "kind")}`));
  const ofRecords = scenes
    .flatMap(({ files }) => Object.entries(files))
    .filter(([path]) => path.endsWith(".json"))
    .flatMap(([path, text]) =>
      fieldsOf(JSON.parse(text ?? ""), path.startsWith("backups/") ? "a backup's note" : basename(path)),
    );
  return new Set(
    [...ofAnswers, ...ofEvents, ...ofRecords].filter((field) => !FLEETING.test(field) && !UNREAD.test(field)),
  );
}

describe.skipIf(refusal !== null).each(chosenReleases(releasesFrom(RELEASE_0_4_0)))(
  `after release $version${refusal === null ? "" : ` (${refusal})`}`,
  (release) => {
    if (IS_RECORDING && release === LAST_RELEASE) beforeAll(record);

    test("its record files have the same meaning", async () => {
      const scenes = readScenes(release);
      const meanings = await meaningsTo(testedBinary(), scenes);
      for (const [number, { name, meaning }] of scenes.entries())
        expect({ name, meaning: meanings[number] }).toMatchObject({
          name,
          meaning: withoutUnread(meaning),
        });
    });

    if (release === LAST_RELEASE)
      test("its requests are carried out, and no field of an answer, an event or a record is gone", async () => {
        const present = fieldsIn(await listenTo(testedBinary()));
        expect([...fieldsIn(readRecording())].filter((field) => !present.has(field))).toEqual([]);
      });
  },
);
