/** What `initdb` decides about a cluster's data: how it is drawn, how it is asked for, and how PostgreSQL shows it. */
import type { SeededRandom } from "../support/seeded-random.ts";
import type { Shape } from "./shape.ts";
import type { Chosen } from "./subject.ts";

/** The first words are those of a plain `guacamole init`. Only adopted data can differ in the last three choices. */
export const DATA_SHAPES = {
  "segment-mb": ["4", "1", "2", "8", "16", "32", "64", "128", "256"],
  encoding: ["UTF8", "UTF8", "LATIN1", "SQL_ASCII"],
  "locale-provider": ["libc", "icu", "builtin"],
  checksums: ["yes", "no"],
  "group-access": ["no", "yes"],
} as const;

type DataShape = Chosen<typeof DATA_SHAPES>;

export const USUAL_DATA: DataShape = {
  "segment-mb": "4",
  encoding: "UTF8",
  "locale-provider": "libc",
  checksums: "yes",
  "group-access": "no",
};

/** Two segments above this size exceed PostgreSQL's default `min_wal_size`. */
const SMALL_SEGMENT_MB_MAX = 32;
const LARGEST_PERCENT = 60;

export const hasLargeSegments = (shape: Shape): boolean => Number(shape["segment-mb"]) > SMALL_SEGMENT_MB_MAX;

/** The builtin provider needs PostgreSQL 17. ICU knows no SQL_ASCII, and conda-forge builds PostgreSQL 16 without it. */
export function withPossibleData(shape: Shape): Shape {
  const { origin, major, encoding } = shape;
  if (origin !== "adopted") return { ...shape, ...USUAL_DATA, "segment-mb": shape["segment-mb"], encoding };
  const works = { libc: true, icu: major !== "16" && encoding !== "SQL_ASCII", builtin: Number(major) >= 17 };
  return works[shape["locale-provider"]] ? shape : { ...shape, "locale-provider": "libc" };
}

function segmentMbMax({ archive, "wal-disk": walDisk }: Shape): number {
  // The small disk holds too few large segments.
  if (walDisk === "small") return SMALL_SEGMENT_MB_MAX;
  // With an archive, each server writes a whole segment every ten seconds, and the disks are in memory.
  return archive === "no" ? 256 : 64;
}

/** Draws data that suits the rest of the shape, which stays as it is. */
export function drawData(random: SeededRandom, shape: Shape): Shape {
  const sizes = DATA_SHAPES["segment-mb"].filter((each) => Number(each) <= segmentMbMax(shape));
  // Few clusters can afford the two largest sizes, so most of those get one.
  const isLargest = sizes.includes("256") && random.chance(LARGEST_PERCENT);
  const choices = Object.entries<readonly string[]>({
    ...DATA_SHAPES,
    "segment-mb": isLargest ? sizes.slice(-2) : sizes,
  });
  const drawn = Object.fromEntries(choices.map(([name, words]) => [name, random.pick(words)]));
  return withPossibleData({ ...shape, ...drawn });
}

const localeOf = ({ encoding }: DataShape): string => (encoding === "UTF8" ? "C.UTF-8" : "C");

/** The options of `guacamole init`. */
export function initOptions(data: DataShape): readonly string[] {
  return ["--wal-segment-mb", data["segment-mb"], "--encoding", data.encoding, "--locale", localeOf(data)];
}

/** The options of `initdb`, for data that is adopted. */
export function initdbOptions(data: DataShape, major: string): readonly string[] {
  const provider = {
    libc: [],
    icu: ["--locale-provider=icu", "--icu-locale=en-US"],
    builtin: ["--locale-provider=builtin", `--builtin-locale=${localeOf(data)}`],
  };
  // Checksums are the default since PostgreSQL 18, and only that version has the option against them.
  const withoutChecksums = Number(major) >= 18 ? ["--no-data-checksums"] : [];
  return [
    `--wal-segsize=${data["segment-mb"]}`,
    `--encoding=${data.encoding}`,
    `--locale=${localeOf(data)}`,
    ...provider[data["locale-provider"]],
    ...(data.checksums === "yes" ? ["--data-checksums"] : withoutChecksums),
    ...(data["group-access"] === "yes" ? ["--allow-group-access"] : []),
  ];
}

/** `initdb` allows 64 segments of WAL, which with large ones would fill the machine's memory. */
export function walSizes(shape: Shape): Readonly<Record<string, string>> {
  const segmentMb = Number(shape["segment-mb"]);
  return hasLargeSegments(shape)
    ? { min_wal_size: `${2 * segmentMb}MB`, max_wal_size: `${3 * segmentMb}MB` }
    : {};
}

/** Asks a server for the shape of its data. The answer has the form of `describeData`. */
export const DATA_QUERY = `select concat_ws(' ', pg_size_bytes(current_setting('wal_segment_size')) / 1048576,
  pg_encoding_to_char(encoding), case datlocprovider when 'c' then 'libc' when 'i' then 'icu' else 'builtin' end,
  case current_setting('data_checksums') when 'on' then 'yes' else 'no' end,
  case current_setting('data_directory_mode') when '0750' then 'yes' else 'no' end)
  from pg_database where datname = current_database()`;

export function describeData(data: DataShape): string {
  return [
    data["segment-mb"],
    data.encoding,
    data["locale-provider"],
    data.checksums,
    data["group-access"],
  ].join(" ");
}
