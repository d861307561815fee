// Who led when, how long each move took, and the members' history.

import { h } from "./dom.js";
import { ago, counted, duration, icon, message, panel, since, spoken } from "./widgets.js";

/** @import {Detail, HistoryEvent, Lead, Phases} from "./types.js" */

/** Each is a time counted from the cause of the move. @type {[keyof Phases, string][]} */
const PHASES = [
  ["detectedMs", "detected"],
  ["predecessorStoppedMs", "old payload stopped"],
  ["electedMs", "elected"],
  ["payloadCreatedMs", "created"],
  ["payloadReadyMs", "ready"],
];
const REASONS = new Map([
  ["Founded", "first leader"],
  ["Regained", "regained after a restart"],
  ["Rank", "higher rank"],
  ["Crash", "the leader crashed"],
  ["Silence", "the leader was unreachable"],
  ["Handover", "handover"],
  ["Switchover", "switchover"],
  ["Removal", "the leader was removed"],
  ["Unhealthy", "the leader was unhealthy"],
  ["Forced", "forced by an administrator"],
]);
/** Leads in the lanes, and events before the fold. */
const MAX_LEADS = 8;
const MAX_EVENTS = 6;

/** @param {number} ms */
const seconds = (ms) => `${(ms / 1000).toFixed(ms < 1000 ? 2 : 1)} s`;
/** @param {Lead} lead */
const total = (lead) => Math.max(0, ...PHASES.map(([phase]) => lead.phases[phase] ?? 0));

/** @param {Detail} detail */
export function timeline({ leads }) {
  const longest = Math.max(1, ...leads.map(total));
  const moves = leads.map((lead) => move(lead, longest)).reverse();
  const older = moves.splice(MAX_LEADS);
  return panel(
    "timeline",
    "Timeline of leads",
    leads.length === 0
      ? h("p", { class: "muted" }, "No lead is recorded.")
      : [lanes(leads.slice(-MAX_LEADS)), h("ol", { class: "moves" }, moves)],
    older.length > 0 &&
      h("details", {}, h("summary", {}, counted(older.length, "older lead")), h("ol", { class: "moves" }, older)),
  );
}

/** One step for each lead, oldest first. On a time axis a failover of seconds would be invisible. @param {Lead[]} leads */
function lanes(leads) {
  const tone = leads.filter((lead) => lead.current).length > 1 ? "bad" : "good";
  /** @param {string} member */
  const lane = (member) => {
    // A lead that is still held runs to the right edge, so a split shows as an overlap.
    const held = leads.findLastIndex((lead) => lead.member === member && lead.current);
    const steps = leads.slice(0, held < 0 ? undefined : held + 1).map((lead, at) => {
      if (lead.member !== member) return h("td", {}, spoken("did not lead"));
      if (at === held) {
        return h(
          "td",
          { colspan: leads.length - at },
          h("span", { class: `span ${tone}` }, icon("flag"), spoken("leads for "), since(lead.time)),
        );
      }
      const next = leads[at + 1];
      return h(
        "td",
        {},
        h("span", { class: "span" }, next ? duration(Date.parse(next.time) - Date.parse(lead.time)) : "last known"),
      );
    });
    return h("tr", { key: member }, h("th", { scope: "row" }, member), steps);
  };
  const head = h(
    "tr",
    {},
    h("th", { scope: "col" }, spoken("Member")),
    leads.map((lead) => h("th", { scope: "col" }, `term ${lead.term}`)),
  );
  return h(
    "table",
    { class: "lanes" },
    h("caption", {}, "Each past term shows the time until the next began."),
    h("thead", {}, head),
    h("tbody", {}, [...new Set(leads.map((lead) => lead.member))].sort().map(lane)),
  );
}

/** @param {Lead} lead @param {number} longest */
function move(lead, longest) {
  const reached = PHASES.flatMap(([phase, label]) => {
    const ms = lead.phases[phase];
    return ms === undefined ? [] : [{ phase, label, ms }];
  }).sort((a, b) => a.ms - b.ms);
  const bars = reached.map(({ phase, ms }, at) =>
    h("span", { class: `phase ${phase}`, "--share": (ms - (reached[at - 1]?.ms ?? 0)) / longest }),
  );
  const steps = reached.map(({ phase, label, ms }) =>
    h("li", {}, h("span", { class: `swatch ${phase}` }), `${label} `, h("strong", {}, seconds(ms))),
  );
  const reason = lead.reason && `: ${REASONS.get(lead.reason) ?? lead.reason}`;
  return h(
    "li",
    { key: `${lead.member} ${lead.term}` },
    h(
      "div",
      { class: "object" },
      h("span", {}, h("strong", {}, lead.member), reason ? " took the lead" : " held the lead", reason),
      h("span", { class: "muted small" }, `term ${lead.term} · `, ago(lead.time)),
    ),
    reached.length > 0 && [h("div", { class: "bar", "aria-hidden": "true" }, bars), h("ol", { class: "steps" }, steps)],
  );
}

/** @param {HistoryEvent[]} history */
export function events(history) {
  const items = history
    .map((event) =>
      h(
        "li",
        { key: `${event.time} ${event.member} ${event.kind}` },
        h("span", { class: "muted" }, ago(event.time)),
        h("span", {}, h("strong", {}, event.member), " ", h("code", {}, event.kind), " ", message(event.message)),
      ),
    )
    .reverse();
  const older = items.splice(MAX_EVENTS);
  return panel(
    "events",
    "History",
    items.length > 0 ? h("ol", {}, items) : h("p", { class: "muted" }, "Nothing has happened yet."),
    older.length > 0 && h("details", {}, h("summary", {}, counted(older.length, "older event")), h("ol", {}, older)),
  );
}
