// A dashboard in headless Chromium, with the checks that hold for any data.

import assert from "node:assert/strict";
import { existsSync, mkdirSync } from "node:fs";
import { delimiter, join } from "node:path";
import axe from "axe-core";
import { chromium } from "playwright-core";

export function launch() {
  const places = (process.env.PATH ?? "").split(delimiter);
  const found = places.flatMap((place) => [join(place, "chromium"), join(place, "chromium-browser")]).find(existsSync);
  const executablePath = process.env.CHROMIUM ?? found;
  assert(executablePath, "Chromium is not on the PATH: install it, or set $CHROMIUM");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", "--disable-sync"] });
}

export class Tab {
  /** @type {string[]} */
  errors = [];

  /** @param {import("playwright-core").Page} page @param {string | undefined} shots */
  constructor(page, shots) {
    this.page = page;
    this.shots = shots;
  }

  /** @param {import("playwright-core").Browser} browser @param {string} url @param {string | undefined} shots */
  static async open(browser, url, shots, width = 1280) {
    const page = await browser.newPage({ viewport: { width, height: 800 } });
    const tab = new Tab(page, shots);
    page.setDefaultTimeout(90_000);
    page.on("console", (line) => ["error", "warning"].includes(line.type()) && tab.errors.push(line.text()));
    page.on("pageerror", (error) => tab.errors.push(String(error)));
    page.on("request", (request) => {
      if (new URL(request.url()).origin !== new URL(url).origin) tab.errors.push(`foreign request: ${request.url()}`);
    });
    await page.goto(url);
    await page.evaluate(axe.source);
    await page.locator("a.open").first().waitFor();
    return tab;
  }

  /** @param {string} selector @param {string | RegExp} text */
  shows(selector, text) {
    return this.page.locator(selector, { hasText: text }).first().waitFor();
  }

  /** Fails on any console error so far, and on axe violations in either theme. @param {string} name */
  async audit(name, connection = "live") {
    let headline = null;
    for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
      // On a slow machine axe blocks the page for so long that its data expires.
      await this.shows("#connection", connection);
      headline = await this.page.locator("h1").textContent();
      await this.page.emulateMedia({ colorScheme });
      if (this.shots) {
        mkdirSync(this.shots, { recursive: true });
        await this.page.screenshot({ path: join(this.shots, `${name}-${colorScheme}.png`) });
      }
      /** @type {import("axe-core").AxeResults} */
      const { violations } = await this.page.evaluate('axe.run({ resultTypes: ["violations"] })');
      const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}\n${nodes[0]?.failureSummary}`);
      assert.deepEqual(found, [], `${name}, ${colorScheme}`);
    }
    assert.deepEqual(this.errors, [], name);
    console.log(`ok ${name}: ${headline}`);
  }

  /** Opens a fleet, audits it, and goes back. @param {string} name @param {string} [id] Default: the worst. */
  async auditFleet(name, id) {
    await this.page
      .locator("a.open", { hasText: id ?? "" })
      .first()
      .click();
    await this.shows("h2", "Timeline");
    await this.audit(name);
    await this.page.keyboard.press("Escape");
    await this.page.locator(".grid").waitFor();
  }

  focused() {
    return this.page.evaluate(() => document.activeElement?.textContent);
  }

  /** Filters, opens a fleet and returns, by keyboard alone. */
  async checkKeyboard() {
    const { keyboard } = this.page;
    const id = (await this.page.locator("a.open").last().textContent()) ?? "";
    await keyboard.press("/");
    await keyboard.type(id);
    for (const name of await this.page.locator("a.open").allTextContents()) assert(name.includes(id), name);
    await keyboard.press("Tab");
    const first = await this.focused();
    assert(first?.includes(id), `Tab went to ${first}`);
    await keyboard.press("Enter");
    await this.shows("h2", "Timeline");
    assert.equal(await this.focused(), first, "the fleet's heading has the focus");
    await keyboard.press("Escape");
    await this.shows("a.open:focus", id);
    await keyboard.press("ArrowUp");
    await this.page.locator("#search:focus").fill("");
    await keyboard.press("ArrowDown");
    await this.page.locator("a.open:focus").waitFor();
    console.log("ok keyboard");
  }
}
