// What all pages have in common, at both widths and in both themes. With SHOTS=DIR, a picture of each goes there.
import assert from "node:assert/strict";
import { test } from "node:test";
import axe from "axe-core";
import { open, widths } from "./browser.js";

const FIRST = "runs/leader-crashes-before-answering-1/report.html";
const RESULTS = {
  first: FIRST,
  loss: "loss/report.html",
  planted: "planted/one-election-1/report.html",
  why: "planted/one-election-1/why/why.html",
  test: "test/seed-1/report.html",
  sweep: "loss-sweep.html",
  bench: "bench/bench.html",
};
const OTHERS = { compare: "compare.html", course: "site/index.html", walk: "site/lesson-D.html#step-6", lesson: "site/lesson-9.html#all", puzzle: "site/lesson-P1.html" };

for (const [name, path] of Object.entries({ ...RESULTS, ...OTHERS })) {
  for (const [width, colorScheme] of widths.flatMap((width) => ["light", "dark"].map((theme) => [width, theme]))) {
    test(`${name}, ${width} pixels wide and ${colorScheme}: accessible, and its result is on the first screen`, async () => {
      const { page, done } = await open(path, { viewport: { width, height: 900 }, colorScheme });
      if (path.startsWith("site/lesson")) await page.locator('#game[aria-busy="false"]').waitFor({ state: "attached" });
      if (process.env.SHOTS) await page.screenshot({ path: `${process.env.SHOTS}/${name}-${width}-${colorScheme}.png` });
      assert.ok(await page.evaluate(() => document.body.scrollWidth <= document.documentElement.clientWidth), "too wide");
      if (name in RESULTS) assert.ok((await page.locator(".result .command").boundingBox()).y < 850);
      await page.evaluate(axe.source);
      const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
      const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
      assert.deepEqual(serious.map(({ id, nodes }) => `${id}, ${nodes.length} times: ${nodes[0].html.slice(0, 200)}`), []);
      await done();
    });
  }
}

test("the legend has only the symbols that are on the stage, in their colours", async () => {
  const { page, done } = await open(FIRST);
  const colour = (selector) => page.locator(selector).first().evaluate((one) => getComputedStyle(one).backgroundColor);
  assert.equal(await colour(".stage .legend .is-committed"), await colour(".logs td.committed"));
  assert.doesNotMatch(await page.getByLabel("Legend").innerText(), /transaction|pipeline|key/);
  await done();
});

test("a failing run says that its bug was planted, and states its violation once", async () => {
  const { page, done } = await open(RESULTS.planted);
  const text = await page.locator("body").innerText();
  assert.match(text, /The bug leader-without-new-epoch was planted/);
  assert.equal(text.match(/Violated:/g)?.length, 1);
  assert.doesNotMatch(text, /never reached/);
  await done();
});
