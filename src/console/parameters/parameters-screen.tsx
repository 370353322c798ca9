import { useSignal } from "@preact/signals";
import { explainPendingNames } from "../../api/failover/cancel-hold-texts.ts";
import type { ParametersDocument } from "../../api/parameters/parameter-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { ActionButton } from "../acting/action-button.tsx";
import { usePolledRoute } from "../client/use-read.ts";
import { Card, Note, Status, WhenLoaded } from "../parts/blocks.tsx";
import { Command } from "../parts/command.tsx";
import { formatCount, formatList } from "../parts/format-text.ts";
import { Table } from "../parts/table.tsx";

type Parameter = ParametersDocument["parameters"][number];

/**
 * The screen that shows PostgreSQL's parameters as the servers report them. Parameters that wait for a
 * restart or differ from the configured value come first.
 */
export function ParametersScreen({ cluster }: { readonly cluster: ClusterDocument }) {
  const version = JSON.stringify([
    cluster.generation,
    cluster.members.map(({ state, pendingRestart }) => [state, pendingRestart]),
  ]);
  const read = usePolledRoute("GET /v1/parameters", {}, { everyMs: 15_000, version });
  return (
    <WhenLoaded read={read}>
      {(value) => (
        <>
          <ParameterProblems document={value} members={cluster.members} />
          <ParameterList parameters={value.parameters} />
        </>
      )}
    </WhenLoaded>
  );
}

function ParameterProblems({
  document,
  members,
}: { readonly document: ParametersDocument } & Pick<ClusterDocument, "members">) {
  const { pendingRestart, restartWindow, unseen, unapplied = [], fileErrors } = document;
  const names = [
    ...new Set(pendingRestart.flatMap((each) => explainPendingNames(each.names, each.cancelHold))),
  ];
  const sentences = [
    ...fileErrors.map(
      ({ member, file, line, error }) => `PostgreSQL on ${member} rejects line ${line} of ${file}: ${error}`,
    ),
    ...unapplied.map(({ member, why }) => `${member} has not applied the latest settings: ${why}`),
  ];
  return (
    <div class="attention">
      {names.length > 0 && (
        <Note tone="warn">
          <p>
            <strong>A restart is pending</strong> on {formatList(pendingRestart.map(({ member }) => member))},
            for {formatList(names)}. {restartWindow?.text}
          </p>
          <ActionButton act={{ kind: "restart", onlyIfPending: true }} isSmall>
            Restart these members
          </ActionButton>
        </Note>
      )}
      {names.length === 0 && unseen.length + sentences.length === 0 && (
        <Note tone="good">No restart is pending.</Note>
      )}
      {sentences.map((each) => (
        <Note key={each} tone="warn">
          {each}
        </Note>
      ))}
      {unseen.map(({ member, why }) => (
        <Note key={member} tone="unknown">
          The values on {member} are not known:{" "}
          {members.some(({ name, state }) => name === member && ["stopped", "empty"].includes(state))
            ? "its PostgreSQL is not running"
            : why}
        </Note>
      ))}
    </div>
  );
}

function ParameterList({ parameters }: { readonly parameters: readonly Parameter[] }) {
  const searchInput = useSignal("");
  const showsAll = useSignal(false);
  const searchText = searchInput.value.trim().toLowerCase();
  const rank = ({ members }: Parameter) =>
    members.some(({ pendingRestart, isDrifting }) => pendingRestart || isDrifting)
      ? 0
      : members.some(({ desired, source }) => desired !== null || source === "alter-system")
        ? 1
        : 2;
  const isListingAll = showsAll.value || searchText !== "";
  const rows = parameters
    .filter((each) =>
      isListingAll ? `${each.name} ${each.description}`.toLowerCase().includes(searchText) : rank(each) < 2,
    )
    .toSorted((one, other) => rank(one) - rank(other));
  const search = (
    <input
      type="search"
      aria-label="Find a parameter"
      placeholder="Find a parameter"
      maxLength={100}
      value={searchInput.value}
      onInput={({ currentTarget }) => (searchInput.value = currentTarget.value)}
    />
  );
  return (
    <Card title={isListingAll ? "Configured, or other than the default" : "Configured"} tools={search}>
      <Table
        rows={rows}
        empty={
          parameters.length === 0
            ? "No server has reported a parameter."
            : isListingAll
              ? "None of them matches."
              : "None is configured."
        }
        columns={[
          [
            "Parameter",
            ({ name, description }) => (
              <>
                <code>{name}</code>
                <p class="quiet">{description}</p>
              </>
            ),
          ],
          ["In effect", (parameter) => <ParameterValues parameter={parameter} />],
          [
            "Set by",
            ({ members }) =>
              formatList([
                ...new Set(
                  members.flatMap(({ source }) => source?.replace("base-file", "postgresql.conf") ?? []),
                ),
              ]),
          ],
        ]}
      />
      <label class="check">
        <input type="checkbox" checked={showsAll.value} onChange={() => (showsAll.value = !showsAll.value)} />
        Show all that differ from PostgreSQL's defaults
      </label>
      <p class="quiet">
        Parameters are changed in the terminal: <Command text="guacamole config set NAME=VALUE" />
      </p>
    </Card>
  );
}

/** Shows a parameter's values, with one line for each group of members that agree. */
function ParameterValues({ parameter: { members, overrides } }: { readonly parameter: Parameter }) {
  const keyOf = ({ effective, desired, pendingRestart, isDrifting }: Parameter["members"][number]) =>
    JSON.stringify([effective, pendingRestart, isDrifting, pendingRestart || isDrifting ? desired : null]);
  const variants = members.filter(
    (one, at) => members.findIndex((other) => keyOf(other) === keyOf(one)) === at,
  );
  return (
    <>
      {variants.map((variant) => {
        const { effective, desired, pendingRestart, isDrifting } = variant;
        const names = members.filter((each) => keyOf(each) === keyOf(variant)).map(({ member }) => member);
        return (
          <p key={keyOf(variant)}>
            {effective === null || effective === "" ? (
              <span class="quiet">{effective === null ? "unknown" : "empty"}</span>
            ) : (
              <code>{effective}</code>
            )}
            {variants.length > 1 && <span class="quiet"> on {formatList(names)}</span>}{" "}
            {pendingRestart && <Status tone="warn">{desired ?? "another value"} after a restart</Status>}
            {variant.source === "guacamole" && desired !== null && !pendingRestart && !isDrifting && (
              <span class="quiet">
                in PostgreSQL, as guacamole sets it. The configured value is <code>{desired}</code>, which
                guacamole uses itself.
              </span>
            )}
            {isDrifting && <Status tone="warn">not the configured {desired}</Status>}
          </p>
        );
      })}
      {overrides.count > 0 && (
        <p class="quiet">{formatCount(overrides.count, "other value")} for roles or databases</p>
      )}
    </>
  );
}
