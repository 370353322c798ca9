/** The table of contents of a support bundle. */
import { renderBytes } from "../../base/byte-size.ts";
import type { MemberFiles } from "../../cluster/monitoring/support-files.ts";

export interface Bundle {
  /** The status as the asked member sees it, if no member has sent its own. Null: one has, or none answered. */
  readonly status: unknown;
  readonly members: readonly MemberFiles[];
  /** Why the cluster's members are not known. Null: they are. */
  readonly problem: string | null;
}

/** What could not be had, and why: a sentence each. */
export function gapsOf({ members, problem }: Bundle): readonly string[] {
  return [
    ...(problem === null ? [] : [`the cluster's state and the other members: ${problem}`]),
    ...members.flatMap(({ member, files, problem }) => [
      ...(problem === null ? [] : [`${files.length === 0 ? "all" : "a part"} of ${member}: ${problem}`]),
      ...files.flatMap(({ name, state, note }) => (state === "missing" ? `${member}/${name}: ${note}` : [])),
    ]),
  ];
}

/** The same as a paragraph. */
export function renderGaps(gaps: readonly string[]): string {
  if (gaps.length === 0) return "Nothing is missing.\n";
  return `Missing:\n${gaps.map((gap) => `  ${gap}\n`).join("")}`;
}

export const SENSITIVE =
  "Passwords, keys, tokens, commands and statements are left out. Names, addresses, paths and the reasons that people gave are not.\n";

/** `CONTENTS.txt` */
export function renderContents(bundle: Bundle, version: string, at: string): string {
  const lists = bundle.members.map(({ member, files, problem }) => {
    const lines = files.map(({ name, state, text, note }) => {
      const size = state === "included" ? renderBytes(Buffer.byteLength(text)) : state;
      return `  ${name.padEnd(26)}${size.padEnd(10)}${note ?? ""}`.trimEnd();
    });
    return `${[`members/${member}/`, ...lines, ...(problem === null ? [] : [`  Nothing${files.length === 0 ? "" : " else"}: ${problem}`])].join("\n")}\n`;
  });
  return [
    `Support bundle, made at ${at} by guacamole ${version}\n${SENSITIVE}`,
    renderGaps(gapsOf(bundle)),
    ...(bundle.status === null ? [] : ["status.json: the cluster, as the member that was asked sees it\n"]),
    ...lists,
  ].join("\n");
}
