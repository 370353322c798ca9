/** The limits of what is recorded of a request. */
const NAMES_MAX = 20;
const NAME_CHARACTERS_MAX = 100;

/** The keys in a body as paths, without the values, which may be secrets. */
export function namedIn(body: object | null): readonly string[] {
  const names = pathsIn(body, "").take(NAMES_MAX).toArray();
  return names.map((name) => name.slice(0, NAME_CHARACTERS_MAX));
}

function* pathsIn(value: unknown, path: string): Generator<string> {
  let isLeaf = true;
  for (const [inner, each] of partsOf(value, path)) {
    isLeaf = false;
    yield* pathsIn(each, inner);
  }
  if (isLeaf && path !== "") yield path;
}

/** One at a time, since only the first few of millions are wanted. */
function* partsOf(value: unknown, path: string): Generator<readonly [string, unknown]> {
  if (Array.isArray(value)) for (const [index, each] of value.entries()) yield [`${path}[${index}]`, each];
  else if (typeof value === "object" && value !== null)
    for (const name of Object.keys(value))
      yield [path === "" ? name : `${path}.${name}`, Reflect.get(value, name)];
}
