/**
 * Lists the console's screens in the order in which they are needed during an incident, and tracks the one
 * that the URL's fragment selects.
 */
import { signal } from "@preact/signals";
import { BackupsScreen } from "../backup/backups-screen.tsx";
import { HistoryScreen } from "../history/history-screen.tsx";
import { OverviewScreen } from "../now/now-screen.tsx";
import { ParametersScreen } from "../parameters/parameters-screen.tsx";
import { ReplicationScreen } from "../replication/replication-screen.tsx";
import { WhatIfScreen } from "../what-if/what-if-screen.tsx";

export const SCREENS = [
  { id: "now", title: "Overview", View: OverviewScreen },
  { id: "history", title: "History", View: HistoryScreen },
  { id: "what-if", title: "What if", View: WhatIfScreen },
  { id: "backups", title: "Backups", View: BackupsScreen },
  { id: "replication", title: "Replication", View: ReplicationScreen },
  { id: "parameters", title: "Parameters", View: ParametersScreen },
] as const;

const screenInUrl = () => SCREENS.find(({ id }) => location.hash === `#/${id}`) ?? SCREENS[0];

export const screen = signal(screenInUrl());

addEventListener("hashchange", () => {
  screen.value = screenInUrl();
});
