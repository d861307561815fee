// The vocabulary of the page: a label and a shape for each state, so none depends on colour alone.

import { h } from "./dom.js";

/** @import {Child} from "./dom.js" */
/** @import {Activity, Cell, Certificate, DatabaseCopy, Failover, Message, State, Tone} from "./types.js" */

const CIRCLE = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5";
const ICONS = {
  good: `${CIRCLE}M5.3 8.2l1.9 1.9l3.6-3.9`,
  bad: "M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65H5.4L1.75 10.6V5.4zM5.9 5.9l4.2 4.2M10.1 5.9l-4.2 4.2",
  warn: "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.6v.1",
  moving: "M2 5h11M10.5 2.5L13 5l-2.5 2.5M14 11H3M5.5 8.5L3 11l2.5 2.5",
  unknown: `${CIRCLE}M6.2 6.4a1.8 1.8 0 1 1 2.7 1.6c-.6.3-.9.6-.9 1.2M8 11.4v.1`,
  flag: "M3.5 14.5v-13M3.5 2.5l10 3.5l-10 3.5",
  idle: "M8 4a4 4 0 1 0 0 8a4 4 0 1 0 0-8",
  lock: "M3.5 7.5h9v6.5h-9zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5",
};

/** Label, tone, and what is said of one application and of several. @type {Record<State, [string, Tone, string, string]>} */
export const STATES = {
  split: ["Split brain", "bad", "has more than one leader", "have more than one leader"],
  runsTwice: ["Runs twice", "bad", "runs in more than one cluster", "run in more than one cluster"],
  noLeader: ["No leader", "bad", "has no leader", "have no leader"],
  commitsStopped: ["Commits stopped", "bad", "has a database that cannot commit", "have databases that cannot commit"],
  notServing: ["Not serving", "bad", "is not serving", "are not serving"],
  mayRunTwice: ["May run twice", "bad", "may be running twice", "may be running twice"],
  standbyAhead: ["Standby ahead", "bad", "may lack acknowledged commits", "may lack acknowledged commits"],
  failingOver: ["Failing over", "moving", "is failing over", "are failing over"],
  stopping: ["Stopping", "moving", "is being stopped by its leader", "are being stopped by their leaders"],
  starting: ["Starting", "moving", "is starting", "are starting"],
  unknown: ["Unknown", "unknown", "is in an unknown state", "are in an unknown state"],
  noFailover: ["No failover", "warn", "cannot fail over", "cannot fail over"],
  failoverUnknown: [
    "Failover unknown",
    "warn",
    "is serving, but may not be able to fail over",
    "are serving, but may not be able to fail over",
  ],
  paused: ["Paused", "warn", "has failover paused", "have failover paused"],
  degraded: ["Degraded", "warn", "is degraded", "are degraded"],
  certificate: ["Certificate", "warn", "has a certificate warning", "have certificate warnings"],
  healthy: ["Healthy", "good", "is serving and can fail over", "are serving and can fail over"],
};

/** @type {Record<Activity, [string, Tone | "idle"]>} */
const ACTIVITIES = {
  serving: ["Serving", "good"],
  starting: ["Starting", "moving"],
  notServing: ["Not serving", "bad"],
  stopping: ["Stopping", "moving"],
  stillRunning: ["Still running", "bad"],
  standby: ["Standby", "idle"],
  drained: ["Drained", "idle"],
  unfit: ["Unfit", "warn"],
  joining: ["Joining", "moving"],
  candidate: ["Candidate", "moving"],
  daemonDown: ["Daemon down", "bad"],
  unverified: ["Unverified", "unknown"],
  noData: ["No data", "unknown"],
};

/** The tone of a member's state as its peers see it. @param {string | null} state @returns {Tone} */
export function linkTone(state) {
  if (state === "Alive") return "good";
  if (state === "Down") return "bad";
  return state === "Suspect" || state === "Away" ? "warn" : "unknown";
}

/** @param {keyof typeof ICONS} name */
export function icon(name) {
  return h("svg", { class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));
}

/** For screen readers only. @param {string} text */
export function spoken(text) {
  return h("span", { class: "spoken" }, text);
}

/** @param {Tone | "idle"} tone @param {...Child} label */
export function mark(tone, ...label) {
  return h("span", { class: `mark ${tone}` }, icon(tone), h("span", {}, label));
}

/** @param {State} state */
export function badge(state) {
  const [label, tone] = STATES[state];
  return h("span", { class: `badge ${tone}` }, icon(tone), label);
}

/** @param {Message} spans */
export function message(spans) {
  const parts = spans.map((span) => ("command" in span ? h("code", { class: "command" }, span.command) : span.text));
  return h("span", { class: "message" }, parts);
}

/** @param {string} id @param {string} title @param {...(Child | Child[])} body */
export function panel(id, title, ...body) {
  return h("section", { key: id, class: `panel ${id}`, "aria-labelledby": id }, h("h2", { id }, title), ...body);
}

/** @param {number} count @param {string} noun */
export function counted(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} d`;
}

/** @param {string} time */
export function since(time) {
  return duration(Date.now() - Date.parse(time));
}

/** @param {string} time */
export function ago(time) {
  return h("time", { datetime: time, title: time }, `${since(time)} ago`);
}

/** What a member is doing. @param {Cell} cell @param {State} fleet */
export function activity(cell, fleet) {
  const [label, usual] = ACTIVITIES[cell.state];
  const tone = cell.state === "serving" && ["split", "runsTwice"].includes(fleet) ? "bad" : usual;
  const isOld = ["noData", "daemonDown", "unverified"].includes(cell.state);
  return h(
    "span",
    { class: `activity ${tone} ${cell.state}` },
    h("span", { class: "label" }, icon(cell.state === "serving" ? "flag" : tone), label),
    cell.pods && h("span", { class: "note" }, ` ${cell.pods.join("/")}`, spoken(" pods ready")),
    isOld && cell.leader && h("span", { class: "note" }, " was leader"),
  );
}

/** @param {Cell} cell */
export function revision({ revision, differs }) {
  if (!revision && !differs) return null;
  const title = differs ? "The payload differs from the leader's" : "Revision of the payload";
  const text = `${differs ? "≠" : ""}${revision ?? ""}`;
  return h("span", { class: `revision ${differs ? "differs" : ""}`, title }, spoken(`${title}: `), text);
}

/** @param {Certificate} certificate */
export function days({ expires, warnings }) {
  const left = Date.parse(expires) - Date.now();
  const text = left <= 0 ? "expired" : left < 172800e3 ? duration(left) : `${Math.floor(left / 86400e3)} d`;
  const tone = left <= 0 ? "bad" : warnings.length > 0 ? "warn" : null;
  const title = warnings[0] ?? `Certificate expires ${expires}`;
  return h("span", { class: `days ${tone ?? ""}`, title }, icon(tone ?? "lock"), spoken(" certificate: "), text);
}

/** @param {Failover} failover */
export function readiness({ possible, successor }) {
  if (possible === null) return mark("unknown", "Unknown");
  return possible ? mark("good", "Yes", h("span", { class: "muted" }, `, to ${successor}`)) : mark("warn", "No");
}

/** @param {number} count */
function bytes(count) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const step = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, count)) / 10));
  return `${Number((count / 1024 ** step).toFixed(1))} ${units[step]}`;
}

/** @param {DatabaseCopy} copy */
export function databaseCopy({ role, inSync, lagBytes, delay, mayBeAhead }) {
  if (mayBeAhead) return mark("bad", `${role}, may be ahead of the primary`);
  const sync = inSync === null ? "sync state unknown" : inSync ? "in sync" : "not in sync";
  // Said of a primary, "in sync" would suggest that it has a standby.
  const state = role === "Primary" && inSync ? role : `${role}, ${sync}`;
  const text = lagBytes === null ? state : `${state}, lag ${bytes(lagBytes)}`;
  if (delay) return mark("warn", `${text}, slow to promote`);
  return role === "Diverged" || role === "Unrelated" ? mark("bad", text) : text;
}
