/** What differs where PostgreSQL's programs are those of a container image, which `PG_MAJOR` shows: the stock image sets it. */
import { whyUntested } from "../cluster/members/tested-majors.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** The major of new data: the image's own, and not a newer one that was added for an upgrade. Null: the usual choice. */
export function majorOfImage(environment: Environment): number | null {
  const named = environment["PG_MAJOR"] ?? "";
  return /^\d+$/.test(named) && whyUntested(Number(named)) === null ? Number(named) : null;
}

/** How to get the programs of `major` there, since nothing is installed in a container. Null: this is a host. */
export function wayOutInImage(major: number, environment: Environment = process.env): string | null {
  return environment["PG_MAJOR"] === undefined
    ? null
    : `run an image that has PostgreSQL ${major}, such as one of 'make image SECOND_MAJOR=${major}'`;
}
