// The course in a real browser. `run` makes the static site.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";
import { folder, learner, open, serve, widths } from "./browser.js";

test("a record is followed from send to read, lost by a click, and saved by one setting", async (context) => {
  const { page, done } = await open(await serve(context, "P1"));
  const { ready, caption, press, stepTo, outcome } = learner(page);
  await ready();
  assert.match(await outcome(), /Every invariant is kept/);
  await press("Rewind");
  await stepTo(/sends B/);
  const [, leader] = await stepTo(/→ (broker \d): “Produce B”/);
  assert.ok(await page.locator(".flight").getByText("Produce B").isVisible());
  for (const step of [/appends B at offset 1/, /acknowledgement of B/, /Fetch from 2/, /high watermark to 2/, /reads B/]) await stepTo(step);
  assert.equal(await page.locator('.logs [data-record="B"]').count(), 3);

  await page.getByTitle("read at offset 1;").click();
  await stepTo(/acknowledgement of B/);
  await page.locator(".scene .node", { hasText: leader }).click();
  await page.locator(".menu").getByRole("button", { name: "Cut off" }).click().then(ready);
  assert.match(await outcome(), /Solved/);
  assert.match(await page.locator(".alarm").innerText(), /leads without B\b.*lost/);
  await press("Show it");
  assert.match(await page.locator('.logs .marked[data-record="B"]').innerText(), /✕/);

  const [shown, again] = [await caption(), await open(page.url())];
  await learner(again.page).ready();
  assert.equal(await learner(again.page).caption(), shown);
  await again.done();
  const [download] = await Promise.all([page.waitForEvent("download"), press("Save", "link")]);
  assert.match(readFileSync(await download.path(), "utf8"), new RegExp(`split = "${leader}"`));

  await press("Rewind");
  await press("acks=all", "checkbox");
  assert.match(await outcome(), /Every invariant is kept/);
  await stepTo(/is cut off/);
  await stepTo(/reads B/);
  await press("Undo");
  assert.match(await outcome(), /Solved/);
  await done();
});

test("a live lesson asks first, and takes a setting", async (context) => {
  const { page, done } = await open(await serve(context, "1"));
  const { ready, outcome } = learner(page);
  assert.ok(await page.locator("#game").isHidden());
  await page.getByText("Not always").click();
  await ready();
  assert.match(await outcome(), /Violated: acknowledged records survive/);
  await page.getByText("Settings, for the whole run").click();
  await page.getByRole("combobox", { name: "acks" }).selectOption({ label: "all" }).then(ready);
  assert.match(await outcome(), /Every invariant is kept/);
  await done();
});

test("a dropped acknowledgement solves a puzzle, and fails against the rule", async (context) => {
  const { page, done } = await open(await serve(context, "P3"));
  const { ready, press, stepTo, outcome } = learner(page);
  await ready();
  await stepTo(/Written at offset 1/);
  await press("Drop this message");
  assert.match(await outcome(), /^✓ Solved/);
  await press("Restore the rule", "checkbox");
  assert.match(await outcome(), /Every invariant is kept/);
  await page.goBack();
  await page.locator(".solved").waitFor();
  await done();
});

test("a newcomer walks from the index through lesson A to B, and the index remembers it", async (context) => {
  const { page, done } = await open(await serve(context));
  const [sentence, log] = [page.locator(".sentence"), page.locator('.box[data-name="broker 1"] .tile b')];
  const until = async (pattern) => {
    for (let steps = 0; !pattern.test(await sentence.innerText()); steps++) {
      assert.ok(steps < 12, `no step says ${pattern}`);
      await page.getByRole("button", { name: "Next" }).click();
    }
  };
  await page.getByRole("link", { name: /^Start/ }).click();
  assert.match(await sentence.innerText(), /^A shop takes orders/);
  assert.deepEqual(await page.locator(".box").allInnerTexts(), ["Shop", "Billing", "Shipping"]);
  assert.deepEqual(await page.locator("button:visible").allInnerTexts(), ["Back", "Next"]);

  await until(/wait in the log/);
  assert.deepEqual(await log.allInnerTexts(), [..."ABCDEF"]);
  assert.deepEqual(await page.locator('.box[data-name="consumer 2"] .tile').allInnerTexts(), [..."ABC"]);
  await until(/Your turn/);
  await page.locator(".box").getByText("Shop").click();
  assert.match(await sentence.innerText(), /G is appended/);
  assert.ok(await page.evaluate(() => document.getAnimations().length >= 4), "G moves to the broker and both consumers");
  await page.getByRole("button", { name: "Add a consumer" }).click();
  assert.equal(await page.locator('.box[data-name="consumer 3"] .tile').first().innerText(), "A");
  assert.equal(await page.locator(".wrong.tile").count(), 0);

  await until(/broken broker/);
  await page.getByText("B, and no error.").click();
  await until(/belongs to B/);
  await page.getByRole("link", { name: "Next lesson" }).click();
  assert.match(await sentence.innerText(), /partitions/);
  await page.getByRole("link", { name: "All lessons" }).click();
  await page.getByRole("link", { name: "Continue: Partitions and keys" }).waitFor();
  assert.deepEqual(await page.locator(".finished").allInnerTexts(), ["A log and its offsets"]);
  await done();
});

for (const width of widths) {
  test(`every step of every walk has a picture that fits, ${width} pixels wide`, async () => {
    for (const id of "ABCDEFG") {
      const { page, done } = await open(`site/lesson-${id}.html`, { viewport: { width, height: 900 }, reducedMotion: "reduce" });
      await page.locator(".box").first().waitFor();
      const check = async (name) => {
        if (process.env.SHOTS) await page.locator("#walk").screenshot({ path: `${process.env.SHOTS}/walk-${width}-${id}-${name}.png` });
        assert.equal(await page.evaluate(() => document.body.scrollWidth), width, `${id} ${name}`);
      };
      for (let step = 10; ; step++) {
        await check(step);
        for (let one = 0; one < (await page.locator("[data-try]").count()); one++) {
          await page.locator(`[data-try="${one}"]`).click();
          await check(`${step}_${one}`);
        }
        if (await page.locator("#after").isVisible()) break;
        await page.getByRole("button", { name: "Next" }).click();
      }
      await done();
    }
  });
}

for (const width of widths) {
  test(`each lesson's first picture marks its anomaly, and its fix removes it, ${width} pixels wide`, async () => {
    const lessons = readdirSync(`${folder}/site`).filter((name) => /^lesson-[^PL]/.test(name));
    assert.equal(lessons.length, 23);
    for (const name of lessons) {
      const { page, done } = await open(`site/${name}#all`, { viewport: { width, height: 900 }, reducedMotion: "reduce" });
      const { ready, press, outcome } = learner(page);
      await ready();
      assert.ok(await page.locator(".scene :is(.marked, .blamed)").first().isVisible(), name);
      assert.deepEqual(await page.evaluate(() => [document.body.scrollWidth, document.getAnimations().length]), [width, 0], name);
      await press(/^(Change the line|Restore the rule)/, "checkbox");
      assert.match(await outcome(), /Every invariant is kept/, name);
      assert.equal(await page.locator(".marked, .blamed").count(), 0, name);
      await done();
    }
  });
}
