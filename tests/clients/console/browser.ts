/** Chromium, driven as a person would: by labels and roles. `KAAS_TEST_SCREENSHOTS=FOLDER` saves each inspected page. */

import assert from "node:assert/strict";
import fs from "node:fs";
import axe from "axe-core";
import type { Locator, Page } from "playwright-core";
import { isAvailable } from "../../support/processes/programs.ts";

const executablePath = (Deno.env.get("PATH") ?? "").split(":").map((folder) => `${folder}/chromium`).find(
  fs.existsSync,
);
const screenshots = Deno.env.get("KAAS_TEST_SCREENSHOTS");
/** Not that of the broker. */
export const TIME_ZONE = "America/New_York";
const WIDE = { width: 1280, height: 860 };
const NARROW = { width: 375, height: 740 };

/** Playwright looks into /proc as it loads, which Deno refuses without all permissions. */
function playwright() {
  const { existsSync } = fs;
  fs.existsSync = (path) => !String(path).startsWith("/proc/") && existsSync(path);
  return import("playwright-core").finally(() => fs.existsSync = existsSync);
}

/** A test with a browser tab. It fails on any script error, policy violation or request to another host. */
export function browserTest(name: string, test: (tab: Tab, t: Deno.TestContext) => Promise<void>): void {
  const ignore = !isAvailable("chromium", executablePath !== undefined);
  Deno.test(name, { ignore }, async (t) => {
    await using browser = await (await playwright()).chromium.launch({
      executablePath,
      args: ["--disable-gpu", "--disable-quic"],
    });
    const page = await (await browser.newContext({
      timezoneId: TIME_ZONE,
      viewport: WIDE,
      ignoreHTTPSErrors: true,
      permissions: ["clipboard-read", "clipboard-write"],
    })).newPage();
    page.setDefaultTimeout(60_000);
    const faults: string[] = [];
    page.on("pageerror", (error) => faults.push(error.stack ?? error.message));
    page.on("console", (line) => /Content Security|Trusted/.test(line.text()) && faults.push(line.text()));
    page.on("request", (one) => /^https?:\/\/(127\.0\.0\.1|localhost):/.test(one.url()) || faults.push(one.url()));
    await test(new Tab(page), t);
    assert.deepEqual(faults, []);
  });
}

export class Tab {
  constructor(readonly page: Page) {}

  get dialog(): Locator {
    return this.page.locator("dialog[open]");
  }

  button(name: string): Locator {
    return this.page.getByRole("button", { name, exact: true });
  }

  /** Follows links, one after the other. */
  async go(...links: string[]): Promise<void> {
    for (const name of links) await this.page.getByRole("link", { name, exact: true }).first().click();
  }

  /** Waits until an element has this text. */
  async sees(text: string | RegExp, selector = "body"): Promise<void> {
    await this.page.locator(selector).filter({ hasText: text }).first().waitFor().catch(async (cause) => {
      throw new Error(`no ${text} in: ${(await this.page.locator("body").innerText()).slice(0, 2000)}`, { cause });
    });
  }

  /** Fills in fields by their labels. */
  async fill(fields: Record<string, string | true>, within = this.dialog): Promise<void> {
    for (const [label, value] of Object.entries(fields)) {
      const field = within.getByLabel(label, { exact: true });
      if (value === true) await field.check();
      else if (await field.evaluate((element) => element.tagName) === "SELECT") await field.selectOption(value);
      else await field.fill(value);
    }
  }

  /** Fills in and submits the page's first form. */
  async submit(fields: Record<string, string>): Promise<void> {
    const form = this.page.locator("form").first();
    await this.fill(fields, form);
    await form.locator("[type=submit]").click();
  }

  /** Submits the open dialog. It must close, or else show `refusal`. */
  async confirm(refusal?: RegExp): Promise<void> {
    await this.dialog.locator("[type=submit][aria-disabled=false]").click();
    if (refusal) {
      await this.sees(refusal, "[role=alert]");
      await this.page.keyboard.press("Escape");
    }
    await this.dialog.waitFor({ state: "detached" });
  }

  /** Waits until the outcome of a change has this text. */
  outcome(text: string | RegExp): Promise<void> {
    return this.sees(text, ".notices");
  }

  /** Opens a dialog, fills it in and confirms it. */
  async act(button: string, fields: Record<string, string | true> = {}, refusal?: RegExp): Promise<void> {
    await this.button(button).click();
    await this.fill(fields);
    await this.confirm(refusal);
  }

  async download(button: Locator): Promise<string> {
    const [file] = await Promise.all([this.page.waitForEvent("download"), button.click()]);
    return `${fs.readFileSync(await file.path())}`;
  }

  /** Checks accessibility and overflow: narrow in the dark theme, and wide in the light one. */
  async inspect(name: string): Promise<void> {
    const { page } = this;
    if (!await page.evaluate("'axe' in window")) await page.evaluate(axe.source);
    for (const [size, colorScheme, suffix] of [[NARROW, "dark", "-narrow"], [WIDE, "light", ""]] as const) {
      await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
      await page.setViewportSize(size);
      // The page is live, and can change in the middle of a check. A real fault stays.
      if ((await this.#faults()).length > 0) assert.deepEqual(await this.#faults(), []);
      if (screenshots) await page.screenshot({ path: `${screenshots}/${name}${suffix}.png`, caret: "initial" });
    }
    await page.emulateMedia({ reducedMotion: "no-preference" });
  }

  /** Further rows of a table are like the first ones, and would only take time. */
  #faults(): Promise<string[]> {
    return this.page.evaluate(`axe.run(
      { exclude: "tbody tr:nth-child(n+4)" },
      { preload: false, resultTypes: ["violations"] },
    ).then(({ violations }) => [
      ...violations.map(({ id, nodes: [one] }) => [id, one.html, one.failureSummary].join(": ")),
      ...document.documentElement.scrollWidth > innerWidth ? ["the page overflows"] : [],
    ])`);
  }
}
