/**
 * What guacamole does differently if PostgreSQL's programs come from a container image. That case is
 * recognized by the environment variable `PG_MAJOR`, which the official PostgreSQL image sets.
 */
import { whyUntested } from "../cluster/members/tested-majors.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the major version for new data: the image's own, and not a newer one that was added for an upgrade.
 * Returns null outside an image or for an untested version, and the usual choice then applies.
 */
export function majorOfImage(environment: Environment): number | null {
  const imageMajor = environment["PG_MAJOR"] ?? "";
  return /^\d+$/.test(imageMajor) && whyUntested(Number(imageMajor)) === null ? Number(imageMajor) : null;
}

/**
 * Returns the advice on how to get the programs of `major` in a container, where nothing can be installed.
 * Returns null outside a container image.
 */
export function containerInstallAdvice(major: number, environment: Environment = process.env): string | null {
  return environment["PG_MAJOR"] === undefined
    ? null
    : `run an image that has PostgreSQL ${major}, such as one of 'make image SECOND_MAJOR=${major}'`;
}
