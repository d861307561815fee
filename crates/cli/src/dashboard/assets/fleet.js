// The page of one fleet.

import { h } from "./dom.js";
import { payload } from "./payload.js";
import { events, timeline } from "./timeline.js";
import {
  activity,
  badge,
  databaseCopy,
  days,
  icon,
  linkTone,
  mark,
  message,
  panel,
  readiness,
  revision,
  STATES,
  since,
} from "./widgets.js";

/** @import {Detail, Row, Seat} from "./types.js" */

/** @param {string} id @param {Row | undefined} row */
export function fleetHead(id, row) {
  return h(
    "div",
    { key: "head", class: "fleet-head" },
    h("a", { href: "#", class: "back" }, "← All applications"),
    h("h1", { id: "title", tabindex: -1 }, id || "(no callsign)"),
    row && h("span", { role: "status" }, badge(row.state)),
    row?.mode && h("span", { class: "muted" }, `${row.mode} mode`),
  );
}

/** @param {Row} row @param {Detail} detail */
export function fleet(row, detail) {
  const seats = row.cells.flatMap((cell, at) => {
    const member = detail.members[at];
    return member ? [{ ...cell, ...member }] : [];
  });
  seats.sort((a, b) => b.rank - a.rank);
  const tone = STATES[row.state][1];
  const problems = detail.problems.map((problem) => h("li", {}, icon(tone), message(problem)));
  return [
    problems.length > 0 && h("ul", { key: "problems", class: `problems ${tone}`, "aria-label": "Problems" }, problems),
    h(
      "div",
      { key: "panels", class: "panels" },
      h(
        "div",
        { class: "stack" },
        panel(
          "members",
          "Members",
          h(
            "ul",
            {},
            seats.map((seat) => member(seat, row)),
          ),
        ),
        timeline(detail),
        events(detail.events),
      ),
      h("div", { class: "stack" }, outlook(row, detail), payload(seats), links(seats)),
    ),
  ];
}

/** @param {Row} row @param {Detail} detail */
function outlook({ failover }, { outlook, reasons, remedy }) {
  const worst = failover.worstCaseSeconds;
  return panel(
    "outlook",
    "Can it fail over now?",
    h("p", { class: "answer" }, readiness(failover)),
    h("p", {}, message(outlook)),
    worst !== null && h("p", { class: "muted" }, `After a crash, a new leader is elected within ${worst} s.`),
    reasons.length > 0 &&
      h(
        "ul",
        { class: "reasons" },
        reasons.map((reason) => h("li", {}, mark("warn", message(reason)))),
      ),
    remedy && h("p", { key: "remedy" }, h("strong", {}, "Next: "), message(remedy)),
  );
}

/** @param {Seat} seat @param {Row} row */
function member(seat, row) {
  /** @param {string} name @param {import("./dom.js").Child} value */
  const fact = (name, value) => h("div", {}, h("dt", {}, name), h("dd", {}, value));
  const conditions = seat.conditions.map((one) =>
    h("li", {}, h("code", { title: one.name }, one.reason), " ", message(one.message)),
  );
  for (const warning of seat.database?.warnings ?? []) {
    conditions.push(h("li", {}, mark("warn", h("span", {}, "Database: ", message(warning)))));
  }
  return h(
    "li",
    { key: `${seat.context} ${seat.namespace} ${seat.member}`, class: "member" },
    h(
      "div",
      { class: "member-head" },
      h("h3", {}, seat.member),
      activity(seat, row.state),
      h(
        "dl",
        {},
        seat.context !== seat.member && fact("Context", seat.context),
        fact("Rank", String(seat.rank)),
        seat.guard && fact("Guarded pods", `${seat.guard.guardedPods} of ${seat.guard.pods}`),
        seat.database && fact("Database", databaseCopy(seat.database)),
        fact("Revision", revision(seat) ?? "unknown"),
        fact("Certificate", seat.certificate ? days(seat.certificate) : "unknown"),
      ),
    ),
    h("p", {}, seat.why ? message(seat.why) : "There is no current data from its cluster."),
    conditions.length > 0 && h("ul", { class: "conditions" }, conditions),
    seat.certificateError &&
      h("p", { key: "certificate", class: "muted small" }, `Certificate unknown: ${seat.certificateError}`),
  );
}

/** A list and not a matrix: ten members have ninety links, of which only the broken ones matter. @param {Seat[]} seats */
function links(seats) {
  /** @param {Seat} seat */
  const peers = (seat) =>
    seat.links.map(({ to, state, since: from, address }) => {
      const time = from && state !== "Alive" && !seat.stale ? ` for ${since(from)}` : "";
      return h(
        "li",
        { key: to, title: address },
        mark(
          seat.stale ? "unknown" : linkTone(state),
          h("strong", {}, to),
          ` ${seat.stale ? "was " : ""}${state}${time}`,
        ),
      );
    });
  const rows = seats.map((seat) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, seat.member),
      h("td", {}, seat.links.length > 0 ? h("ul", { class: "peers" }, peers(seat)) : "no peers"),
    ),
  );
  const head = h("tr", {}, h("th", { scope: "col" }, "Member"), h("th", { scope: "col" }, "sees its peers as"));
  return panel("links", "Links", h("table", { class: "plain" }, h("thead", {}, head), h("tbody", {}, rows)));
}
