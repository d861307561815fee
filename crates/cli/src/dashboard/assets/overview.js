// The first page: one sentence about the worst problem, then every application by cluster, worst first.

import { h } from "./dom.js";
import {
  activity,
  ago,
  badge,
  days,
  icon,
  linkTone,
  mark,
  message,
  readiness,
  revision,
  STATES,
  since,
  spoken,
} from "./widgets.js";

/** @import {Cell, Column, Other, Row, Snapshot, Tone} from "./types.js" */
/** @typedef {{query: string, tone: Tone | null}} Filter */

/** @type {[Tone, string][]} */
const GROUPS = [
  ["bad", "Critical"],
  ["moving", "In progress"],
  ["unknown", "Unknown"],
  ["warn", "At risk"],
  ["good", "Healthy"],
];
/** With more clusters, each cell takes two lines. */
const WIDE_CLUSTERS = 3;

/** @param {Row} row */
const toneOf = (row) => STATES[row.state][1];

/**
 * @param {Snapshot} snapshot
 * @returns {{tone: Tone, title: string, rest: string[]}}
 */
export function headline({ fleets, clusters, complete }) {
  const sentences = [...new Set(fleets.map((row) => row.state))].map((state) => {
    const rows = fleets.filter((row) => row.state === state);
    const [, , one, several] = STATES[state];
    if (rows.length === 1) return `${rows[0]?.id || "A fleet without a callsign"} ${one}`;
    return `${rows.length === fleets.length && complete ? "All " : ""}${rows.length} applications ${several}`;
  });
  const tone = fleets[0] ? toneOf(fleets[0]) : "unknown";
  // A lost cluster is the cause of many lesser problems, so only an outage comes before it.
  const missing = clusters.filter((cluster) => cluster.state !== "live");
  if (missing.length > 0 && tone !== "bad" && tone !== "moving") {
    const names = missing.map((cluster) => cluster.context).join(", ");
    const isStarting = missing.every((cluster) => cluster.state === "connecting");
    return {
      tone: isStarting ? "unknown" : "warn",
      title: isStarting ? `Connecting to ${names}` : `No current data from ${names}`,
      rest: sentences,
    };
  }
  const [title = "No applications found", ...rest] = sentences;
  return { tone, title, rest };
}

/** A line for each cluster that cannot be read. @param {Column[]} clusters */
export function outages(clusters) {
  return clusters
    .filter(({ state }) => state === "unreachable" || state === "stale")
    .map(({ context, state, readAt, error }) =>
      h(
        "p",
        { key: context, class: "notice bad" },
        icon("bad"),
        h(
          "span",
          {},
          h("strong", {}, `${context} is ${state === "stale" ? "not responding" : "unreachable"}`),
          readAt && [" (last data ", ago(readAt), ")"],
          error ? [": ", message(error)] : ".",
        ),
      ),
    );
}

/**
 * @param {Snapshot} snapshot
 * @param {Filter} filter
 * @param {(change: Partial<Filter>) => void} setFilter
 */
export function overview({ fleets, clusters, complete }, filter, setFilter) {
  if (fleets.length === 0) {
    const hint = [
      "To find the contexts that have MultiClusters, run ",
      h("code", { class: "command" }, "flagship status --discover"),
    ];
    return complete ? [h("p", { class: "empty" }, hint)] : [];
  }
  const query = filter.query.trim().toLowerCase();
  const shown = fleets.filter(
    (row) => row.id.toLowerCase().includes(query) && (!filter.tone || toneOf(row) === filter.tone),
  );
  const hasOthers = fleets.some((row) => row.others.length > 0);
  const width = 3 + clusters.length + Number(hasOthers);
  const head = h(
    "tr",
    {},
    h("th", { scope: "col", class: "name" }, "Application"),
    h("th", { scope: "col", class: "state" }, "State"),
    h("th", { scope: "col", class: "ready" }, "Can fail over"),
    clusters.map((cluster) => clusterHead(cluster, fleets)),
    hasOthers && h("th", { key: "other members", scope: "col", class: "others" }, "Other members"),
  );
  return [
    toolbar(fleets, filter, setFilter),
    h(
      "table",
      { class: `grid ${clusters.length > WIDE_CLUSTERS ? "dense" : ""}`, "--clusters": clusters.length },
      h("caption", { class: "spoken" }, "Applications by cluster, worst first"),
      h("thead", {}, head),
      shown.map((row) => application(row, clusters, hasOthers, width)),
    ),
    shown.length === 0 && h("p", { class: "empty" }, "No application matches the filter."),
    legend(),
  ];
}

/**
 * @param {Row[]} fleets
 * @param {Filter} filter
 * @param {(change: Partial<Filter>) => void} setFilter
 */
function toolbar(fleets, filter, setFilter) {
  /** @param {Tone | null} tone @param {string} label @param {number} count */
  const button = (tone, label, count) =>
    h(
      "button",
      {
        type: "button",
        class: count > 0 && tone,
        "aria-pressed": String(filter.tone === tone),
        onclick: () => setFilter({ tone }),
      },
      tone && icon(tone),
      `${label} `,
      h("strong", {}, String(count)),
    );
  /** @param {Event} event */
  const oninput = ({ target }) => target instanceof HTMLInputElement && setFilter({ query: target.value });
  return h(
    "div",
    { class: "toolbar" },
    h(
      "div",
      { class: "filters", role: "group", "aria-label": "Filter by state" },
      button(null, "All", fleets.length),
      GROUPS.map(([tone, label]) => button(tone, label, fleets.filter((row) => toneOf(row) === tone).length)),
    ),
    h("input", {
      id: "search",
      type: "search",
      value: filter.query,
      placeholder: "Filter by name",
      "aria-label": "Filter by name",
      autocomplete: "off",
      oninput,
    }),
  );
}

/** @param {Column} cluster @param {Row[]} fleets */
function clusterHead({ context, state, readAt }, fleets) {
  const serving = fleets.filter((row) =>
    row.cells.some((cell) => cell.context === context && cell.state === "serving"),
  );
  const status = {
    live: `serves ${serving.length}`,
    connecting: mark("unknown", "connecting"),
    stale: mark("bad", readAt ? `stale ${since(readAt)}` : "stale"),
    unreachable: mark("bad", readAt ? `stale ${since(readAt)}` : "unreachable"),
  }[state];
  return h(
    "th",
    { key: context, scope: "col", class: "cluster" },
    h("span", { class: "context", title: context }, context),
    " ",
    h("small", {}, status),
  );
}

/** @param {Row} row @param {Column[]} clusters @param {boolean} hasOthers @param {number} width */
function application(row, clusters, hasOthers, width) {
  const cut = row.id.indexOf("/") + 1;
  const name = [h("span", { class: "muted" }, row.id.slice(0, cut)), row.id.slice(cut) || "(no callsign)"];
  /** @param {Column} cluster */
  const cells = ({ context, state }) => {
    const here = row.cells.filter((cell) => cell.context === context);
    return h(
      "td",
      { key: context, class: `seat ${state}` },
      here.map((cell) => seat(cell, row)),
      here.length === 0 && spoken(state === "live" ? "not a member" : "no data"),
    );
  };
  return h(
    "tbody",
    { key: row.id, class: `row ${toneOf(row)}` },
    h(
      "tr",
      {},
      h("th", { scope: "row" }, h("a", { class: "open", href: `#${new URLSearchParams({ fleet: row.id })}` }, name)),
      h("td", {}, badge(row.state)),
      h("td", { class: "readiness", title: row.failover.successor }, readiness(row.failover)),
      clusters.map(cells),
      hasOthers && h("td", { key: "other members", class: "seat" }, row.others.map(other)),
    ),
    row.problem &&
      h("tr", {}, h("td", { class: "problem", colspan: width }, h("span", { title: row.problem }, row.problem))),
  );
}

/** @param {Cell} cell @param {Row} row */
function seat(cell, row) {
  return h(
    "div",
    { class: "cell" },
    activity(cell, row.state),
    " ",
    h("span", { class: "facts" }, revision(cell), " ", cell.certificate && days(cell.certificate)),
  );
}

/** @param {Other} other */
function other({ member, state }) {
  const isAlive = state === "Alive";
  return h(
    "div",
    { class: "other" },
    mark(isAlive ? "idle" : linkTone(state), member, isAlive ? spoken(" Alive") : ` ${state ?? "unknown"}`),
  );
}

function legend() {
  /** @param {...import("./dom.js").Child} parts */
  const item = (...parts) => h("li", {}, parts);
  /** @param {string} name */
  const key = (name) => h("kbd", {}, name);
  return h(
    "ul",
    { class: "legend" },
    item(h("code", {}, "3/3"), " pods ready"),
    item(h("code", {}, "a1b2c3d"), " payload revision"),
    item(h("code", {}, "≠"), " differs from the leader's"),
    item(icon("lock"), " certificate's time left"),
    item(key("/"), " filter ", key("↑"), key("↓"), " select ", key("Enter"), " open ", key("Esc"), " back"),
  );
}
