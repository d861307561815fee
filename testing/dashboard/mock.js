// Mock API servers for the real `flagship dashboard`. Each answer is computed from a list of applications.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";

/**
 * `clusters` are in the order of rank: the first leads, and the second takes over.
 * @typedef {"healthy" | "failingOver" | "split" | "unfit" | "crashing" | "released"} Story
 * @typedef {{namespace: string, name: string, clusters: string[], story: Story, message?: string, database?: object}} App
 */

const HOME = "kube-vip-multi-cluster-system";
const START = Date.now();

/** @param {number} secondsAgo */
const time = (secondsAgo) => new Date(START - secondsAgo * 1000).toISOString().replace(/\.\d+/, "");
const now = () => new Date().toISOString().replace("Z", "000Z");

/** @param {App} app */
function leaders({ story, clusters }) {
  if (story === "split") return clusters.slice(0, 2);
  return story === "failingOver" ? clusters.slice(1, 2) : clusters.slice(0, 1);
}

/** @param {App} app */
const isServing = ({ story }) => story !== "failingOver" && story !== "crashing";

/** @param {App} app @param {string} cluster */
function deployment(app, cluster) {
  const labels = { app: app.name };
  const isNew = app.story === "released" && cluster === app.clusters[0];
  const containers = [{ name: "main", image: `registry.example/${app.name}:${isNew ? "2.0.0" : "1.4.2"}` }];
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: app.name, namespace: app.namespace },
    spec: { replicas: 3, selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } },
  };
}

/** @param {App} app */
function pods(app) {
  const waiting =
    app.story === "crashing"
      ? { reason: "CrashLoopBackOff", message: app.message ?? "back-off 40s restarting failed container=main" }
      : { reason: "ContainerCreating" };
  const restartCount = app.story === "crashing" ? 4 : 0;
  return ["4xk2p", "9mq7d", "tt5vw"].map((suffix, at) => ({
    metadata: { name: `${app.name}-6d5f7b9c8-${suffix}` },
    spec: { nodeName: `node-${at}`, containers: [] },
    status: {
      containerStatuses: [{ name: "main", image: "", imageID: "", ready: false, restartCount, state: { waiting } }],
    },
  }));
}

/** @param {App} app @param {string} cluster */
function history(app, cluster) {
  /** @param {number} term @param {number} ago @param {string} reason @param {object} phases */
  const lead = (term, ago, reason, phases) => [
    { time: time(ago), type: "Elected", term, reason, phases, message: `${cluster} leads` },
  ];
  const crash = { detectedMs: 3010, electedMs: 3120, payloadCreatedMs: 3400 };
  const planned = { predecessorStoppedMs: 40, electedMs: 90, payloadCreatedMs: 310, payloadReadyMs: 4200 };
  if (cluster === app.clusters[0])
    return [...lead(1, 900000, "Founded", { electedMs: 0 }), ...lead(3, 80000, "Rank", planned)];
  if (cluster !== app.clusters[1]) return [];
  const latest = leaders(app).includes(cluster) ? lead(4, 0, "Silence", crash) : [];
  return [...lead(2, 83000, "Crash", { ...crash, payloadReadyMs: 8900 }), ...latest];
}

/** @param {App} app @param {string} cluster */
function multiCluster(app, cluster) {
  const { namespace, name, story, clusters } = app;
  const leading = leaders(app).includes(cluster);
  const term = leaders(app).includes(clusters[1] ?? "") && (story !== "split" || cluster !== clusters[0]) ? 4 : 3;
  const unfit =
    app.message ?? `Deployment ${namespace}/${name} needs Secret ${namespace}/database, which does not exist`;
  /** @param {string} type @param {boolean} isTrue @param {string} reason @param {string} message */
  const condition = (type, isTrue, reason, message) => ({
    type,
    status: isTrue ? "True" : "False",
    reason,
    message,
    lastTransitionTime: time(0),
  });
  const conditions = [
    condition(
      "Leading",
      leading,
      leading ? "Elected" : "Standby",
      leading ? `leads under term ${term}` : `follows ${leaders(app)[0]}`,
    ),
  ];
  if (leading) {
    const reason = isServing(app) ? "Available" : story === "crashing" ? "Unavailable" : "Starting";
    const message = `Deployment ${namespace}/${name} has ${isServing(app) ? 3 : 0} of 3 pods available`;
    conditions.push(
      condition("Serving", isServing(app), reason, message),
      condition("Ready", isServing(app), reason, message),
    );
  } else {
    conditions.push(
      story === "unfit"
        ? condition("Ready", false, "ReferenceMissing", unfit)
        : condition("Ready", true, "Following", "standing by"),
    );
  }
  const members = clusters.map((other, at) => ({
    name: other,
    rank: 100 - at,
    role: leaders(app).includes(other) ? "Leader" : "Standby",
    state: story === "split" && (other === clusters[0]) !== (cluster === clusters[0]) ? "Down" : "Alive",
    since: time(20),
    unfit: story === "unfit" && at > 0 && leading ? `${other} is not ready` : undefined,
    payloadDiffers: story === "released" && at > 0 ? true : undefined,
  }));
  const inventory = [
    { group: "", version: "v1", kind: "Service", namespace, name, state: "Ready" },
    { group: "apps", version: "v1", kind: "Deployment", namespace, name, state: isServing(app) ? "Ready" : "Applied" },
  ];
  return {
    apiVersion: "kube-vip.io/v1alpha1",
    kind: "MultiCluster",
    metadata: { name, namespace },
    spec: {
      callsign: `./${name}`,
      rank: 100 - clusters.indexOf(cluster),
      payload: JSON.stringify(deployment(app, cluster)),
    },
    status: {
      callsign: `${namespace}/${name}`,
      member: cluster,
      holder: "daemon",
      term,
      leading,
      members,
      conditions,
      role: leading ? "Leader" : "Standby",
      leader: leading ? cluster : leaders(app).at(-1),
      worstCaseFailoverSeconds: { crash: 4, announcedRestart: 60 },
      configuration: {
        version: 1,
        mode: "Availability",
        failback: "Automatic",
        failbackDelay: "1s",
        restartGrace: "3s",
      },
      database: clusters.indexOf(cluster) < 2 ? app.database : undefined,
      history: history(app, cluster),
      ...(leading && { heldTerm: term, leadSince: time(term === 4 ? 0 : 80000), inventory }),
    },
  };
}

/** @param {App[]} all @param {string} cluster @param {URL} url @param {string} pki */
function answer(all, cluster, { pathname, searchParams }, pki) {
  const apps = all.filter((app) => app.clusters.includes(cluster));
  const running = apps.filter((app) => leaders(app).includes(cluster) && pathname.includes(`/${app.namespace}/`));
  /** @param {object[]} items */
  const list = (items) => ({ metadata: {}, items });
  if (pathname.endsWith("/multiclusters")) return list(apps.map((app) => multiCluster(app, cluster)));
  if (pathname.endsWith("/leases")) {
    return list(
      apps.map(({ namespace, name }) => ({
        metadata: { name: `flagship.${namespace}.${name}`, namespace: HOME, resourceVersion: now() },
        spec: { holderIdentity: "daemon", renewTime: now() },
      })),
    );
  }
  if (pathname.endsWith("/pods"))
    return list(running.filter((app) => searchParams.get("labelSelector") === `app=${app.name}`).flatMap(pods));
  if (pathname.endsWith("/secrets/flagship-cluster-tls")) {
    const files = ["ca.crt", "tls.crt", "tls.key"].map((file) => [
      file,
      readFileSync(join(pki, cluster, file), "base64"),
    ]);
    return { metadata: {}, data: Object.fromEntries(files) };
  }
  const app = running.find(({ name }) => pathname.endsWith(`/deployments/${name}`));
  const ready = app && isServing(app) ? 3 : 0;
  return (
    app && {
      ...deployment(app, cluster),
      status: {
        observedGeneration: 1,
        replicas: 3,
        updatedReplicas: 3,
        readyReplicas: ready,
        availableReplicas: ready,
      },
    }
  );
}

/**
 * Changes to `apps` take effect immediately. A cluster in `hanging` accepts requests and never answers.
 * @param {string} flagship @param {string} directory @param {string[]} clusters @param {App[]} apps
 */
export async function mock(flagship, directory, clusters, apps) {
  const pki = join(directory, "pki");
  execFileSync(flagship, ["pki", "init-clusters", "--out", pki, ...clusters.map((name) => `--cluster=${name}`)], {
    stdio: "pipe",
  });
  /** @type {Set<string>} */
  const hanging = new Set();
  const entries = clusters.map(async (name) => {
    const server = createServer((request, response) => {
      if (hanging.has(name)) return;
      const body = answer(apps, name, new URL(request.url ?? "/", "http://localhost"), pki);
      response.writeHead(body ? 200 : 404, { "content-type": "application/json" });
      response.end(JSON.stringify(body ?? { kind: "Status", status: "Failure", reason: "NotFound", code: 404 }));
    });
    server.on("connection", (socket) => socket.unref());
    await once(server.listen(0, "127.0.0.1").unref(), "listening");
    const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
    return { name, cluster: { server: `http://127.0.0.1:${port}` } };
  });
  const kubeconfig = join(directory, "kubeconfig");
  writeFileSync(
    kubeconfig,
    JSON.stringify({
      clusters: await Promise.all(entries),
      users: [{ name: "user", user: {} }],
      contexts: clusters.map((name) => ({ name, context: { cluster: name, user: "user" } })),
    }),
  );
  return { kubeconfig, hanging };
}
