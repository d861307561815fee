// Tests the page of `flagship dashboard` in Chromium: against mock API servers, or against a dashboard that is running.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { mock } from "./mock.js";
import { launch, Tab } from "./tab.js";

/** @import {App} from "./mock.js" */

const USAGE = `--url URL        test this dashboard, instead of starting $FLAGSHIP_BIN or target/debug/flagship on mocks
--watch SECONDS  with --url: stay attached, and test again whenever the headline changes
--shots DIR      write a screenshot of each state in both themes`;
const TEXT = /** @type {const} */ ({ type: "string" });
const { values: flags } = parseArgs({ options: { url: TEXT, watch: TEXT, shots: TEXT, help: { type: "boolean" } } });
const FLAGSHIP = process.env.FLAGSHIP_BIN ?? fileURLToPath(new URL("../../target/debug/flagship", import.meta.url));

/** @param {string} url */
async function running(url) {
  const tab = await Tab.open(browser, url, flags.shots);
  await tab.checkKeyboard();
  const end = Date.now() + Number(flags.watch ?? 0) * 1000;
  for (let step = 1; step === 1 || Date.now() < end; step++) {
    const headline = await tab.page.locator("h1").textContent();
    await tab.audit(`${step}-overview`);
    await tab.auditFleet(`${step}-fleet`);
    const changed = tab.page.locator("h1", { hasNotText: headline ?? "" });
    await changed.waitFor({ timeout: Math.max(1, end - Date.now()) }).catch((error) => {
      if (error.name !== "TimeoutError") throw error;
    });
  }
  assert.deepEqual(tab.errors, []);
}

/**
 * @param {string[]} clusters
 * @param {App[]} apps
 * @param {(tab: Tab, hanging: Set<string>, stop: () => void) => Promise<void>} test
 */
async function mocked(clusters, apps, test) {
  const directory = mkdtempSync(join(tmpdir(), "flagship-dashboard-"));
  const { kubeconfig, hanging } = await mock(FLAGSHIP, directory, clusters, apps);
  const env = { KUBECONFIG: kubeconfig };
  const command = spawn(FLAGSHIP, ["dashboard", "--port=0", `--context=${clusters}`], {
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  try {
    const [line] = await Promise.race([once(command.stdout, "data"), once(command, "exit")]);
    const url = String(line).match(/http:\S+/)?.[0];
    assert(url, `flagship dashboard printed no address: ${line}`);
    const tab = await Tab.open(browser, url, flags.shots, clusters.length > 3 ? 1440 : 1280);
    await test(tab, hanging, () => command.kill());
    await tab.page.close();
  } finally {
    command.kill();
    rmSync(directory, { recursive: true });
  }
}

/** @param {number} count @param {string[]} clusters @returns {App[]} */
function applications(count, clusters) {
  const names = ["api", "cart", "ledger", "search", "web", "worker", "mailer", "gateway", "reports", "login"];
  const teams = ["shop", "billing", "media", "platform", "support", "ads", "data", "hr", "maps", "travel"];
  return Array.from({ length: count }, (_, at) => ({
    namespace: teams[Math.floor(at / names.length)] ?? "",
    name: names[at % names.length] ?? "",
    clusters: [0, 1, 2].map((step) => clusters[(at + step) % clusters.length] ?? ""),
    story: "healthy",
  }));
}

function stories() {
  const clusters = ["east", "west", "north"];
  const apps = applications(8, clusters);
  const [api, , , , web] = apps;
  assert(api && web);
  api.story = "released";
  return mocked(clusters, apps, async (tab, hanging, stop) => {
    await tab.shows("h1", "All 8 applications are serving and can fail over");
    await tab.shows(".days", "364 d");
    await tab.audit("healthy");
    await tab.auditFleet("healthy-fleet", "shop/api");
    await tab.checkKeyboard();
    /** @type {[App["story"], string][]} */
    const steps = [
      ["failingOver", "is failing over"],
      ["split", "has more than one leader"],
      ["unfit", "cannot fail over"],
      ["crashing", "is not serving"],
    ];
    for (const [story, headline] of steps) {
      web.story = story;
      await tab.shows("h1", `shop/web ${headline}`);
      await tab.audit(story);
      await tab.auditFleet(`${story}-fleet`, "shop/web");
    }

    web.message = '<img src=x onerror="console.error(1)"><b id="injected">';
    await tab.page.locator("a.open").first().click();
    await tab.shows(".pod", web.message);
    web.story = "unfit";
    await tab.shows(".outlook", web.message);
    await tab.page.keyboard.press("Escape");
    await tab.shows(".problem", web.message);
    assert.equal(await tab.page.locator("#injected").count(), 0);

    web.story = "healthy";
    hanging.add("west");
    await tab.shows(".notice", "west is unreachable");
    assert.equal(await tab.page.locator(".badge.good").count(), 0);
    await tab.audit("cluster-lost");
    await tab.auditFleet("cluster-lost-fleet");
    hanging.clear();
    await tab.shows("h1", "All 8 applications are serving");

    stop();
    await tab.shows(".notice", "Disconnected");
    assert.equal(await tab.page.locator(".good").count(), 0, "nothing is called healthy any more");
    // Chromium logs each failed poll.
    tab.page.removeAllListeners("console");
    tab.errors = tab.errors.filter((error) => !error.includes("net::ERR_"));
    await tab.audit("command-stopped", "Disconnected");
  });
}

function database() {
  const clusters = ["east", "west", "north"];
  /** @param {object} standby */
  const status = (standby) => ({ name: "db", members: [{ name: "east", role: "Primary", inSync: true }, standby] });
  /** @type {App} */
  const app = { namespace: "shop", name: "ledger", clusters, story: "healthy" };
  return mocked(clusters, [app], async (tab) => {
    app.database = status({ name: "west", role: "Standby", inSync: true, lagBytes: 1536 });
    await tab.page.locator("a.open").first().click();
    await tab.shows(".member h3", "north");
    await tab.shows(".member dd", "Standby, in sync, lag 1.5 KiB");
    assert.equal(await tab.page.locator("dt", { hasText: "Database" }).count(), 2, "north has no copy");
    app.database = status({ name: "west", role: "Diverged", inSync: false });
    await tab.shows(".member dd .bad", "Diverged, not in sync");
    await tab.audit("database-fleet");
    const slow = status({ name: "west", role: "Standby", inSync: true, moveBlocked: "ReplayPaused" });
    app.database = { ...slow, warnings: ["upgrade the operator"] };
    await tab.shows(".member dd .warn", "Standby, in sync, slow to promote");
    await tab.shows(".member .conditions", "Database: upgrade the operator");
    app.database = status({ name: "west", role: "Diverged", inSync: false, mayBeAhead: true });
    await tab.shows(".member dd .bad", "Diverged, may be ahead of the primary");
    await tab.shows(".fleet-head", "Standby ahead");
    const commitsStopped = { reason: "PrimaryDown", message: "the primary in east is down" };
    app.database = { ...slow, warnings: ["upgrade the operator"], commitsStopped };
    await tab.shows(".fleet-head", "Commits stopped");
    await tab.shows(".problems li:first-child", "commits are stopped: the primary in east is down");
    await tab.audit("database-stopped");
  });
}

function hundredFleets() {
  const clusters = [
    "us-east",
    "us-west",
    "eu-west",
    "eu-north",
    "ap-south",
    "ap-east",
    "sa-east",
    "ca-east",
    "af-south",
    "me-west",
  ];
  const apps = applications(100, clusters);
  return mocked(clusters, apps, async (tab) => {
    await tab.shows("h1", "All 100 applications are serving");
    // Rows move up from below the focused one, which then moves itself.
    const link = tab.page.locator("a.open", { hasText: "platform/web" });
    await link.focus();
    for (const [at, story] of /** @type {const} */ ([
      [4, "crashing"],
      [42, "failingOver"],
      [47, "unfit"],
      [95, "unfit"],
    ])) {
      Object.assign(apps[at] ?? {}, { story });
    }
    await tab.shows(".banner", "2 applications cannot fail over");
    assert.equal(await tab.focused(), "platform/web");
    const top = (await link.boundingBox())?.y ?? -1;
    assert(top >= 0 && top < 800, `the focused row was scrolled to ${top}`);
    Object.assign(apps[34] ?? {}, { story: "split" });
    await tab.shows("h1", "platform/web has more than one leader");
    assert.equal(await tab.focused(), "platform/web");
    await tab.page.evaluate(() => scrollTo(0, 0));
    assert.equal(
      await tab.page.evaluate(() => document.documentElement.scrollWidth),
      1440,
      "ten clusters fit a laptop",
    );
    await tab.audit("hundred");
  });
}

if (flags.help) {
  console.log(USAGE);
  process.exit();
}
const browser = await launch();
try {
  if (flags.url) await running(flags.url);
  else await stories().then(database).then(hundredFleets);
} finally {
  await browser.close();
}
