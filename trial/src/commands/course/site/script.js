// A lesson in steps: choose an answer, see the run, change the line, see both. Without this script the page shows everything.
// The address of a lesson with #all at its end shows everything, too.
// @ts-check
"use strict";

/**
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} kind
 * @returns {T[]}
 */
function all(selector, kind) {
  return [...document.querySelectorAll(selector)].flatMap((element) => (element instanceof kind ? [element] : []));
}

/** The line is changed: every pair shows both of its runs. */
function showChanged() {
  for (const run of all(".pair .run", HTMLElement)) run.hidden = false;
  for (const button of all(".change", HTMLElement)) button.remove();
}

/**
 * In place of the second run stands a button, until the reader has changed the line.
 * @param {HTMLElement} pair
 */
function hideChanged(pair) {
  const changed = pair.querySelector(".run:last-child");
  if (!(changed instanceof HTMLElement)) return;
  const button = document.createElement("button");
  button.type = "button";
  button.className = "change";
  const label = document.createElement("span");
  label.textContent = "Change the line, and run it again:";
  const line = document.createElement("code");
  line.textContent = changed.querySelector("ins")?.textContent ?? "";
  button.append(label, line);
  button.addEventListener("click", () => {
    const heading = changed.querySelector("h3");
    showChanged();
    // Who uses the keyboard goes on where the button was.
    if (heading) {
      heading.tabIndex = -1;
      heading.focus();
    }
  });
  changed.hidden = true;
  changed.before(button);
}

/** Shows the pair of the chosen seed and change. */
function select() {
  const chosen = new Map(all("#controls select", HTMLSelectElement).map((list) => [list.name, list.value]));
  const pairs = all(".pair", HTMLElement);
  const seed = chosen.get("seed") ?? pairs[0]?.dataset.seed;
  const change = chosen.get("change") ?? "0";
  for (const pair of pairs) {
    pair.hidden = pair.dataset.seed !== seed || pair.dataset.change !== change;
  }
}

const after = document.getElementById("after");
const controls = document.getElementById("controls");
if (after && controls) {
  controls.hidden = controls.querySelector("select") === null;
  controls.addEventListener("change", select);
  select();
  if (location.hash === "#all") {
    for (const choice of all("#choices .right", HTMLDetailsElement)) choice.open = true;
  } else {
    all(".pair", HTMLElement).forEach(hideChanged);
    after.hidden = true;
    for (const choice of all("#choices details", HTMLDetailsElement)) {
      choice.addEventListener("toggle", () => {
        if (choice.open) after.hidden = false;
      });
    }
  }
}
