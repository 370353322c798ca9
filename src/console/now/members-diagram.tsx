import { useSignal } from "@preact/signals";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import type { HostDocument, UsageDocument } from "../../api/status/host-documents.ts";
import { SiteCard } from "../site/site-card.tsx";
import { membersWithOtherSite, OTHER_SITE } from "../site/with-site.ts";
import { MemberCard } from "./member-card.tsx";
import { placeMembers } from "./place-members.ts";

interface Props {
  readonly cluster: ClusterDocument;
  readonly hosts: readonly HostDocument[];
  readonly usage: readonly UsageDocument[];
}

interface Box {
  readonly left: number;
  readonly top: number;
  readonly width: number;
  readonly height: number;
}

interface MeasuredLayout {
  readonly width: number;
  /** The position and size of each card, by the member's name. */
  readonly boxes: Readonly<Record<string, Box>>;
}

/**
 * The width of a card and the gap before it. With less space for each column, the tree becomes an indented
 * list.
 */
const COLUMN_PX_MIN = 310;
const MOVE_ANIMATION = { duration: 500, easing: "ease-in-out" } as const;

/**
 * The diagram of the replication topology. The browser lays out the cards, and the connecting lines are then
 * drawn from their measured positions.
 */
export function MembersDiagram({ cluster, hosts, usage }: Props) {
  const placements = placeMembers(membersWithOtherSite(cluster));
  const list = useRef<HTMLUListElement>(null);
  const layout = useSignal<MeasuredLayout>({ width: 0, boxes: {} });
  const order = JSON.stringify(placements.map(({ member, column, row }) => [member.name, column, row]));
  const shownOrder = useRef(order);

  const measure = () => {
    const cards = [...(list.current?.querySelectorAll<HTMLElement>("[data-member]") ?? [])];
    const boxes = Object.fromEntries(cards.map((card) => [card.dataset["member"], boxOf(card)]));
    if (shownOrder.current !== order)
      for (const card of cards) animateMove(card, layout.peek().boxes[card.dataset["member"] ?? ""]);
    shownOrder.current = order;
    const newLayout = { width: list.current?.offsetWidth ?? 0, boxes };
    if (JSON.stringify(newLayout) !== JSON.stringify(layout.peek())) layout.value = newLayout;
  };
  useLayoutEffect(() => {
    measure();
    addEventListener("resize", measure);
    return () => removeEventListener("resize", measure);
  });

  const { width, boxes } = layout.value;
  const columns = 1 + Math.max(0, ...placements.map(({ column }) => column));
  const isTree = width >= columns * COLUMN_PX_MIN;
  return (
    <div class={isTree ? "picture tree" : "picture"} style={{ "--columns": String(columns) }}>
      <svg key={order} class="lines" aria-hidden="true">
        {placements.map(({ member: { name, isInCohort }, source }) => {
          const [from, to] = [boxes[source ?? ""], boxes[name]];
          if (source === null || from === undefined || to === undefined) return null;
          const { line, arrow } = connectorPaths(from, to, isTree);
          return (
            <g key={name}>
              <path class={isInCohort ? "" : "dashed"} d={line} />
              <path d={arrow} />
            </g>
          );
        })}
      </svg>
      <ul ref={list}>
        {placements.map(({ member, source, column, row, rows }) => (
          <li
            key={member.name}
            data-member={member.name}
            style={{ "--column": String(column), "--row": String(row), "--rows": String(rows) }}
          >
            {member.name === OTHER_SITE && cluster.site !== undefined ? (
              <SiteCard site={cluster.site} />
            ) : (
              <MemberCard
                member={member}
                source={source === OTHER_SITE ? (cluster.site?.other ?? "the source") : source}
                disks={hosts.find((host) => host.member === member.name)?.disks ?? []}
                usage={usage.find((each) => each.member === member.name)}
              />
            )}
          </li>
        ))}
      </ul>
    </div>
  );
}

/** Measures a card by its offsets, because those are not affected by a running animation. */
function boxOf({ offsetLeft, offsetTop, offsetWidth, offsetHeight }: HTMLElement): Box {
  return { left: offsetLeft, top: offsetTop, width: offsetWidth, height: offsetHeight };
}

function animateMove(card: HTMLElement, from: Box | undefined): void {
  if (from === undefined || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  card.animate(
    { translate: [`${from.left - card.offsetLeft}px ${from.top - card.offsetTop}px`, "0 0"] },
    MOVE_ANIMATION,
  );
}

function connectorPaths(
  from: Box,
  to: Box,
  isTree: boolean,
): { readonly line: string; readonly arrow: string } {
  const [x, y] = [to.left - 2, to.top + (isTree ? to.height / 2 : 28)];
  const arrow = `M${x - 6} ${y - 5}l6 5-6 5`;
  if (!isTree) return { line: `M${from.left + 12} ${from.top + from.height}V${y - 8}q0 8 8 8H${x}`, arrow };
  const [fromX, fromY] = [from.left + from.width, from.top + from.height / 2];
  const middle = (fromX + x) / 2;
  return { line: `M${fromX} ${fromY}C${middle} ${fromY} ${middle} ${y} ${x - 8} ${y}h8`, arrow };
}
