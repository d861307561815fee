// The payload in each cluster that has any of it: objects, workloads, and the pods that are not ready.

import { h } from "./dom.js";
import { ago, counted, mark, panel } from "./widgets.js";

/** @import {PayloadObject, Pod, Seat, Tone, Workload} from "./types.js" */
/** @typedef {PayloadObject & {workload?: Workload}} Item */

/** @type {Map<string, Tone | "idle">} */
const TONES = new Map([
  ["Failed", "bad"],
  ["Pending", "moving"],
  ["Applied", "moving"],
  ["Deleting", "moving"],
  ["Ready", "good"],
  ["Kept", "idle"],
]);
/** Further objects that are fine are folded away. */
const MAX_LISTED = 8;

/** @param {{kind: string, namespace: string, name: string}} object */
const idOf = ({ kind, namespace, name }) => `${kind} ${namespace}/${name}`;

/** @param {Seat[]} seats */
export function payload(seats) {
  const holders = seats.filter((seat) => seat.objects.length + seat.workloads.length > 0);
  holders.sort((a, b) => Number(a.stale) - Number(b.stale) || Number(b.leader) - Number(a.leader));
  return panel(
    "payload",
    "Payload",
    holders.map(place),
    holders.length === 0 && h("p", { class: "muted" }, "No cluster reports any objects."),
  );
}

/** @param {Seat} seat */
function place(seat) {
  /** @type {Map<string, Item>} */
  const byId = new Map(seat.objects.map((object) => [idOf(object), object]));
  for (const workload of seat.workloads) {
    byId.set(idOf(workload), { ...workload, state: byId.get(idOf(workload))?.state ?? "Untracked", workload });
  }
  /** @param {Item} item */
  const isFine = (item) => ["Ready", "Kept"].includes(item.state) && !item.workload?.problem;
  const items = [...byId.values()].sort(
    (a, b) => Number(isFine(a)) - Number(isFine(b)) || Number(!a.workload) - Number(!b.workload),
  );
  const folded = items.splice(Math.max(MAX_LISTED, items.filter((item) => !isFine(item)).length));
  /** @param {Item[]} some */
  const list = (some) =>
    h(
      "ul",
      { class: "objects" },
      some.map((item) => object(item, seat.stale)),
    );
  return h(
    "div",
    { key: `${seat.context} ${seat.namespace} ${seat.member}`, class: "place" },
    h(
      "h3",
      {},
      `In ${seat.member} `,
      h(
        "small",
        {},
        seat.stale && "as its daemon last reported ",
        seat.workloads.length > 0 && seat.workloadsReadAt
          ? [seat.stale && "· ", "pods read ", ago(seat.workloadsReadAt)]
          : null,
      ),
    ),
    list(items),
    folded.length > 0 && h("details", {}, h("summary", {}, counted(folded.length, "more object")), list(folded)),
  );
}

/** @param {Item} item @param {boolean} isStale */
function object({ kind, namespace, name, state, workload }, isStale) {
  let status = isStale ? mark("unknown", `was ${state}`) : mark(TONES.get(state) ?? "unknown", state);
  if (workload && (state === "Ready" || state === "Untracked" || workload.problem)) {
    const tone = workload.pods.some((pod) => pod.failed) ? "bad" : workload.problem ? "warn" : "good";
    status = mark(tone, `${workload.ready}/${workload.desired} ready`);
  }
  return h(
    "li",
    { key: idOf({ kind, namespace, name }) },
    h(
      "div",
      { class: "object" },
      h(
        "span",
        {},
        h("span", { class: "muted" }, `${kind} `),
        h("strong", {}, namespace ? `${namespace}/${name}` : name),
      ),
      status,
    ),
    workload &&
      h(
        "div",
        { class: "below" },
        workload.images.map((image) => h("div", { class: "image" }, image)),
        workload.problem && h("p", { class: "muted" }, workload.problem),
        workload.pods.map(pod),
        workload.morePods > 0 &&
          h("p", { key: "more", class: "muted" }, `and ${counted(workload.morePods, "more pod")}`),
        workload.podsError && h("p", { key: "error" }, mark("unknown", `Cannot list its pods: ${workload.podsError}`)),
      ),
  );
}

/** @param {Pod} pod */
function pod({ name, node, restarts, reason, failed }) {
  const facts = [node && `on ${node}`, restarts > 0 && counted(restarts, "restart")].filter(Boolean).join(", ");
  return h(
    "div",
    { key: name, class: `pod ${failed ? "bad" : "moving"}` },
    mark(failed ? "bad" : "moving", h("strong", {}, `Pod ${name}`), ` ${facts}`),
    h("p", {}, reason),
  );
}
