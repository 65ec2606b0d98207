// A page of the course: the learner's moves, the run that follows from them, and a URL that restores both.
/**
 * @typedef {{offers: string[][], depth: number, runs: Record<string, string>}} Recorded
 * @typedef {{fixes: string[], faults: number | null, seeds: number[], settings: [string, string, string[]][], recorded: Recorded | null}} Rules
 * @typedef {{run: Run, violated: string[], missed: string[], is_allowed: boolean, is_solved: boolean | null, moves: string[], scenario: string}} Played
 */

/** @param {Rules} rules @param {string[]} moves @returns {Promise<Played>} */
async function runOf({ recorded }, moves) {
  if (!recorded) {
    const response = await fetch("run", { method: "POST", body: JSON.stringify(moves) }).catch(() => null);
    if (!response?.ok) throw new Error(response ? await response.text() : "the server has ended; start it again");
    return response.json();
  }
  const key = moves.toSorted().join();
  if (!Object.hasOwn(recorded.runs, key)) throw new Error(`this page combines at most ${recorded.depth} of the moves that it lists; take one back first`);
  const packed = new Blob([Uint8Array.from(atob(recorded.runs[key]), (letter) => letter.charCodeAt(0))]);
  return new Response(packed.stream().pipeThrough(new DecompressionStream("gzip"))).json();
}

/** @param {Played} played @param {boolean} isFixed */
function outcome({ violated, missed, is_allowed, is_solved }, isFixed) {
  const puzzle = is_solved === null || isFixed ? "" : is_solved ? "Solved! Now restore the rule, to run the same moves against it. " : "Not solved yet. ";
  const [first, ...rest] = [...violated.map((title, place) => `Violated: ${title}.${is_allowed && place === 0 ? " The settings allow that." : ""}`), ...missed.map((sentence) => `Not as expected: ${sentence}.`)];
  if (is_solved === false && !isFixed && first) return [puzzle, make("details", {}, make("summary", {}, "Other findings"), [first, ...rest].join(" "))];
  const more = rest.length > 0 ? make("details", {}, make("summary", {}, `and ${rest.length} more`), rest.join(" ")) : "";
  return [puzzle + (first ? `✕ ${first}` : "✓ Every invariant is kept."), more];
}

class Game {
  /** @param {HTMLElement} home @param {Rules} rules */
  constructor(home, rules) {
    this.home = home;
    this.rules = rules;
    /** @type {string[]} */
    this.moves = [];
    /** What Undo returns to. @type {string[][]} */
    this.earlier = [];
    /** Called when the moves have changed, or were refused. @type {(() => void)[]} */
    this.listeners = [];
    /** @type {Stage | null} */
    this.stage = null;
    this.requests = 0;
    this.outcome = make("div", { class: "outcome", role: "status" }, "Running…");
    this.error = make("p", { role: "alert" });
    this.list = make("ul");
    this.save = make("a", { download: "played.toml" }, "Save as a scenario file");
    this.undo = button("Undo", () => this.show(this.earlier.pop() ?? this.moves.slice(0, -1)));
    home.append(this.outcome, this.error);
  }

  /** @param {string[]} moves */
  async change(moves) {
    const before = this.moves;
    if (!(await this.show(moves))) return;
    this.earlier.push(before);
    // The stage goes to a new fault, so that the next steps show what it does.
    const [, number, unit] = /@(\d+)([um])s/.exec(moves.find((move) => !before.includes(move)) ?? "") ?? [];
    const due = (this.stage?.run.stage.workload[0] ?? 0) + Number(number) * (unit === "m" ? 1000 : 1);
    const place = this.stage?.steps.findIndex(({ time, kind }) => kind === "fault" && due <= time) ?? -1;
    if (place >= 0) this.stage?.go(place);
  }

  /** Stays at the same time of the workload. False if the moves were refused. @param {string[]} moves */
  async show(moves) {
    const request = ++this.requests;
    this.home.ariaBusy = "true";
    const played = await runOf(this.rules, moves).catch((error) => String(error.message));
    if (request !== this.requests) return false;
    this.error.textContent = typeof played === "string" ? `${capital(played)}.` : "";
    if (typeof played !== "string") {
      const [stage, at] = [(this.stage ??= this.build(played.run)), this.time()];
      this.moves = moves;
      stage.load(played.run);
      stage.moment.goTo(played.run.stage.workload[0] + at);
      this.outcome.replaceChildren(...outcome(played, moves.some((move) => move.startsWith("fix:"))));
      this.list.replaceChildren(...played.moves.map((move) => make("li", {}, move)));
      this.save.href = `data:application/toml;charset=utf-8,${encodeURIComponent(played.scenario)}`;
    }
    this.undo.disabled = this.moves.length === 0 && this.earlier.length === 0;
    for (const listener of this.listeners) listener();
    this.home.ariaBusy = "false";
    return typeof played !== "string";
  }

  time() {
    return this.stage ? Math.max(0, this.stage.moment.time - this.stage.run.stage.workload[0]) : 0;
  }

  /** @param {Run} run */
  build(run) {
    const stage = new Stage(this.home.appendChild(make("div", { class: "stage" })), run, new Moment(), false);
    stage.scene.after(make("section", { class: "moves", "aria-label": "Your moves" }, ...moveControls(this, stage), this.error, this.list, make("div", {}, this.undo, this.save)));
    stage.moment.follow(() => {
      // Browsers limit how often a page may change its URL.
      if (stage.timer || this.home.closest("[hidden]")) return;
      history.replaceState(null, "", `#${new URLSearchParams({ moves: this.moves.join(), at: String(this.time()), step: String(stage.place), log: stage.choice.value })}`);
    });
    stage.toggle.addEventListener("click", () => stage.moment.notify());
    return stage;
  }

  async restore() {
    const state = new URLSearchParams(location.hash.slice(1));
    const [moves, at] = [state.get("moves")?.split(",").filter(Boolean) ?? [], parseInt(state.get("at") ?? "")];
    if (!(await this.show(moves)) && !this.stage && moves.length > 0) {
      const error = this.error.textContent;
      await this.show([]);
      this.error.textContent = error;
    }
    const { stage } = this;
    if (!stage) return this.outcome.replaceChildren();
    if (!(at >= 0)) return stage.open();
    for (const option of stage.choice.options) if (option.value === state.get("log")) option.selected = true;
    stage.choose();
    // Several steps can have the same time.
    stage.place = Number(state.get("step"));
    stage.moment.goTo(stage.run.stage.workload[0] + at);
  }
}

{
  // A lesson asks for a prediction first, unless the URL has a state or ends in #all.
  const after = document.getElementById("after") ?? make("div");
  after.hidden = location.hash === "";
  for (const choice of document.querySelectorAll("#choices details")) {
    choice.toggleAttribute("open", location.hash === "#all" && choice.matches(".right"));
    choice.addEventListener("toggle", () => (after.hidden = false));
  }
  const game = new Game(/** @type {HTMLElement} */ (document.getElementById("game")), JSON.parse(document.getElementById("data")?.textContent ?? ""));
  addEventListener("hashchange", () => {
    after.hidden = false;
    game.restore();
  });
  game.restore();
}
