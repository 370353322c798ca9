const CIRCLE = "M10 2.5a7.5 7.5 0 1 0 0 15 7.5 7.5 0 0 0 0-15z";

/**
 * The SVG path of each icon, on a 20 by 20 grid. Each tone has its own shape, so that no meaning depends on
 * colour alone.
 */
const ICON_PATHS = {
  good: `${CIRCLE}M6.8 10.2l2.2 2.2 4.2-4.6`,
  warn: "M10 3l7.8 13.6H2.2zM10 8.4v3.6M10 14.3v.1",
  bad: "M7 2.5h6L17.5 7v6L13 17.5H7L2.5 13V7zM7.5 7.5l5 5M12.5 7.5l-5 5",
  busy: `${CIRCLE}M10 6v4l2.6 1.6`,
  unknown: `${CIRCLE}M7.8 8a2.2 2.2 0 1 1 3.2 2c-.7.4-1 .8-1 1.5M10 14v.1`,
  plain: `${CIRCLE}M10 9.3v4.2M10 6.5v.1`,
  now: "M2 10h3.5l2-5.5 4.5 11 2.2-5.5H18",
  history: "M3 10a7 7 0 1 0 2.2-5.1L3 7M3 3.2V7h3.8M10 6.3V10l2.6 1.6",
  "what-if": "M10 17.5V11L4 5M10 11l6-6M4 9V5h4M16 9V5h-4",
  backups: "M2.5 4h15v4h-15zM4 8v8.5h12V8M8 11.2h4",
  replication: "M3 7h13.5L13 3.5M17 13H3.5L7 16.5",
  parameters: "M3 5.5h14M3 14.5h14M3 10h14M7 3.5v4M13.5 8v4M8.5 12.5v4",
  copy: "M7.5 7.5h9.5v9.5H7.5zM4.5 12.5H3V3h9.5v1.5",
  copied: "M4 10.5l4 4 8-9",
  theme: `${CIRCLE}M10 2.5v15M10 6.5l5.3-1.8M10 10.5l7.3-2.3M10 14.5l7.2-2.4`,
  open: "M7.5 5l5 5-5 5",
} as const;

export type IconName = keyof typeof ICON_PATHS;

/** An icon always appears beside a text, so it is hidden from screen readers. */
export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 20 20" aria-hidden="true">
      <path d={ICON_PATHS[name]} />
    </svg>
  );
}
