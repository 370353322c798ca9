/**
 * The parameters whose values are lists of names. PostgreSQL stores these values with its own quoting, so
 * equal lists can have different texts.
 */
const LIST_PARAMETERS: ReadonlySet<string> = new Set([
  "local_preload_libraries",
  "search_path",
  "session_preload_libraries",
  "shared_preload_libraries",
  "temp_tablespaces",
  "unix_socket_directories",
]);

/**
 * Splits the value of a list parameter into its names, and folds unquoted names to lower case. Returns null
 * if the parameter is not a list of names.
 *
 * @see PostgreSQL's `variable_is_guc_list_quote` and `SplitGUCList`.
 */
export function namesInSetting(name: string, value: string): readonly string[] | null {
  return LIST_PARAMETERS.has(name) ? splitList(value, (word) => word.toLowerCase()) : null;
}

/**
 * Splits a list of libraries from a configuration file. They are file names, so their case is kept.
 *
 * @see PostgreSQL's `SplitDirectoriesString`.
 */
export function librariesInSetting(value: string): readonly string[] {
  return splitList(value, (word) => word);
}

function splitList(value: string, foldUnquoted: (word: string) => string): readonly string[] {
  const matches = value.matchAll(/"((?:[^"]|"")*)"|[^\s,][^,]*/g);
  const names = [...matches].map(([word, quoted]) =>
    quoted === undefined ? foldUnquoted(word.trim()) : quoted.replaceAll('""', '"'),
  );
  // PostgreSQL stores an empty list as one empty name.
  return names.filter((each) => each !== "");
}

/** Checks whether two values of a parameter, as PostgreSQL's catalogs store them, mean the same. */
export function isSameSetting(name: string, a: string, b: string): boolean {
  const [namesOfA, namesOfB] = [namesInSetting(name, a), namesInSetting(name, b)];
  return namesOfA === null || namesOfB === null
    ? a === b
    : JSON.stringify(namesOfA) === JSON.stringify(namesOfB);
}
