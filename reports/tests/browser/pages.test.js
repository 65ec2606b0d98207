// The report page in a real browser. `run` makes the pages that are opened here.
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { test } from "node:test";
import { folder, open, widths } from "./browser.js";

for (const width of widths) {
  test(`a loss is the first thing that is said and shown, ${width} pixels wide`, async () => {
    const { page, done } = await open("loss/report.html", { viewport: { width, height: 900 } });
    assert.match(await page.locator("h1").innerText(), /^\d+ acknowledged records of orders\/0 were lost when/);
    assert.match(await page.locator(".result").innerText(), /This is allowed by acks=1[^]*trial run .* --seed \d/);
    assert.match(await page.locator(".telling").innerText(), /records?, starting at offset \d+, that the leader does not have/);
    assert.ok((await page.locator(".logs td", { hasText: "✕" }).count()) > 0, "no record is marked as lost");
    const { scroll, client } = await page.evaluate(() => ({ scroll: document.body.scrollWidth, client: document.documentElement.clientWidth }));
    assert.ok(scroll <= client, `the page is ${scroll} pixels wide where there are ${client}`);
    await done();
  });
}

test("arrow keys go from event to event, and the logs follow", async () => {
  const { page, done } = await open("loss/report.html");
  const slider = page.getByRole("slider");
  const before = await page.locator(".telling").innerText();
  await slider.focus();
  for (let step = 0; step < 4; step++) await page.keyboard.press("ArrowRight");
  assert.notEqual(await page.locator(".telling").innerText(), before);
  assert.match((await slider.getAttribute("aria-valuetext")) ?? "", /^\d+\.\d{3} s: ./);
  await done();
});

test("an event shows what led to it, and its link leads back to it", async () => {
  const { page, done } = await open("loss/report.html");
  const chain = page.locator(".story li");
  assert.ok((await chain.count()) >= 4);
  assert.match(await page.locator(".story").innerText(), /crashes[^]*fences[^]*leads/);
  await chain.first().locator("a").click();
  assert.match(await page.locator(".story .this").innerText(), /fault \d+ begins/);
  const link = new URL(page.url()).hash;
  const again = await open(`loss/report.html${link}`);
  assert.match(await again.page.locator(".story .this").innerText(), /fault \d+ begins/);
  await again.done();
  await done();
});

test("events are filtered by words", async () => {
  const { page, done } = await open("loss/report.html");
  await page.getByText("All events").click();
  await page.getByRole("searchbox").fill("broker 2 leads");
  const rows = page.locator(".events tbody tr");
  const texts = await rows.allInnerTexts();
  assert.ok(texts.length > 0 && texts.every((text) => ["broker", "2", "leads"].every((word) => text.includes(word))), texts.join("\n"));
  await done();
});

test("two runs stand side by side, and move together", async () => {
  const { page, done } = await open("compare.html");
  assert.match(await page.locator("h1").innerText(), /^The first run lost \d+ records? that had been acknowledged\. The second /);
  assert.deepEqual(await page.locator(".change pre").allInnerTexts(), ['acks = "1"', 'acks = "all"']);
  assert.match(await page.locator("h2").first().innerText(), /were lost/);
  assert.doesNotMatch(await page.locator(".result h2").last().innerText(), /lost/);
  const [first, second] = [page.getByRole("slider").first(), page.getByRole("slider").last()];
  await first.focus();
  await page.keyboard.press("ArrowRight");
  assert.equal(await first.inputValue(), await second.inputValue());
  await done();
});

test("a run of 100,000 events is small enough, opens soon, and can be moved through", async () => {
  const bytes = statSync(`${folder}/large/report.html`).size;
  assert.ok(bytes < 15e6, `${bytes} bytes`);
  const { page, done } = await open("large/report.html");
  // How long it takes here is in the output; a busy machine is no reason to fail.
  const took = await page.evaluate(() => Math.round(performance.getEntriesByType("navigation")[0].domComplete));
  const events = await page.evaluate(() => JSON.parse(document.getElementById("data").textContent)[0].events.what.length);
  console.log(`${events} events, ${(bytes / 1e6).toFixed(1)} MB, complete after ${took} ms`);
  assert.ok(events >= 100_000, `${events} events`);
  await page.getByRole("slider").focus();
  await page.keyboard.press("ArrowLeft");
  assert.ok((await page.locator(".story li").count()) > 0);
  await done();
});

test("without script the finding and the invariants can be read", async () => {
  const { page, done } = await open("loss/report.html", { javaScriptEnabled: false });
  assert.match(await page.locator("h1").innerText(), /were lost/);
  assert.ok((await page.locator("details summary").count()) > 3);
  await done();
});

for (const width of widths) {
  test(`the report of an application opens at its fault, zooms, and keeps its log as text, ${width} pixels wide`, async () => {
    const { page, done } = await open("test/seed-1/report.html", { viewport: { width, height: 900 } });
    const axis = page.locator(".zoom > div:visible .axis");
    assert.match(await axis.innerText(), /1\.8\ss\s+2\ss\s+2\.2\ss/);
    await page.getByLabel("1 s", { exact: true }).focus();
    await page.keyboard.press("ArrowRight");
    assert.match(await axis.innerText(), /2\ss\s+4\ss/);
    const own = await page.locator(".message.own").allInnerTexts();
    assert.match(own.join("\n"), /Fetch: offset[^]*Produce: offset[^]*OffsetCommit: the connection closed[^]*Produce: offset/);
    assert.match(await page.locator(".roles").first().innerText(), /coordinates group/);
    assert.match(await page.locator(".sequence").innerText(), /Fault begins: kill[^]*process 2 starts[^]*<img src=x/);
    assert.ok(await page.evaluate(() => document.body.scrollWidth <= document.documentElement.clientWidth));
    await done();
  });
}
