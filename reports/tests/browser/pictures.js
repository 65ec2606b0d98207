// Makes docs/report.png and docs/stage.gif, for `run PATH/TO/trial pictures`.
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { folder, learner, open, serve } from "./browser.js";

test("the report of the README's scenario", async () => {
  const { page, done } = await open("readme-1/report.html", { viewport: { width: 1100, height: 820 } });
  await page.screenshot({ path: `${folder}/report.png` });
  execFileSync("convert", [`${folder}/report.png`, "+dither", "-colors", "128", "-strip", "../docs/report.png"]);
  await done();
});

test("the animation of the README", async (context) => {
  const { page, done } = await open(await serve(context, "P1"), { viewport: { width: 860, height: 1000 }, reducedMotion: "reduce" });
  const { ready, press, stepTo } = learner(page);
  const frames = [];
  const frame = async (hundredths = 55) => {
    const [path, { y }] = [`${folder}/frame-${frames.length}.png`, await page.locator("#game").boundingBox()];
    await page.screenshot({ path, clip: { x: 0, y: y - 10, width: 860, height: 620 } });
    frames.push("-delay", String(hundredths), path);
  };
  await ready();
  await stepTo(/sends C/);
  await stepTo(/reads C/, frame);
  await stepTo(/acknowledgement of D/);
  await page.getByRole("button", { name: "Cut off" }).focus();
  await frame(200);
  await press("Cut off");
  await frame(200);
  await press("Show it");
  await frame(500);
  execFileSync("convert", [...frames, "+dither", "+remap", "-layers", "Optimize", "../docs/stage.gif"]);
  await done();
});
