// What the tests in a browser share.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { after, before } from "node:test";
import { chromium } from "playwright-core";

export const folder = process.env.PAGES ?? "";
/** @type {import("playwright-core").Browser} */
let browser;
before(async () => (browser = await chromium.launch({ executablePath: process.env.CHROMIUM })));
after(() => browser.close());

/** Opens a page, and fails if it reaches for anything or throws. */
export async function open(name, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ...options });
  const page = await context.newPage();
  const wrong = [];
  page.on("pageerror", (error) => wrong.push(error.message));
  page.on("console", (message) => message.type() === "error" && wrong.push(message.text()));
  page.on("request", (request) => /^(file:|data:|http:\/\/127\.0\.0\.1:)/.test(request.url()) || wrong.push(request.url()));
  await page.goto(new URL(name, `file://${folder}/`).href);
  return { page, done: async () => (assert.deepEqual(wrong, []), context.close()) };
}

export const widths = [1280, 390];

/** Serves the course, or one lesson of it, until the test ends, and returns its URL. */
export async function serve(test, ...lesson) {
  const server = spawn(process.env.TRIAL, ["lesson", ...lesson, "--live", "--port", "0"]);
  test.after(() => server.kill());
  return /http\S+/.exec(await once(server.stdout, "data"))[0];
}

/** What a learner does on a page of the course. */
export function learner(page) {
  const ready = () => page.locator('#game[aria-busy="false"]').waitFor();
  const caption = () => page.locator(".caption").innerText();
  const press = (name, role = "button") => page.getByRole(role, { name }).click().then(ready);
  const stepTo = async (pattern, each = async () => {}) => {
    await page.getByRole("slider").focus();
    for (let steps = 0; !pattern.test(await caption()); steps++) {
      assert.ok(steps < 400, `no step says ${pattern}`);
      await page.keyboard.press("ArrowRight");
      await each();
    }
    return pattern.exec(await caption());
  };
  return { ready, caption, press, stepTo, outcome: () => page.locator(".outcome").innerText() };
}
