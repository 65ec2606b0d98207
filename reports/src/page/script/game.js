// A page of the course: the learner's moves, the run that follows from them, and a URL that restores both.
/**
 * @typedef {{offers: string[][], depth: number, runs: Record<string, string>}} Recorded
 * @typedef {{fixes: string[], faults: number | null, seeds: number[], settings: [string, string, string[]][], url: string | null,
 *   recorded: Recorded | null}} Rules
 * @typedef {{run: Run, violated: string[], missed: string[], is_allowed: boolean, is_surprise: boolean, is_solved: boolean | null, moves: string[], scenario: string}} Played
 */

/** @param {Rules} rules @param {string[]} moves @returns {Promise<Played>} */
async function runOf({ url, recorded }, moves) {
  if (!recorded) {
    const response = await fetch(url ?? "", { method: "POST", body: JSON.stringify(moves) }).catch(() => null);
    if (!response?.ok) throw new Error(response ? await response.text() : "the server has ended; start it again");
    return response.json();
  }
  const key = moves.toSorted().join();
  if (!Object.hasOwn(recorded.runs, key)) throw new Error(`this page combines at most ${recorded.depth} of the moves that it lists; take one back first`);
  return unpack(recorded.runs[key]);
}

/** @param {Played} played @param {boolean} isFixed */
function outcome({ violated, missed, is_allowed, is_surprise, is_solved }, isFixed) {
  if (is_surprise) return ["✓ Every invariant is kept. The cluster works as designed, and yet this happens:"];
  if (is_solved && !isFixed) {
    return [make("p", { class: "solved" }, make("b", {}, "✓ Solved!"), ` You have violated “${violated[0]}”. Now restore the rule, and see the same moves fail against it.`)];
  }
  const puzzle = is_solved === false && !isFixed ? "Not solved yet. " : "";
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
    this.queues = make("div");
    /** Follows the stage. Each run has a new one, so that the queues of earlier runs are not drawn. */
    this.queueMoment = new Moment();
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
    const [before, url] = [this.moves, location.href];
    if (!(await this.show(moves))) return;
    this.earlier.push(before);
    // The browser's Back returns to the run before this move.
    const current = location.href;
    history.replaceState(null, "", url);
    history.pushState(null, "", current);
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
      const isFixed = moves.some((move) => move.startsWith("fix:"));
      const isSolved = Boolean(played.is_solved) && !isFixed;
      stage.scene.parentElement?.classList.toggle("is-surprise", played.is_surprise || isSolved);
      if (isSolved) dispatchEvent(new Event("finished"));
      stage.load(played.run);
      this.showQueues(stage);
      stage.moment.goTo(played.run.stage.workload[0] + at);
      this.outcome.replaceChildren(...outcome(played, isFixed));
      this.list.replaceChildren(...played.moves.map((move) => make("li", {}, move)));
      this.save.href = `data:application/toml;charset=utf-8,${encodeURIComponent(played.scenario)}`;
    }
    setDisabled(this.undo, this.moves.length === 0 && this.earlier.length === 0, this.save);
    for (const listener of this.listeners) listener();
    this.home.ariaBusy = "false";
    return typeof played !== "string";
  }

  /** The locks of a share group. @param {Stage} stage */
  showQueues(stage) {
    this.queueMoment = new Moment();
    this.queues.replaceChildren(stage.run.queues ? showQueues(stage.run.queues, this.queueMoment, (time) => stage.clock(time)) : "");
  }

  time() {
    return this.stage ? Math.max(0, this.stage.moment.time - this.stage.run.stage.workload[0]) : 0;
  }

  /** @param {Run} run */
  build(run) {
    const stage = new Stage(this.home.appendChild(make("div", { class: "stage" })), run, new Moment(), false);
    stage.scene.after(this.queues, make("section", { class: "moves", "aria-label": "Your moves" }, ...moveControls(this, stage), this.error, this.list, make("div", {}, this.undo, this.save)));
    stage.moment.follow(() => {
      this.queueMoment.goTo(stage.moment.time);
      // Browsers limit how often a page may change its URL.
      if (stage.timer || this.home.closest("[hidden], details:not([open])")) return;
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
  // A lesson has its walk or its question first, unless the URL has the state of a game or ends in #all.
  const [after, walk] = [document.getElementById("after") ?? make("div"), document.getElementById("walk")];
  const isGame = () => !/^(#step-\d+|#after)?$/.test(location.hash);
  const finish = () => {
    after.hidden = false;
    dispatchEvent(new Event("finished"));
  };
  after.hidden = !isGame();
  document.getElementById("experiment")?.toggleAttribute("open", isGame());
  if (walk) startWalk(walk, finish);
  for (const choice of document.querySelectorAll("#choices details")) {
    choice.toggleAttribute("open", location.hash === "#all" && choice.matches(".right"));
    if (!walk) choice.addEventListener("toggle", finish);
  }
  const game = new Game(/** @type {HTMLElement} */ (document.getElementById("game")), JSON.parse(document.getElementById("data")?.textContent ?? ""));
  addEventListener("hashchange", () => {
    if (!isGame()) return;
    after.hidden = false;
    game.restore();
  });
  game.restore();
}
