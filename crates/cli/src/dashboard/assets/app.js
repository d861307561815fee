// Polls the command, and shows the overview or one fleet.

import { h, patch } from "./dom.js";
import { fleet, fleetHead } from "./fleet.js";
import { headline, outages, overview } from "./overview.js";
import { ago, icon, mark, STATES } from "./widgets.js";

/** @import {Filter} from "./overview.js" */
/** @import {Row, Snapshot} from "./types.js" */

const POLL_MS = 1000;
/** A snapshot that is older is no longer shown as the present, whether the command ended or this tab was frozen. */
const EXPIRY_MS = 5000;
const THEMES = ["auto", "light", "dark"];

/** @type {{snapshot: Snapshot, at: number, fleet: string | null} | null} */
let last = null;
let isRefused = false;
let requests = 0;
/** @type {Filter} */
let filter = { query: "", tone: null };
let selected = route();
let overviewScroll = 0;
let theme = localStorage.getItem("theme") ?? "auto";

function route() {
  return new URLSearchParams(location.hash.slice(1)).get("fleet");
}

async function load() {
  const [request, fleet] = [++requests, selected];
  const query = fleet === null ? "" : `?fleet=${encodeURIComponent(fleet)}`;
  let next = null;
  try {
    const at = Date.now();
    const response = await fetch(`/api/state${query}`, { signal: AbortSignal.timeout(EXPIRY_MS) });
    if (response.ok) next = { snapshot: /** @type {Snapshot} */ (await response.json()), at, fleet };
  } catch {
    // The page says so, and the next poll retries.
  }
  if (request !== requests) return;
  isRefused = next === null;
  last = next ?? last;
  render();
}

/**
 * The same applications, with every statement about the present withdrawn.
 * @param {Snapshot} snapshot
 * @returns {Snapshot}
 */
function expired({ now, clusters, fleets, detail }) {
  /** @param {Row} row @returns {Row} */
  const unknown = (row) => ({
    ...row,
    state: "unknown",
    problem: row.problem && `Last seen: ${STATES[row.state][0]}. ${row.problem}`,
    failover: { possible: null, successor: null, worstCaseSeconds: null },
    cells: row.cells.map((cell) => ({ ...cell, state: "noData", pods: null })),
    others: row.others.map((other) => ({ ...other, state: null })),
  });
  return {
    now,
    complete: false,
    clusters: clusters.map((cluster) => ({ ...cluster, state: "stale" })),
    fleets: fleets.map(unknown),
    detail: detail && {
      ...detail,
      problems: detail.problems.map((problem) => [{ text: "Last seen: " }, ...problem]),
      outlook: [{ text: "There is no current data." }],
      reasons: [],
      remedy: null,
      members: detail.members.map((member) => ({ ...member, why: null, stale: true, conditions: [], workloads: [] })),
      leads: detail.leads.map((lead) => ({ ...lead, current: false })),
    },
  };
}

function render() {
  const isOffline = isRefused || (last !== null && Math.abs(Date.now() - last.at) > EXPIRY_MS);
  const snapshot = last && (isOffline ? expired(last.snapshot) : last.snapshot);
  /** @type {ReturnType<typeof headline>} */
  let summary = { tone: "unknown", title: "Loading", rest: [] };
  if (isOffline) summary = { ...summary, title: "No current data" };
  else if (snapshot) summary = headline(snapshot);
  const notices = h("div", { key: "notices" }, isOffline ? offline() : outages(snapshot?.clusters ?? []));
  const page =
    selected === null
      ? [banner(summary), notices, ...(snapshot ? overview(snapshot, filter, setFilter) : [])]
      : fleetPage(selected, snapshot, notices);
  document.title = `${summary.title} · Flagship`;
  document.documentElement.dataset.theme = theme;
  patch(document.body, [header(isOffline), h("main", {}, page)]);
}

/** @param {ReturnType<typeof headline>} summary */
function banner({ tone, title, rest }) {
  return h(
    "div",
    { key: "banner", class: `banner ${tone}`, role: "status" },
    icon(tone),
    h("div", {}, h("h1", { id: "title", tabindex: -1 }, title), rest.length > 0 && h("p", {}, rest.join(" · "))),
  );
}

/** @param {string} id @param {Snapshot | null} snapshot @param {import("./dom.js").View} notices */
function fleetPage(id, snapshot, notices) {
  const row = snapshot?.fleets.find((row) => row.id === id);
  const head = [fleetHead(id, row), notices];
  if (row && snapshot?.detail?.id === id) return [...head, ...fleet(row, snapshot.detail)];
  return [...head, h("p", { class: "empty" }, last?.fleet === id ? "This fleet was not found." : "Loading…")];
}

function offline() {
  return h(
    "p",
    { class: "notice bad", role: "alert" },
    icon("bad"),
    h(
      "span",
      {},
      h("strong", {}, "Disconnected from the flagship dashboard command. "),
      "If it has stopped, run it again: this page reconnects by itself. ",
      last && h("span", { "aria-live": "off" }, "Last data ", ago(last.snapshot.now), "."),
    ),
  );
}

/** @param {boolean} isOffline */
function header(isOffline) {
  const clusters = last?.snapshot.clusters ?? [];
  const live = clusters.filter((cluster) => cluster.state === "live").length;
  const tone = live > 0 && live === clusters.length ? "good" : "unknown";
  const onclick = () => {
    theme = THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length] ?? "auto";
    localStorage.setItem("theme", theme);
    render();
  };
  return h(
    "header",
    {},
    h("a", { class: "brand", href: "#" }, h("img", { src: "/icon.svg", alt: "", width: 22, height: 22 }), "Flagship"),
    h(
      "span",
      { id: "connection" },
      isOffline ? mark("bad", "Disconnected") : mark(tone, `${live} of ${clusters.length} clusters live`),
    ),
    h("button", { type: "button", onclick }, `Theme: ${theme}`),
  );
}

/** @param {Partial<Filter>} change */
function setFilter(change) {
  filter = { ...filter, ...change };
  render();
}

function rowLinks() {
  return [...document.querySelectorAll("a")].filter((link) => link.classList.contains("open"));
}

function navigate() {
  const before = selected;
  if (before === null) overviewScroll = scrollY;
  selected = route();
  render();
  scrollTo(0, selected === null ? overviewScroll : 0);
  const origin = rowLinks().find((link) => link.hash === `#${new URLSearchParams({ fleet: before ?? "" })}`);
  (origin ?? document.getElementById("title"))?.focus({ preventScroll: !origin });
  load();
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const search = document.getElementById("search");
  const stops = [search, ...rowLinks()];
  const at = stops.indexOf(/** @type {HTMLElement} */ (event.target));
  if (event.key === "/" && search && at !== 0) search.focus();
  else if (event.key === "Escape" && selected !== null) location.hash = "";
  else if (event.key === "ArrowDown" && at >= 0) stops[at + 1]?.focus();
  else if (event.key === "ArrowUp" && at > 0) stops[at - 1]?.focus();
  else return;
  event.preventDefault();
}

async function poll() {
  await load();
  setTimeout(poll, POLL_MS);
}

history.scrollRestoration = "manual";
addEventListener("hashchange", navigate);
addEventListener("keydown", onKey);
document.addEventListener("visibilitychange", () => {
  render();
  load();
});
// Expires the data while a request hangs.
setInterval(() => last && Date.now() - last.at > 2 * POLL_MS && render(), POLL_MS);
render();
poll();
