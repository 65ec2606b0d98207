// The walk of a lesson: one sentence and one movement for each step. `campaigns::play::walk` has found the steps in their runs.
/**
 * @typedef {{run: string, place: number, node: string | null, tries: Scene[]}} Scene
 * @typedef {{scenes: Scene[], reveals: string[][], asks: number, names: Record<string, string>, runs: Record<string, string>}} Story
 */

/** A run that the page carries: JSON, in gzip and base64. @param {string} text @returns {Promise<Played>} */
function unpack(text) {
  const packed = new Blob([Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0))]);
  return new Response(packed.stream().pipeThrough(new DecompressionStream("gzip"))).json();
}

class Walk {
  /** @param {HTMLElement} home @param {Story} story @param {Map<string, Played>} runs @param {() => void} finish */
  constructor(home, story, runs, finish) {
    this.story = story;
    this.runs = runs;
    this.finish = finish;
    this.place = 0;
    /** The sentences, which are all that the page shows without a script. */
    this.items = [...home.querySelectorAll("li")];
    this.question = /** @type {HTMLElement} */ (document.getElementById("question"));
    this.sentence = make("p", { class: "sentence", "aria-live": "polite" });
    this.count = make("span", { class: "count" });
    this.back = button("Back", () => this.go(this.place - 1));
    this.next = button("Next", () => this.go(this.place + 1), { class: "primary" });
    const lesson = document.querySelector('a[rel="next"]')?.getAttribute("href");
    this.onward = make("a", { class: "primary", href: lesson ?? "#after" }, lesson ? "Next lesson" : "Summary");
    this.others = make("span", { class: "tries" });
    this.picture = new Picture(make("div", { class: "picture" }), story.names);
    home.replaceChildren(this.sentence, this.question, make("p", { class: "steps" }, this.back, this.next, this.onward, this.count, this.others), this.picture.home);
    addEventListener("keydown", ({ key, target, altKey, metaKey }) => {
      const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
      const isOwn = target === document.body || (target instanceof Node && home.contains(target));
      if (step && isOwn && !altKey && !metaKey) this.go(this.place + step);
    });
  }

  /** @param {number} wanted */
  go(wanted) {
    const [{ scenes, asks }, hadFocus] = [this.story, /** @type {(Element | null)[]} */ ([this.back, this.next, this.onward]).includes(document.activeElement)];
    const place = Math.max(0, Math.min(wanted, scenes.length - 1));
    const [isForward, isLast] = [place === this.place + 1, place === scenes.length - 1];
    this.place = place;
    this.show(scenes[place], this.items[place].firstElementChild, isForward);
    this.count.textContent = `Step ${place + 1} of ${scenes.length}`;
    this.question.hidden = place !== asks;
    const losesFocus = (place === 0 && document.activeElement === this.back) || document.activeElement === (isLast ? this.next : this.onward);
    [this.back.disabled, this.next.hidden, this.onward.hidden] = [place === 0, isLast, !isLast];
    if (hadFocus && losesFocus) (isLast ? this.onward : this.next).focus();
    if (location.hash === "" || location.hash.startsWith("#step-")) history.replaceState(null, "", `#step-${place + 1}`);
    if (isLast) this.finish();
  }

  /** @param {Scene} scene @param {Element | null} sentence @param {boolean} isMoving */
  show({ run, place }, sentence, isMoving) {
    const parts = new Set(this.story.reveals.slice(0, this.place + 1).flat());
    this.sentence.replaceChildren(...(sentence?.cloneNode(true).childNodes ?? []));
    this.picture.draw(/** @type {Played} */ (this.runs.get(run)), place, parts, isMoving);
    this.others.replaceChildren();
    this.story.scenes[this.place].tries.forEach((scene, number) => this.offer(scene, number));
  }

  /** A try is a button in the box of its node, and a click anywhere in that box makes it. @param {Scene} scene @param {number} number */
  offer(scene, number) {
    const item = this.items[this.place];
    const outcome = item.querySelectorAll(".try")[number];
    const act = () => {
      this.show(this.story.scenes[this.place], null, false);
      this.show(scene, outcome, true);
      /** @type {HTMLElement | null} */ (document.querySelector(`[data-try="${number}"]`))?.focus({ preventScroll: true });
    };
    const control = button(outcome.getAttribute("data-label") ?? "", act, { "data-try": number });
    const box = [...this.picture.home.querySelectorAll(".box")].find((one) => one.getAttribute("data-name") === scene.node);
    if (box && !box.matches(".offers")) box.addEventListener("click", ({ target }) => target instanceof HTMLButtonElement || act());
    box?.classList.add("offers");
    (box ?? this.others).append(control);
  }
}

/** @param {HTMLElement} home @param {() => void} finish */
async function startWalk(home, finish) {
  /** @type {Story} */
  const story = JSON.parse(document.getElementById("walk-data")?.textContent ?? "");
  const runs = new Map();
  for (const [moves, packed] of Object.entries(story.runs)) runs.set(moves, await unpack(packed));
  // Any other fragment is about what follows the walk.
  const step = /^(?:#step-(\d+))?$/.exec(location.hash);
  new Walk(home, story, runs, finish).go(step ? Number(step[1] ?? 1) - 1 : Infinity);
}
