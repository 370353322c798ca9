/** Renders the spec as YAML, with a comment for each section. */
import { Document, isMap, isScalar, visit } from "yaml";
import type { SpecBody } from "../../api/spec/spec-body.ts";

type Section = keyof SpecBody;

/**
 * The comment at the top of an export. This text and the sections' comments keep their wording, because
 * exports are kept in version control, where a diff should show only changed settings.
 */
const HEADER_COMMENT = ` What is wanted of the cluster. 'guacamole apply -f FILE' wants all of this, as one change or not at all.
 A section that is taken out stays as it is; null is its default. What is *** is a secret, and stays what it is.`;

/** The comment before each section, in the order in which the file lists the sections. */
export const SECTION_COMMENTS: Readonly<Record<Section, string>> = {
  members: " The members' tags ('guacamole member set'). Those that are not named stay as they are.",
  durability: " How commits are kept ('guacamole topology').",
  failover: " When a failover happens by itself.",
  placement: " The zone in which the primary should be, and whether it returns there by itself.",
  timing: " How fast it is seen that somebody is gone.",
  consensus: " How many members vote at most.",
  postgres:
    " PostgreSQL's parameters; a member's own count more than its role's, and those more than the cluster's.",
  replication: " Who receives WAL from whom, and how late ('guacamole slot', 'guacamole topology').",
  cache: " Whether standbys keep the primary's hot blocks in memory ('guacamole topology').",
  backups: " When backups are made and rehearsed, and how long they are kept ('guacamole backup set').",
  maintenance: " When pending restarts happen by themselves ('guacamole maintenance window').",
  pooler: " How PgBouncer pools on the hosts that have it ('guacamole pooler set').",
  access: " Who may connect: rules as in pg_hba.conf, in order; guacamole's own come before them.",
  declared:
    " Roles and databases, kept so on the primary. Whatever is not named stays there as it is. No passwords here.",
  breakGlass: " What is asked of break-glass access.",
  identity: " Who else vouches for callers of the API, and for what ('guacamole identity-provider').",
};

/**
 * Renders the spec file with all sections, or with the sections in `only`. The same spec always gives the
 * same text.
 */
export function renderSpecFile(spec: SpecBody, only?: readonly Section[]): string {
  const sectionKeys = only ?? (Object.keys(SECTION_COMMENTS) as Section[]);
  const sections = sectionKeys
    .filter((key) => only !== undefined || key !== "replication" || hasReplication(spec))
    .flatMap((key) => (spec[key] === undefined ? [] : [[key, spec[key]] as const]));
  return renderYamlWithComments(Object.fromEntries(sections), HEADER_COMMENT, SECTION_COMMENTS);
}

/** Renders YAML with a comment at the top, and a comment before each top-level key. */
export function renderYamlWithComments(
  content: object,
  headerComment: string,
  comments: Readonly<Record<string, string>>,
): string {
  const document = new Document(content);
  document.commentBefore = headerComment;
  if (isMap(document.contents)) {
    for (const { key } of document.contents.items) {
      if (!isScalar(key)) continue;
      key.commentBefore = comments[String(key.value)] ?? null;
      key.spaceBefore = true;
    }
  }
  visit(document, {
    Seq(_, list) {
      // A list of scalars, such as names, is written in flow style: `[a, b]`.
      if (list.items.every(isScalar)) list.flow = true;
    },
    Map(_, map) {
      if (map.items.length === 0) map.flow = true;
    },
  });
  return document.toString({ lineWidth: 110 });
}

/**
 * Checks whether the `replication` section sets anything. An export omits an empty one, so that an upgrade of
 * guacamole does not change the exports in version control.
 */
function hasReplication({ replication }: SpecBody): boolean {
  return Object.values(replication ?? {}).some((value) => !Array.isArray(value) || value.length > 0);
}
