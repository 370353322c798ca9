/** A file with many independent cases can be run in several processes at once, each of which takes a share of the cases. */

/** The `index`th of `count` shares, from 1 on. */
export interface Share {
  readonly index: number;
  readonly count: number;
}

/** @throws {Error} unless the text is like `2/8`. */
export function parseShare(text: string): Share {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count) throw new Error(`'${text}' is no share: the second of eight is 2/8`);
  return { index, count };
}

/** Deals the items out in turn. The share of this run is `GUACAMOLE_TEST_SHARE`, and without that variable it has all of them. */
export function shareOf<Item>(
  all: readonly Item[],
  { index, count }: Share = parseShare(process.env["GUACAMOLE_TEST_SHARE"] ?? "1/1"),
): Item[] {
  return all.filter((_, at) => at % count === index - 1);
}
