import type { HostDocument } from "../../api/status/host-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { renderLines, renderTable } from "../client/render-table.ts";

/** `guacamole member hosts`: who hears whom, then the disks, then the hosts that gave no answer. */
export function renderHosts(hosts: readonly HostDocument[]): string {
  const links = renderTable(
    ["member", "reaches", "cannot reach"],
    hosts.map((host) => [host.member, renderLinks(host, true), renderLinks(host, false)]),
  );
  const disks = renderTable(
    ["member", "disk", "holds", "used", "free", "room"],
    hosts.flatMap(({ member, disks }) =>
      disks.map(({ path, places, usedBytes, freeBytes, room }) => [
        member,
        path,
        places.join(", "),
        renderBytes(usedBytes),
        renderBytes(freeBytes),
        room,
      ]),
    ),
  );
  const problems = hosts.flatMap(({ member, problem }) => (problem === null ? [] : `${member}: ${problem}`));
  return [links, disks, ...(problems.length === 0 ? [] : [renderLines(problems)])].join("\n");
}

function renderLinks({ problem, links }: HostDocument, isHeard: boolean): string {
  if (problem !== null) return "unknown";
  const names = links.filter((link) => link.isHeard === isHeard).map(({ member }) => member);
  return names.length === 0 ? "-" : names.join(", ");
}
