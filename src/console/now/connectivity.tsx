import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import type { HostDocument } from "../../api/status/host-documents.ts";
import { Status } from "../parts/blocks.tsx";
import { formatList } from "../parts/format-text.ts";

/** Shows a table of which member reaches which, based on what each host reports of its own connections. */
export function Connectivity({
  cluster,
  hosts,
}: {
  readonly cluster: ClusterDocument;
  readonly hosts: readonly HostDocument[];
}) {
  const { leader, voters } = cluster.raft;
  const names = hosts.map(({ member }) => member);
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard has to reach what scrolls */}
      <section class="scrolls" aria-label="Connections between members" tabIndex={0}>
        <table class="hearing">
          <thead>
            <tr>
              <th scope="col">
                <span class="unseen">Member</span>
              </th>
              {names.map((name) => (
                <th key={name} scope="col">
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {hosts.map(({ member, links }) => (
              <tr key={member}>
                <th scope="row">{member} reaches</th>
                {names.map((name) => (
                  <td key={name}>
                    {name !== member && (
                      <LinkStatus isHeard={links.find((link) => link.member === name)?.isHeard} />
                    )}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </section>
      <p class="quiet">
        {leader === null ? "No member is known to lead the Raft group." : `${leader} leads the Raft group.`} A
        failover needs {Math.floor(voters.length / 2) + 1} of the voters {formatList(voters)}.
      </p>
      {hosts.map(
        ({ member, problem }) =>
          problem !== null && <p key={member} class="quiet">{`${member} could not be asked: ${problem}`}</p>,
      )}
    </>
  );
}

function LinkStatus({ isHeard }: { readonly isHeard: boolean | undefined }) {
  if (isHeard === undefined) return <Status tone="unknown">unknown</Status>;
  return isHeard ? <Status tone="good">yes</Status> : <Status tone="bad">no</Status>;
}
